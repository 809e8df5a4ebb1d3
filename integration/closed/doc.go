// Package closed tests clusters that let in nobody whom they do not know: that the commands of
// docs/operate/security.md make one, that others on the network learn nothing from it, and that a
// cluster which runs becomes one while clients work.
package closed
