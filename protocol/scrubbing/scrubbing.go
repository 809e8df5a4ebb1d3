// Package scrubbing defines the JSON documents of the requests DescribeScrub, StartScrub, CompareReplica and SkipCorruptRecords.
//
//kvorum:pure
package scrubbing

import (
	"fmt"

	"kvorum/internal/kafka"
)

// The limits of requests and responses.
const (
	// MaxTopics limits the topics in a Query.
	MaxTopics = 1000
	// MaxFindings limits the findings in a Status.
	MaxFindings = 1000
)

// StartSubject is the subject of every StartScrub request.
const StartSubject = "start"

// Range is the offsets from From to To - 1.
type Range struct {
	From kafka.Offset `json:"start_offset"`
	To   kafka.Offset `json:"end_offset"`
}

// Offsets formats the first and last offset, or a dash if the range is empty.
func (r Range) Offsets() string {
	if r.From >= r.To {
		return "-"
	}
	return fmt.Sprintf("%d-%d", r.From, r.To-1)
}

// Overlaps reports whether the ranges have an offset in common.
func (r Range) Overlaps(other Range) bool { return max(r.From, other.From) < min(r.To, other.To) }

// Query is the document of a DescribeScrub or StartScrub request.
type Query struct {
	// Topics selects the topics. An empty list selects all topics.
	Topics []string `json:"topics,omitempty"`
	// ValidateOnly makes StartScrub measure the replicas without scrubbing them.
	ValidateOnly bool `json:"validate_only,omitempty"`
}

// Selector returns a function that reports whether the query selects a topic.
func (q Query) Selector() func(topic string) bool {
	selected := make(map[string]bool, len(q.Topics))
	for _, t := range q.Topics {
		selected[t] = true
	}
	return func(topic string) bool { return len(selected) == 0 || selected[topic] }
}

// Status is the document of a DescribeScrub or StartScrub response. It describes one broker's replicas of the selected topics.
type Status struct {
	Replicas int `json:"replicas"`
	// Bytes is the size of the replicas. Only StartScrub measures it.
	Bytes int64 `json:"bytes"`
	// Pending counts the replicas whose requested scrub has not finished, including the metadata log. PendingBytes estimates how much remains to be read.
	Pending      int   `json:"pending_replicas"`
	PendingBytes int64 `json:"pending_bytes"`
	// Uncompared counts the replicas of replicated partitions for which no other replica was available during some part of the latest scrub.
	Uncompared int `json:"uncompared_replicas"`
	// UnscrubbedMs is the age of the oldest unscrubbed data.
	UnscrubbedMs int64 `json:"oldest_unscrubbed_ms"`
	// Repairs counts the completed repairs of all topics since the broker started.
	Repairs         int64     `json:"repairs"`
	Findings        []Finding `json:"findings"`
	OmittedFindings int       `json:"omitted_findings,omitempty"`
}

// State classifies a Finding.
type State string

// The states of findings.
const (
	// Repairing is corruption whose repair is queued or running.
	Repairing State = "repairing"
	// Blocked is corruption whose last repair attempt failed. The broker retries.
	Blocked State = "blocked"
	// Lost is corruption of which no intact copy exists.
	Lost State = "lost"
	// Mismatch is a difference between replicas whose checksums are valid.
	Mismatch State = "mismatch"
	// Failed is a replica that could not be scrubbed. It has no offsets.
	Failed State = "failed"
)

// Finding is an open problem of one replica.
type Finding struct {
	Topic     string            `json:"topic"`
	Partition kafka.PartitionID `json:"partition"`
	Range
	State  State  `json:"state"`
	Detail string `json:"detail"`
}

// Skip is the document of a SkipCorruptRecords request, which is sent to the leader. Its subject is the topic. The response lists the skipped ranges.
type Skip struct {
	Partition kafka.PartitionID `json:"partition"`
	Range
	ValidateOnly bool `json:"validate_only,omitempty"`
	Force        bool `json:"force,omitempty"`
}
