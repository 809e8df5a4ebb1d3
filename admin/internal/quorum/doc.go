// Package quorum describes the metadata quorum for admin, and adds, removes and unregisters controllers. Package conn finds the active controller.
package quorum
