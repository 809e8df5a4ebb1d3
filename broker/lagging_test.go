package broker

import (
	"testing"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
)

func TestMostOutOfSync(t *testing.T) {
	type ids = []kafka.BrokerID
	for name, c := range map[string]struct {
		isrs       []ids // of partitions on the brokers 1, 2 and 3
		adding     ids
		fenced     kafka.BrokerID
		worst      kafka.BrokerID
		partitions int
	}{
		"all in sync":              {isrs: []ids{{1, 2, 3}}},
		"one follower":             {isrs: []ids{{1, 2}, {1, 2}, {1, 2, 3}}, worst: 3, partitions: 2},
		"every broker somewhere":   {isrs: []ids{{1, 2}, {2, 3}, {1, 3}}, worst: 1, partitions: 1},
		"a leader without fetches": {isrs: []ids{{1}, {1}}},
		"a fenced broker":          {isrs: []ids{{1, 2}, {1, 2}, {1, 3}}, fenced: 3, worst: 2, partitions: 1},
		"a reassignment":           {isrs: []ids{{1, 2}}, adding: ids{3}},
	} {
		records := []record.Message{{Record: &record.TopicRecord{Name: "orders", TopicID: kafka.TopicID{1}}}}
		for _, id := range (ids{1, 2, 3}) {
			records = append(records, record.Message{Record: &record.RegisterBrokerRecord{BrokerID: id, Fenced: id == c.fenced}})
		}
		for i, isr := range c.isrs {
			records = append(records, record.Message{Record: &record.PartitionRecord{
				TopicID: kafka.TopicID{1}, PartitionID: kafka.PartitionID(i), Replicas: ids{1, 2, 3}, ISR: isr, AddingReplicas: c.adding, Leader: isr[0],
			}})
		}
		im, err := image.Fold(image.Empty(), 0, 1, 0, records)
		if err != nil {
			t.Fatal(err)
		}
		if worst, partitions := mostOutOfSync(im); worst != c.worst || partitions != c.partitions {
			t.Errorf("%s: got broker %d with %d partitions, want broker %d with %d", name, worst, partitions, c.worst, c.partitions)
		}
	}
}
