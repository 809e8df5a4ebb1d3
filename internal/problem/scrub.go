package problem

// The conditions that the scrubber reports.
const (
	// ReplicasDiffer is a partition whose in-sync replicas store different batches at the same offsets, although all checksums are valid.
	ReplicasDiffer Kind = "replicas-differ"
	// ScrubOverdue is a broker with data that has not been scrubbed for two intervals.
	ScrubOverdue Kind = "scrub-overdue"
)
