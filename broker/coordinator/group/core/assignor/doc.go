// Package assignor implements Apache Kafka's server-side partition assignors: `uniform` and `range` for consumer groups, and `simple` for share
// groups. It produces the same results as Apache Kafka, so a group that migrates between the two implementations keeps its assignment.
//
// Some results depend on the iteration order of Java's hash tables. SortLikeJava sorts a group into that order. Without it, the assignment is equally
// balanced but different.
//
//kvorum:pure
package assignor

import (
	"slices"

	"kvorum/internal/kafka"
)

// Group is the input of an assignor: the members and their topics.
type Group struct {
	Members []Member
	// Homogeneous is set if all members subscribe to the same topics.
	Homogeneous bool
	// Count returns the number of partitions of a subscribed topic.
	Count func(kafka.TopicID) int32
}

// Member is a member of a group.
type Member struct {
	ID       string
	Instance *string         // instance ID of a static member
	Topics   []kafka.TopicID // existing topics that the member subscribes to, without duplicates
	Target   []Topic         // previous target assignment, which overlaps with other members' targets only if it was partly appended
}

// Topic is a set of partitions of one topic.
type Topic struct {
	ID         kafka.TopicID
	Partitions []int32
}

// Equal reports whether two topics have the same partitions in the same order.
func (t Topic) Equal(o Topic) bool { return t.ID == o.ID && slices.Equal(t.Partitions, o.Partitions) }

// Assignor returns the partitions of each member, in member order. A member's partitions are sorted by topic and partition number.
type Assignor func(*Group) [][]Topic

// Named maps the names used in group.consumer.assignors and in requests to assignors.
var Named = map[string]Assignor{"uniform": Uniform, "range": Range}

// partition identifies a partition by topic ID.
type partition struct {
	topic  kafka.TopicID
	number int32
}
