package core

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/quorum/controller"
)

func enableMigration(cfg *Config) {
	cfg.Bootstrap = controller.BootstrapRecords(image.MV39IV0, nil, nil)
	cfg.Settings.ZooKeeperMigration, cfg.Settings.InterBrokerListener = true, "PLAINTEXT"
}

// inZooKeeperMode changes a registration into that of an Apache Kafka 3.9 broker in ZooKeeper mode.
func inZooKeeperMode(req *kmsg.BrokerRegistrationRequest) *kmsg.BrokerRegistrationRequest {
	req.IsMigratingZkBroker = true
	for i := range req.Features {
		if f := &req.Features[i]; f.Name == image.FeatureMetadataVersion {
			f.MinSupportedVersion, f.MaxSupportedVersion = int16(image.MV39IV0), int16(image.MV39IV0)
		}
	}
	return req
}

// heartbeat sends a heartbeat of a broker that has caught up.
func (l *soloCore) heartbeat(id kafka.BrokerID, wantFence bool) {
	req := simHeartbeat(id, l.core.committed().Broker(id).Epoch, l.core.end(), false)
	req.WantFence = wantFence
	l.send(uint64(len(l.replies)), req)
}

// copyPartition returns a controller that has copied one partition from ZooKeeper, with brokers 0 and 1 in its ISR. Only broker 0 is fenced.
func copyPartition(t *testing.T, leader kafka.BrokerID) *soloCore {
	l := newSoloCore(t)
	l.start(1, 1, enableMigration, func(cfg *Config) { cfg.UncleanIntervalMs = 300_000 })
	brokers := []kafka.BrokerID{0, 1}
	for _, id := range brokers {
		req := inZooKeeperMode(simRegistration(id, kafka.UUID{0: 5, 15: byte(id)}))
		req.ClusterID = l.core.cfg.Settings.ClusterID
		l.send(uint64(id), req)
	}
	l.heartbeat(1, false)
	topic := kafka.TopicID{0: 1}
	l.step(MigrationBatch{ID: 900, Epoch: l.core.epoch, Records: []record.Message{
		{Record: &record.BeginTransactionRecord{}},
		{Record: &record.TopicRecord{Name: "orders", TopicID: topic}},
		{Record: &record.PartitionRecord{TopicID: topic, Replicas: brokers, ISR: brokers, Leader: leader}},
		{Record: &record.ZkMigrationStateRecord{ZkMigrationState: image.ZkMigration}},
		{Record: &record.EndTransactionRecord{}},
	}})
	return l
}

func (l *soloCore) wantLeader(want kafka.BrokerID) {
	l.t.Helper()
	if got := l.core.committed().TopicByName("orders").Partition(0).Leader; got != want {
		l.t.Fatalf("got leader %d, want %d", got, want)
	}
}

func TestCopiedPartitionWithoutLeaderGetsOneImmediately(t *testing.T) {
	copyPartition(t, kafka.NoLeader).wantLeader(1)
}

func TestCopiedFencedLeaderIsReplacedOnceItsSessionExpires(t *testing.T) {
	l := copyPartition(t, 0)
	passTwoSessions := func(alive ...kafka.BrokerID) {
		for until := l.now + 2*l.core.cfg.Settings.SessionTimeoutMs; l.now <= until; l.now += l.core.sessionCheckMs() {
			for _, id := range alive {
				l.heartbeat(id, id == 0)
			}
		}
	}
	passTwoSessions(0, 1)
	l.wantLeader(0)
	passTwoSessions(1)
	l.wantLeader(1)
}
