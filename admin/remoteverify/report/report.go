// Package report defines the result of [kvorum/admin/remoteverify.Run].
//
//kvorum:pure
package report

import (
	"kvorum/internal/kafka"
)

// Kind classifies a finding.
type Kind string

// The kinds of findings. The first five mean that records may be unreadable. The others only waste space.
const (
	Hole      Kind = "hole"
	Missing   Kind = "missing"
	Truncated Kind = "truncated"
	Corrupt   Kind = "corrupt"
	Archived  Kind = "archived"
	Orphan    Kind = "orphan"
	Abandoned Kind = "abandoned"
)

// Finding is one inconsistency.
type Finding struct {
	Kind Kind `json:"kind"`
	// Partition has the form "topic-partition".
	Partition string `json:"partition"`
	Key       string `json:"key,omitempty"`
	Detail    string `json:"detail"`
}

// DeletedTopic summarizes the segments of a topic that no longer exists, or that the principal may not describe.
type DeletedTopic struct {
	Name     string        `json:"name"`
	ID       kafka.TopicID `json:"id"`
	Segments int           `json:"segments"`
	Bytes    int64         `json:"bytes"`
	// Restorable is true if a broker reported that the topic is within its restore window.
	Restorable bool `json:"restorable"`
}

// Report is the result of a verification.
type Report struct {
	// Segments and Bytes count the finished segments of existing topics, before compression.
	Segments      int            `json:"segments"`
	Bytes         int64          `json:"bytes"`
	Findings      []Finding      `json:"findings"`
	DeletedTopics []DeletedTopic `json:"deleted_topics"`
	// Unchecked lists what could not be verified, with the reasons.
	Unchecked []string `json:"unchecked"`
}
