// Package storage works on a node's log directories on this machine, and needs no running cluster. Use [Format] to prepare them, [Verify] to check their
// files, and [Locate] to find a record. [Replace] prepares a controller's replacement disk, for which it contacts the other controllers.
package storage
