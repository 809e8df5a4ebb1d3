package problem

// The conditions that concern the deletion of records.
const (
	// RetentionUnconfirmed is a broker whose retention and compaction wait for a controller to confirm its metadata.
	RetentionUnconfirmed Kind = "retention-unconfirmed"
	// ClockAhead is a broker whose wall clock is far ahead of those of the other nodes.
	ClockAhead Kind = "clock-ahead"
	// DeletedUnconfirmed is a replica on a nearly full disk that has deleted records under a retention that no controller has confirmed.
	DeletedUnconfirmed Kind = "deleted-unconfirmed"
	// PrefixMissing is a replica that lacks its earliest records, which another replica retains.
	PrefixMissing Kind = "prefix-missing"
	// RetentionDefaultsDiffer is a replica that has deleted records under its broker's own default retention, which is shorter than another replica's.
	RetentionDefaultsDiffer Kind = "retention-defaults-differ"
	// ReplicaRebuilding is a follower that may have missed tombstones or transaction markers, and is being replaced with a copy of the leader's log.
	ReplicaRebuilding Kind = "replica-rebuilding"
)
