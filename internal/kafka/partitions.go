package kafka

import (
	"cmp"
	"iter"
	"strings"
)

// Compare orders partitions by topic name and then by partition number.
func (p TopicPartition) Compare(q TopicPartition) int {
	return cmp.Or(strings.Compare(p.Topic, q.Topic), cmp.Compare(p.Partition, q.Partition))
}

// ByTopic groups partitions as Kafka messages do, yielding each topic with its partition numbers. Partitions of the same topic must be adjacent.
func ByTopic(partitions []TopicPartition) iter.Seq2[string, []int32] {
	return func(yield func(string, []int32) bool) {
		for at := 0; at < len(partitions); {
			topic, numbers := partitions[at].Topic, []int32(nil)
			for ; at < len(partitions) && partitions[at].Topic == topic; at++ {
				numbers = append(numbers, int32(partitions[at].Partition))
			}
			if !yield(topic, numbers) {
				return
			}
		}
	}
}
