package core

import (
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
)

// Policy holds a topic's effective configs. The caller has replaced the values that refer to other configs, such as a copy lag of -1. Any negative
// value then means no limit.
type Policy struct {
	RetentionMs, RetentionBytes int64
	// CopyLagMs and CopyLagBytes delay a copy until either one is reached.
	CopyLagMs, CopyLagBytes int64
	// CopyDisabled is remote.log.copy.disable. Remote segments are still read and expired.
	CopyDisabled bool
	// NeverDiscarded is true if the topic shows no sign that tiered storage was ever disabled with remote.log.delete.on.disable.
	NeverDiscarded bool
}

// Mode specifies what happens to the remote segments of a partition.
type Mode int8

const (
	// Tiered means that the topic uses tiered storage.
	Tiered Mode = iota
	// Discarding means that tiered storage was disabled with remote.log.delete.on.disable, so all remote segments are deleted once no replica needs them.
	Discarding
	// Untiered means that the topic has neither config. Its remaining remote segments are deleted only when the log start offset passes them.
	Untiered
)

// Leader holds the inputs of the decisions to copy and to delete segments. A follower only deletes its own unfinished copies.
type Leader struct {
	Broker  kafka.BrokerID
	Log     Log
	Epoch   kafka.LeaderEpoch
	Catalog *Catalog
	Policy  Policy
	Mode    Mode
	// Leads is true if the broker is the partition's leader.
	Leads bool
	// KvorumReplicas lists the partition's replicas, except for Apache Kafka brokers.
	KvorumReplicas []kafka.BrokerID
	// Replicated is true if no other replica needs a remote segment (see DependsOnRemote). It matters only in mode Discarding.
	Replicated bool
	// Peers holds the other replicas whose local records a deletion must spare. It is empty during a selection.
	Peers []Peer
	// CatalogCurrent is true if the catalog was read to the end of its metadata partition after this broker became the leader. An incomplete catalog
	// would cause duplicate copies and a wrong size for retention (KAFKA-20732).
	CatalogCurrent bool
	// Confirmed is true if a controller has confirmed this broker's metadata image. The records in __remote_log_metadata are not fenced, so
	// nothing else stops a deposed leader. Its copies are harmless, but its deletions are not.
	Confirmed bool
	// Copying is the segment that this leader is uploading, if any. Deleting it now would leave behind the objects that the upload writes later.
	Copying SegmentID
}

// mayDelete reports whether the leader knows enough to remove records. A log whose epochs do not reach back to the segment at its start has lost part
// of its lineage, and its own segments would appear to belong to another history.
//
// That segment may also be gone, because an earlier leader deleted it before this replica learned the new log start offset. The evidence is a deleted hole
// at the first record whose epoch the log knows. Retention and DeleteRecords delete only prefixes, so every earlier record was deleted too, whatever its
// epoch. The leader skips them as it would with all epochs (see skipDeleted), and its epochs then reach back to its start. Disabling tiered storage also
// deletes the copies of retained records, so a topic that may have been disabled allows no such conclusion.
func (l Leader) mayDelete() bool {
	if !l.CatalogCurrent || !l.Confirmed && !planted.Is(planted.ExpireUnconfirmed) || len(l.Log.Epochs) == 0 {
		return false
	}
	if _, remote := l.Catalog.Find(l.Log, l.Log.Start); remote || epochAt(l.Log.Epochs, l.Log.Start) >= 0 || l.Log.firstSegmentWithEpoch() <= l.Log.Start {
		return true
	}
	first := l.Log.Epochs[0].Start
	return l.Policy.NeverDiscarded && l.deletedEnd(first) > first
}
