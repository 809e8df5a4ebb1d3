package problem

// The conditions that concern the deletion of records.
const (
	// RetentionUnconfirmed is a broker whose retention and compaction wait for a controller to confirm its metadata.
	RetentionUnconfirmed Kind = "retention-unconfirmed"
	// ClockAhead is a broker whose wall clock is far ahead of those of the other nodes.
	ClockAhead Kind = "clock-ahead"
	// FutureTimestamps is a partition whose oldest segment has a timestamp in the future, which stops time-based retention.
	FutureTimestamps Kind = "future-timestamps"
	// DeletedUnconfirmed is a replica on a nearly full disk that has deleted records under a retention that no controller has confirmed.
	DeletedUnconfirmed Kind = "deleted-unconfirmed"
	// PrefixMissing is a replica that lacks its earliest records, which another replica retains.
	PrefixMissing Kind = "prefix-missing"
	// BrokerDefaultsDiffer is a default that deletes something, and that has different values in the brokers' server.properties.
	BrokerDefaultsDiffer Kind = "broker-defaults-differ"
	// RetentionDefaultsDiffer is a replica that has deleted records under its broker's own default retention, which is shorter than another replica's.
	RetentionDefaultsDiffer Kind = "retention-defaults-differ"
	// ReplicaRebuilding is a follower that may have missed tombstones or transaction markers, and is being replaced with a copy of the leader's log.
	ReplicaRebuilding Kind = "replica-rebuilding"
)

// RetentionBlocked returns the FutureTimestamps problem. Local and remote retention share it, so that a partition is listed once.
func RetentionBlocked(partition string) Problem {
	return Problem{
		Kind: FutureTimestamps, Partitions: []string{partition},
		Summary: "retention is blocked by a timestamp that is more than an hour in the future",
		Impact:  "the oldest segment and all later ones are retained until that timestamp expires, so storage usage grows",
		Remedy: "check the clocks of the brokers and the producers; then wait, set retention.bytes (local.retention.bytes frees the disks of a tiered topic), " +
			"or delete that segment with `kvorum topic trim TOPIC --partitions PARTITION --offset NUMBER`",
	}
}
