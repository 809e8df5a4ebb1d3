// Package storage works on a node's log directories on this machine. Format prepares them, Replace prepares a controller's replacement disk, Verify
// checks their files, and Locate finds a record.
//
// Package admin exports the same operations under names that are stable across releases.
package storage
