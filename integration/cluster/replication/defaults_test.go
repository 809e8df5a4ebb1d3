//go:build processes

package replication

import (
	"context"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/tiering"
	"kvorum/internal/kafka"
)

// unconfigured is a cluster without replication configs, whose brokers start one at a time.
type unconfigured struct {
	*cluster.Deployment
	t   *testing.T
	ctx context.Context
}

func startUnconfigured(t *testing.T, properties map[string]string) unconfigured {
	u := unconfigured{cluster.FormatSixProcesses(t.Context(), t, cluster.Binary(t)), t, t.Context()}
	u.Options = quick
	for _, n := range u.Nodes {
		n.AddProperties(t, properties)
	}
	u.Quorum.Start(u.ctx, t)
	u.join(0)
	u.Must(u.ctx, "kvorum profile create test -b "+u.Brokers[0].Client)
	return u
}

func (u unconfigured) join(i int) {
	u.Brokers[i].Start(u.t)
	u.Brokers[i].WaitReady(u.ctx, u.t)
}

// client connects to the first broker, which is always running.
func (u unconfigured) client(options ...kgo.Opt) *kgo.Client {
	return newClient(u.t, append(options, kgo.SeedBrokers(u.Brokers[0].Client))...)
}

// await waits until the topics have the given numbers of replicas and of in-sync replicas, and the given min.insync.replicas.
func (u unconfigured) await(replicas, inSync, minISR int, topics ...string) {
	u.t.Helper()
	admin := kadm.NewClient(u.client())
	for _, topic := range topics {
		cluster.AwaitPartitions(u.ctx, u.t, admin, topic, fmt.Sprintf("%d replicas of %s", replicas, topic), func(p kadm.PartitionDetail) bool {
			return len(p.Replicas) == replicas && len(p.ISR) == inSync
		})
		u.Await(u.ctx, "kvorum topic config describe "+topic+" min.insync.replicas | tr -s ' '", fmt.Sprint("min.insync.replicas ", minISR))
	}
}

// useCoordinators commits a transaction to a new topic, commits an offset, and reads the record with a share group.
func (u unconfigured) useCoordinators(name string) {
	u.t.Helper()
	client := u.client(kgo.TransactionalID(name), kgo.AllowAutoTopicCreation())
	u.NoError(client.BeginTransaction())
	cluster.Produce(u.ctx, u.t, client, &kgo.Record{Topic: name})
	u.NoError(client.EndTransaction(u.ctx, kgo.TryCommit))
	var offsets kadm.Offsets
	offsets.AddOffset(name, 0, 1, -1)
	u.Eventually("an offset commit", func(ctx context.Context) error { return kadm.NewClient(client).CommitAllOffsets(ctx, name, offsets) })
	u.Must(u.ctx, "kvorum compat kafka-configs --bootstrap-server "+u.Brokers[0].Client+" --alter --entity-type groups --entity-name share-"+name+
		" --add-config share.auto.offset.reset=earliest")
	member := u.client(kgo.ConsumeTopics(name), kgo.ShareGroup("share-"+name))
	cluster.Consume(u.ctx, u.t, member, 1)
	member.Close()
}

// TestDefaultReplicationGrowsWithTheCluster starts with one broker, on which every internal topic must work, and adds two more under load.
func TestDefaultReplicationGrowsWithTheCluster(t *testing.T) {
	t.Parallel()
	u := startUnconfigured(t, tiering.NewDirectory(t).Properties(map[string]string{
		"offsets.topic.num.partitions": "2", "transaction.state.log.num.partitions": "2", "share.coordinator.state.topic.num.partitions": "2",
		"rlmm.config.remote.log.metadata.topic.num.partitions": "2",
		// With the default of 11 samples, a throttled replica would fetch again every 11 s, and could catch up during the test.
		"replication.quota.window.num": "600",
	}))
	u.Must(u.ctx, "kvorum topic create load --partitions 3 -c remote.storage.enable=true && kvorum topic create explicit --replicas 1")
	u.useCoordinators("first")
	raised := []string{"load", "first", kafka.OffsetsTopic, kafka.TransactionsTopic, kafka.ShareStateTopic, kafka.RemoteMetadataTopic}
	u.await(1, 1, 1, raised...)
	u.Await(u.ctx, "kvorum cluster health && echo passed", "passed")

	seeds := []string{u.Brokers[0].Client}
	p := startProducer(t, seeds, "load", 3)
	p.more(u.ctx, 100)
	u.join(1)
	u.await(2, 2, 1, raised...)
	u.Must(u.ctx, "kvorum topic add-partitions first --total 2")

	// The replication quota keeps the new replicas of one topic from catching up, as a large topic would. Writes must not wait for them.
	u.Must(u.ctx, "kvorum topic create slow && head -c 3000000 /dev/urandom | base64 -w 100000 | kvorum topic produce slow")
	u.Must(u.ctx, "kvorum topic alter-config slow --set 'leader.replication.throttled.replicas=*'")
	u.Must(u.ctx, "kvorum cluster config set leader.replication.throttled.rate=1")
	u.join(2)
	u.await(3, 3, 2, raised...)
	u.await(3, 2, 1, "slow")
	u.Must(u.ctx, "seq 5 | kvorum topic produce slow && kvorum cluster config delete leader.replication.throttled.rate")
	u.await(3, 3, 2, "slow")

	p.more(u.ctx, 100)
	p.finish(u.ctx, seeds)
	u.useCoordinators("last")
	u.await(3, 3, 2, "last")
	u.await(1, 1, 1, "explicit")
	u.Await(u.ctx, "kvorum cluster health", "--topics explicit --replicas 3")
}

func TestDefaultReplicationOnThreeBrokers(t *testing.T) {
	t.Parallel()
	u := startUnconfigured(t, nil)
	u.join(1)
	u.join(2)
	u.Must(u.ctx, "kvorum topic create orders")
	u.await(3, 3, 2, "orders")
	u.Must(u.ctx, `printf 'owns: {topics: ["*"]}\ntopics: [orders]\n' > declared.yaml`)
	u.Await(u.ctx, "kvorum diff -f declared.yaml --prune", "nothing to change")

	u.Brokers[2].Stop(t)
	u.Await(u.ctx, "kvorum cluster health", "under-replicated")
	u.Must(u.ctx, "kvorum topic create later && seq 5 | kvorum topic produce later")
	u.await(3, 2, 2, "later")

	u.Must(u.ctx, "kvorum cluster config set min.insync.replicas=1")
	u.await(3, 2, 1, "orders", "later")
}

// TestBrokerConfigsOverrideTheDefaultReplication sets the configs only on the brokers, so the controllers do not have them.
func TestBrokerConfigsOverrideTheDefaultReplication(t *testing.T) {
	t.Parallel()
	u := startUnconfigured(t, nil)
	u.Brokers[0].Stop(t)
	for i, b := range u.Brokers {
		b.AddProperties(t, map[string]string{
			"min.insync.replicas": "1", "default.replication.factor": "2", "offsets.topic.replication.factor": "1",
			"transaction.state.log.min.isr": "3", "share.coordinator.state.topic.replication.factor": "2",
		})
		u.join(i)
	}
	u.Must(u.ctx, "kvorum topic create requested")
	u.useCoordinators("automatic")
	u.await(3, 3, 1, "requested")
	u.await(2, 2, 1, "automatic", kafka.ShareStateTopic)
	u.await(1, 1, 1, kafka.OffsetsTopic)
	u.await(3, 3, 3, kafka.TransactionsTopic)
}
