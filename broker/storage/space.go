package storage

import (
	"kvorum/broker/storage/wal"
	"kvorum/internal/diskspace"
)

// As a disk fills up, writers are rejected in stages, least essential first:
//
//	enough  All writes are accepted. Moves, reassignments and repair copies stop
//	        a little above the threshold, so that they never cause the next stage.
//	low     Produce requests are rejected.
//	full    Follower appends are also rejected. The followers fall behind, leave
//	        the ISR, and catch up once there is space. The reserve is released
//	        for checkpoints, deletions and coordinator records, which include
//	        the records of __remote_log_metadata.
//	below coordinatorMinFree
//	        Coordinator records are also rejected, so that no log fails in the
//	        middle of a batch.

// Writer identifies the source of a write to a log.
type Writer uint8

// The writers, in the order in which they are rejected as a disk fills up.
const (
	Reassignments Writer = iota
	Moves
	Clients
	Followers
	Coordinators
)

// coordinatorMinFree returns the free space, in bytes, that a coordinator's append requires. It lets the cleaner split and compact a segment of the default
// size, which is what frees the disk. The minimum covers a few batches, plus the index entries and checkpoints that are written before the next disk check.
func coordinatorMinFree(s diskspace.Status) int64 { return min(max(s.MinFree/5, 1<<20), 12<<20) }

// hasSpace reports whether w may write to a disk with status s.
func hasSpace(w Writer, s diskspace.Status) bool {
	switch w {
	case Clients:
		return s.State == diskspace.Enough
	case Reassignments: // Unlike a move or a repair, the copy keeps its space while it waits, so it leaves more to the producers.
		return s.State == diskspace.Enough && s.Available() >= s.NeedFree/2*3
	case Moves:
		return s.State == diskspace.Enough && s.Available() >= s.NeedFree
	case Followers:
		return s.State != diskspace.Full
	default:
		return s.State != diskspace.Full || s.Free >= coordinatorMinFree(s)
	}
}

// HasSpaceFor reports whether the log's disk has enough space for w to write the given number of bytes. It makes a system call only near the limit.
func (l *Log) HasSpaceFor(w Writer, bytes int) bool {
	if l.options.WAL != nil && bytes <= wal.MaxEntryBytes && l.config.Load().FlushMessages == 1 {
		bytes *= 2 // The write-ahead log gets a copy.
	}
	return l.options.Disk == nil || hasSpace(w, l.options.Disk.RecordWrite(int64(bytes)))
}

// ErrNoSpace is returned if a log directory does not have the disk space for a copy.
var ErrNoSpace = diskspace.ErrNoSpace
