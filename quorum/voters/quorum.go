package voters

import (
	"fmt"
	"maps"
	"slices"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/record"
)

// RaftListener is the endpoint name under which the voter set stores a controller's Raft address, alongside its listeners for brokers and tools.
const RaftListener = record.RaftListener

// Controller identifies a controller as KRaft does, by node ID and the directory ID of its metadata log. The same node with a new disk is a different
// Controller.
type Controller struct {
	Node      kafka.NodeID
	Directory kafka.DirectoryID
}

// String describes the controller for use in messages.
func (c Controller) String() string {
	return fmt.Sprintf("controller %d with directory %s", c.Node, c.Directory)
}

// Directories is a set of controllers, as a map from node ID to directory ID.
type Directories map[kafka.NodeID]kafka.DirectoryID

// has reports whether d contains c with the same directory ID.
func (d Directories) has(c Controller) bool {
	directory, ok := d[c.Node]
	return ok && directory == c.Directory
}

// with returns a copy of d that includes c.
func (d Directories) with(c Controller) Directories {
	more := make(Directories, len(d)+1)
	maps.Copy(more, d)
	more[c.Node] = c.Directory
	return more
}

// without returns a copy of d that excludes node.
func (d Directories) without(node kafka.NodeID) Directories {
	rest := maps.Clone(d)
	delete(rest, node)
	return rest
}

// each returns the controllers sorted by node ID.
func (d Directories) each() []Controller {
	var all []Controller
	for _, node := range slices.Sorted(maps.Keys(d)) {
		all = append(all, Controller{node, d[node]})
	}
	return all
}

// Change is the difference between a voter set and its predecessor.
type Change struct {
	Controller
	Added bool // false if the controller was removed
}

// Between returns the change from one voter set to the next. It returns false if no node was added or removed, which includes the replacement of a
// node's directory.
func Between(before, after Directories) (Change, bool) {
	for _, c := range after.each() {
		if _, ok := before[c.Node]; !ok {
			return Change{c, true}, true
		}
	}
	for _, c := range before.each() {
		if _, ok := after[c.Node]; !ok {
			return Change{c, false}, true
		}
	}
	return Change{}, false
}

// Quorum is the active controller's view of the quorum.
type Quorum struct {
	// Self is the active controller.
	Self kafka.NodeID
	// VoterSet holds the controllers in the latest voter set.
	VoterSet Directories
	// Voting holds the Raft voters. Observers holds the Raft observers.
	Voting, Observers Directories
	// RecentChange is the change made by the latest voter set if that change is recent, or nil. The client that requested it may have lost the response and
	// may retry.
	RecentChange *Change
	// CaughtUp reports whether a controller has recently been at the log end. It is always true for the active controller.
	CaughtUp func(Controller) bool
}

// caughtUp returns how many of the given voters are caught up, and whether they form a majority.
func (q *Quorum) caughtUp(voters Directories) (n int, majority bool) {
	for _, c := range voters.each() {
		if q.CaughtUp(c) {
			n++
		}
	}
	return n, 2*n > len(voters)
}
