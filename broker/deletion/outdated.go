package deletion

import "kvorum/internal/kafka"

// A follower that has missed a purge is normally rebuilt alongside its old log. If the disk cannot hold both, the old log is dropped, and the follower starts
// again as a new one does. That gives up a copy of committed records, so it needs evidence that the other replicas have all of them.

// Outdated describes a follower whose rebuild does not fit on its disk.
type Outdated struct {
	// Own is the state of its log, which has the offsets up to End.
	Own State
	End kafka.Offset
	// Matched is true if the current leader has confirmed that the log is a prefix of its own. Any diverged records have then been set aside.
	Matched bool
	// Claimed is true if the log has records below another replica's unproven log start offset.
	Claimed bool
	// Electable is true if confirmed metadata lists the replica in the ISR, the ELR or the last known ELR.
	Electable bool
	// Replicas is the replication factor, and InSync has the reports of the ISR members that have responded.
	Replicas int
	InSync   []Holder
}

// Holder is what a replica reports about its records from the log start offset of an Outdated log on.
type Holder struct {
	// IntactEnd ends the committed records that have no known gap or corruption.
	IntactEnd  kafka.Offset
	Compaction Compaction
}

// Obstacle returns why the log must be kept, or "" if it may be dropped.
func (o Outdated) Obstacle() string {
	complete := 0
	for _, h := range o.InSync {
		if h.IntactEnd >= o.End && h.Compaction.LossEnd <= o.Own.Start {
			complete++
		}
	}
	switch {
	case o.Electable:
		return "it is in the ISR or the ELR"
	case !o.Matched:
		return "the leader has not compared it with its own log"
	case o.Claimed || o.Own.Overcompacted():
		return "it may have records that the other replicas lack"
	case complete < max(min(o.Replicas-1, 2), 1):
		return "too few in-sync replicas have all of its records"
	}
	return ""
}
