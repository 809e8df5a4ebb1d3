package core

import "kvorum/internal/kafka"

// Kind is a kind of background work.
type Kind uint8

const (
	// Upload copies segments and backups to remote storage.
	Upload Kind = iota
	// RemoteRead serves consumers from remote storage.
	RemoteRead
	// Reassignment copies a partition to a replica that a reassignment adds.
	Reassignment
	// DirectoryMove copies a replica to another log directory.
	DirectoryMove
	// Compaction is the work of the log cleaner.
	Compaction
	// Scrub verifies the stored records at an operator's request.
	Scrub
	// Recovery copies a partition to an existing replica that has fallen behind or is being rebuilt.
	Recovery
	// Kinds is the number of kinds.
	Kinds
)

// String returns the label of the kind in metrics.
func (k Kind) String() string {
	return [Kinds]string{"upload", "remote_read", "reassignment", "directory_move", "compaction", "scrub", "recovery"}[k]
}

// FreesSpace reports whether work of the kind can relieve a disk of the broker that performs it.
func (k Kind) FreesSpace() bool {
	return k == Upload || k == Reassignment || k == DirectoryMove || k == Compaction
}

// Flow is the work that has one share: all work of one kind, or the copies of one kind to one follower. Each follower has its own share, because each must
// gain on the logs.
type Flow struct {
	Kind Kind
	// Follower is the broker that receives a Reassignment or a Recovery. Other kinds leave it zero.
	Follower kafka.BrokerID
}
