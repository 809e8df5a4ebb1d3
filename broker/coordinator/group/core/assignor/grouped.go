package assignor

import (
	"slices"

	"kvorum/internal/kafka"
)

// groupByTopic sorts each member's partitions by topic and partition number, and groups them by topic.
func groupByTopic(assigned [][]partition) [][]Topic {
	ids, indexes := topicsOf(assigned)
	topics := make([][]Topic, len(assigned))
	var keys []uint64 // one member's sort keys: topic index, then partition number
	for i, partitions := range assigned {
		keys = keys[:0]
		for _, p := range partitions {
			keys = append(keys, uint64(indexes[p.topic])<<32|uint64(uint32(p.number)))
		}
		slices.Sort(keys) // integer keys, because sorting would otherwise dominate with 10,000 partitions
		topics[i] = byTopic(ids, keys)
	}
	return topics
}

// topicsOf returns the sorted topic IDs of all partitions, and the index of each ID.
func topicsOf(assigned [][]partition) ([]kafka.TopicID, map[kafka.TopicID]int) {
	indexes := map[kafka.TopicID]int{}
	var ids []kafka.TopicID
	for _, partitions := range assigned {
		for _, p := range partitions {
			if _, known := indexes[p.topic]; !known {
				indexes[p.topic], ids = 0, append(ids, p.topic)
			}
		}
	}
	slices.SortFunc(ids, kafka.TopicID.Compare)
	for i, id := range ids {
		indexes[id] = i
	}
	return ids, indexes
}

// byTopic converts one member's sorted keys into partitions grouped by topic.
func byTopic(ids []kafka.TopicID, keys []uint64) []Topic {
	if len(keys) == 0 {
		return nil
	}
	count := 1
	for i, key := range keys[1:] {
		if key>>32 != keys[i]>>32 {
			count++
		}
	}
	topics, numbers, first := make([]Topic, 0, count), make([]int32, len(keys)), 0
	for i, key := range keys {
		numbers[i] = int32(uint32(key))
		if i == 0 || key>>32 != keys[i-1]>>32 {
			topics, first = append(topics, Topic{ID: ids[key>>32]}), i
		}
		topics[len(topics)-1].Partitions = numbers[first : i+1 : i+1]
	}
	return topics
}
