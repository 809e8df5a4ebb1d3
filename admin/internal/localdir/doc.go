// Package localdir holds the steps that packages storage and metadata share when they use a node's directories on this machine.
package localdir
