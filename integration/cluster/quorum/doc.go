// Package quorum tests replacing a controller's lost disk, adding and removing controllers, and quorum recovery. The tests run the operator's
// commands against real processes.
package quorum
