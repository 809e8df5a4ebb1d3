package controller

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/config"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol/errcode"
)

func TestBalancerTopicConfigsAreRejectedDuringAMigration(t *testing.T) {
	g := newGuarded(t)
	create := func(name string) guardedOutcome {
		return g.create(kmsg.CreateTopicsRequestTopic{
			Topic: name, NumPartitions: 1, ReplicationFactor: 1,
			Configs: []kmsg.CreateTopicsRequestTopicConfig{{Name: config.BalancerExclude, Value: kmsg.StringPtr("true")}},
		})
	}
	g.accepts(create("orders"))
	g.fold(message(&record.ZkMigrationStateRecord{ZkMigrationState: int8(image.ZkMigration)}))
	g.fails(create("payments"), errcode.InvalidConfig, "migration from ZooKeeper")
}
