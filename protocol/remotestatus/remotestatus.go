// Package remotestatus defines the JSON documents of DescribeRemoteStorage, the kvorum-specific request for the sizes and the upload lag of tiered
// partitions.
package remotestatus

// Limits on a request and its response. A client splits a longer list of topics over several requests.
const (
	MaxTopics     = 100
	MaxPartitions = 10_000
	MaxErrorBytes = 512
)

// Query is the document of a request.
type Query struct {
	Topics []string `json:"topics"`
}

// Response is the document of a response. It lists the tiered partitions that the broker leads. It omits the topics that the principal may not
// describe, and any partitions beyond MaxPartitions.
type Response struct {
	Partitions []Partition `json:"partitions"`
}

// Partition is a leader's report on one tiered partition.
type Partition struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	// LocalStart is the first offset on the leader's disk, and LocalBytes is the size of the leader's local segments.
	LocalStart int64 `json:"local_start"`
	LocalBytes int64 `json:"local_bytes"`
	// Remote is nil until the leader has loaded the partition's records from __remote_log_metadata.
	Remote *Remote `json:"remote,omitempty"`
	// Error is the reason why the latest upload or deletion failed.
	Error string `json:"error,omitempty"`
}

// Remote describes the remote tier of a partition. Sizes are in bytes, before compression and encryption.
type Remote struct {
	// End is the offset after the last record in remote storage. It is meaningful only if Segments is positive.
	End      int64 `json:"end"`
	Bytes    int64 `json:"bytes"`
	Segments int   `json:"segments"`
	// LagBytes and LagSegments measure the closed segments that have not been uploaded.
	LagBytes    int64 `json:"lag_bytes"`
	LagSegments int   `json:"lag_segments"`
	// LagMs is the age of the oldest data that has not been uploaded, or 0 if there is none.
	LagMs int64 `json:"lag_ms"`
}
