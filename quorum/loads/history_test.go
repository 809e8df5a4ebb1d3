package loads

import (
	"testing"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol/load"
)

func TestRatesSurviveAMoveOfTheLeader(t *testing.T) {
	var h rateHistory
	key := load.Key{Topic: kafka.TopicID{1}}
	for _, step := range []struct {
		name     string
		nowMs    int64
		broker   kafka.BrokerID
		reported load.Replica
		query    load.Query
		low, top int64
	}{
		{"before the move", 60_000, 1, load.Replica{ProduceRate: 1000, LeaderMs: 54_000}, load.Query{All: true}, 1000, 1000},
		{"the new leader has seen nothing", 61_000, 2, load.Replica{LeaderMs: 500}, load.Query{Partitions: []load.Key{key}}, 980, 1000},
		{"the new leader has seen one burst", 63_000, 2, load.Replica{ProduceRate: 2000, LeaderMs: 2500}, load.Query{All: true}, 1000, 1050},
		{"the new leader has measured for longer", 180_000, 2, load.Replica{ProduceRate: 300, LeaderMs: 98_000}, load.Query{All: true}, 300, 300},
	} {
		replicas := []kafka.BrokerID{step.broker}
		im := imageOf(t, &record.TopicRecord{Name: "orders", TopicID: key.Topic},
			&record.PartitionRecord{TopicID: key.Topic, Replicas: replicas, ISR: replicas, Leader: step.broker})
		s := load.Snapshot{step.broker: {Replicas: map[load.Key]load.Replica{key: step.reported}}}
		h.complete(s, im, step.query, step.nowMs)
		if p := s.Partition(key, step.broker, replicas); !p.RatesKnown || p.ProduceRate < step.low || p.ProduceRate > step.top {
			t.Errorf("%s: got %+v, want a produce rate from %d to %d", step.name, p, step.low, step.top)
		}
	}
	if h.complete(nil, image.Empty(), load.Query{All: true}, 190_000); len(h.rates) != 0 {
		t.Errorf("the history still has %v after the topic was deleted", h.rates)
	}
}
