package problem

// The conditions that the scrubber reports.
const (
	// ReplicasDiffer is a partition whose in-sync replicas store different batches at the same offsets, although all checksums are valid.
	ReplicasDiffer Kind = "replicas-differ"
	// ScrubFailed is a replica that cannot be scrubbed, or repeatedly cannot be compared with a kvorum broker that is in sync.
	ScrubFailed Kind = "scrub-failed"
	// ScrubOverdue is a broker with data that has not been scrubbed for two intervals.
	ScrubOverdue Kind = "scrub-overdue"
)
