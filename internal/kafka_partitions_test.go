package internal_test

import (
	"fmt"
	"slices"
	"testing"

	"kvorum/internal/kafka"
)

func TestByTopic(t *testing.T) {
	partitions := []kafka.TopicPartition{{Topic: "b", Partition: 1}, {Topic: "a", Partition: 10}, {Topic: "b", Partition: 0}, {Topic: "a", Partition: 9}}
	slices.SortFunc(partitions, kafka.TopicPartition.Compare)
	for range 2 { // the sequence can be iterated again
		got := ""
		for topic, numbers := range kafka.ByTopic(partitions) {
			got += fmt.Sprint(topic, numbers)
		}
		if got != "a[9 10]b[0 1]" {
			t.Error(got)
		}
	}
	for topic := range kafka.ByTopic(partitions) {
		if topic != "a" {
			t.Error("iteration continued after break")
		}
		break
	}
}
