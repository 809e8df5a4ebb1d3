// Package transport connects the controllers. It carries dragonboat's Raft messages and snapshots, and the membership exchanges that controllers use
// outside of Raft. Both ends of a connection are identified before any Raft message is read, and every message is validated before dragonboat sees it.
//
// Package raft creates one Transport per replica, and decides through Handler which messages pass. docs/internals/formats/raft-files.md describes the
// wire format.
package transport
