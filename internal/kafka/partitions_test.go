package kafka

import (
	"fmt"
	"slices"
	"testing"
)

func TestByTopic(t *testing.T) {
	partitions := []TopicPartition{{"b", 1}, {"a", 10}, {"b", 0}, {"a", 9}}
	slices.SortFunc(partitions, TopicPartition.Compare)
	for range 2 { // the sequence can be iterated again
		got := ""
		for topic, numbers := range ByTopic(partitions) {
			got += fmt.Sprint(topic, numbers)
		}
		if got != "a[9 10]b[0 1]" {
			t.Error(got)
		}
	}
	for topic := range ByTopic(partitions) {
		if topic != "a" {
			t.Error("iteration continued after break")
		}
		break
	}
}
