package core

import (
	"slices"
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

func defaultElectionInterval(cfg *Config) { cfg.UncleanIntervalMs = 300_000 }

// inZooKeeperMode marks a registration as coming from an Apache Kafka 3.9 broker in ZooKeeper mode.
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

var both = []kafka.BrokerID{0, 1}

// copyPartition returns a controller that has copied one partition from ZooKeeper, with replicas on brokers 0 and 1 and unclean elections
// enabled. Only broker 0 is fenced.
func copyPartition(t *testing.T, p record.PartitionRecord) *soloCore {
	l := newSoloCore(t)
	l.start(1, 1, enableMigration, defaultElectionInterval)
	for _, id := range both {
		req := inZooKeeperMode(simRegistration(id, kafka.UUID{0: 5, 15: byte(id)}))
		req.ClusterID = l.core.cfg.Settings.ClusterID
		l.send(uint64(id), req)
	}
	l.heartbeat(1, false)
	p.TopicID, p.Replicas = kafka.TopicID{0: 1}, both
	l.step(MigrationBatch{ID: 900, Epoch: l.core.epoch, Records: []record.Message{
		{Record: &record.BeginTransactionRecord{}},
		{Record: &record.TopicRecord{Name: "orders", TopicID: p.TopicID}},
		{Record: &record.ConfigRecord{ResourceType: 2, ResourceName: "orders", Name: "unclean.leader.election.enable", Value: new("true")}},
		{Record: &p},
		{Record: &record.ZkMigrationStateRecord{ZkMigrationState: image.ZkMigration}},
		{Record: &record.EndTransactionRecord{}},
	}})
	return l
}

func (l *soloCore) wantPartition(leader kafka.BrokerID, isr ...kafka.BrokerID) {
	l.t.Helper()
	if p := l.core.committed().TopicByName("orders").Partition(0); p.Leader != leader || !slices.Equal(p.ISR, isr) {
		l.t.Fatalf("got leader %d and ISR %v, want %d and %v", p.Leader, p.ISR, leader, isr)
	}
}

// passTwoSessions advances the clock while the given brokers send heartbeats. Broker 0 stays fenced.
func (l *soloCore) passTwoSessions(alive ...kafka.BrokerID) {
	for until := l.now + 2*l.core.cfg.Settings.SessionTimeoutMs; l.now <= until; l.now += l.core.sessionCheckMs() {
		for _, id := range alive {
			l.heartbeat(id, id == 0)
		}
	}
}

func TestCopiedPartitionWithoutLeaderGetsOneImmediately(t *testing.T) {
	copyPartition(t, record.PartitionRecord{Leader: kafka.NoLeader, ISR: both}).wantPartition(1, 0, 1)
}

func TestUncleanElectionAfterCopyWaitsForFencedReplica(t *testing.T) {
	offline := record.PartitionRecord{Leader: kafka.NoLeader, ISR: []kafka.BrokerID{0}}
	l := copyPartition(t, offline)
	l.start(2, 2, enableMigration, defaultElectionInterval) // The next active controller waits too.
	l.heartbeat(0, false)
	l.wantPartition(0, 0)

	l = copyPartition(t, offline)
	l.passTwoSessions(1)
	l.wantPartition(1, 1)
}

func TestFencedBrokerLeavesCopiedISROnceItsSessionExpires(t *testing.T) {
	for _, leader := range both {
		l := copyPartition(t, record.PartitionRecord{Leader: leader, ISR: both})
		l.passTwoSessions(0, 1)
		l.wantPartition(leader, 0, 1)
		l.passTwoSessions(1)
		l.wantPartition(1, 1)
	}
}

func TestCopiedReassignmentCompletesIfItHasCaughtUp(t *testing.T) {
	l := copyPartition(t, record.PartitionRecord{Leader: 1, ISR: both, RemovingReplicas: both[:1], AddingReplicas: both[1:]})
	l.passTwoSessions(0, 1)
	l.wantPartition(1, 1)
}

func TestCopiedReassignmentDoesNotCompleteOntoFencedBroker(t *testing.T) {
	l := copyPartition(t, record.PartitionRecord{Leader: 1, ISR: both, RemovingReplicas: both[1:], AddingReplicas: both[:1]})
	l.passTwoSessions(0, 1)
	l.wantPartition(1, 0, 1)
	l.passTwoSessions(1)
	l.wantPartition(1, 1)
}
