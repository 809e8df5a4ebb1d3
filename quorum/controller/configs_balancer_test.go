package controller

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol/errcode"
)

func TestBalancerTopicConfigsRequireControllersThatKnowThem(t *testing.T) {
	g := newGuarded(t)
	create := func(name string) guardedOutcome {
		return g.create(kmsg.CreateTopicsRequestTopic{
			Topic: name, NumPartitions: 1, ReplicationFactor: 1,
			Configs: []kmsg.CreateTopicsRequestTopicConfig{{Name: config.BalancerExclude, Value: kmsg.StringPtr("true")}},
		})
	}
	g.accepts(create("orders"))
	g.in.Settings.VoterIDs = []kafka.NodeID{g.in.Settings.NodeID, 99}
	g.fails(create("payments"), errcode.InvalidConfig, "controller 99 has not registered")
	g.in.Settings.VoterIDs = g.in.Settings.VoterIDs[:1]
	g.fold(message(&record.ZkMigrationStateRecord{ZkMigrationState: int8(image.ZkMigration)}))
	g.fails(create("payments"), errcode.InvalidConfig, "migration from ZooKeeper")
	orders := image.Resource{Type: image.ResourceTopic, Name: "orders"}
	if err := checkConfigWrite(g.in, orders, config.BalancerExclude, nil); err != nil {
		t.Errorf("removing the config: %v", err)
	}
}
