package plan

import (
	"slices"
	"testing"

	configs "kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/replication"
)

func TestSmallerClusterRestartsTheDefaultReplication(t *testing.T) {
	id, replicas, stored := kafka.TopicID{2, 2}, []kafka.BrokerID{1, 2, 3}, configs.StoredDefault(2)
	for _, test := range []struct {
		brokers      int
		minISR, want string
		raised       bool
	}{{3, stored, stored, false}, {2, stored, "", true}, {1, stored, "", true}, {2, "2", "2", false}} {
		s := survey(t)
		s.Metadata.Records = slices.Concat(s.Metadata.Records, encode(t, &record.TopicRecord{Name: "t", TopicID: id},
			&record.PartitionRecord{TopicID: id, Replicas: replicas, ISR: replicas, Leader: 1}, config(image.ResourceTopic, "t", configs.MinISRKey, test.minISR)))
		var err error
		s.Image, err = Fold(s.Metadata.Records)
		check(t, err)
		p, err := Build(s, Target{Cluster{ID: "new", Prefix: "new/"}, replicas[:test.brokers]})
		check(t, err)
		im, err := p.Image(s.Metadata, nil, nil)
		check(t, err)
		got, _ := im.ConfigValue(image.Resource{Type: image.ResourceTopic, Name: "t"}, configs.MinISRKey)
		if raised := replication.AwaitsRaise(im, id); got != test.want || raised != test.raised {
			t.Errorf("%+v: got the minimum %q, and awaits a raise = %t", test, got, raised)
		}
	}
}
