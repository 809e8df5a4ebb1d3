package main

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/broker/kvorumtest"
	"kvorum/metadatalog/nodedir"
)

// startRepairCluster starts brokers whose balancer evaluates often.
func startRepairCluster(t *testing.T, brokers int, opts ...kvorumtest.Option) (*kvorumtest.Cluster, shell) {
	t.Helper()
	opts = append(opts, kvorumtest.Property("kvorum.balancer.interval.ms", "50"))
	cluster, sh := kvorumtest.StartCluster(t, brokers, opts...), newShell(t)
	sh.done(t, "profile", "create", "test", "--brokers", cluster.Bootstrap)
	return cluster, sh
}

// awaitOrders waits until all six partitions of the topic orders meet a condition.
func awaitOrders(t *testing.T, cluster *kvorumtest.Cluster, met func(kadm.PartitionDetail) bool) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.Bootstrap), kgo.MetadataMinAge(10*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(pollInterval) {
		topics, err := kadm.NewClient(client).ListTopics(t.Context(), "orders")
		all := topics["orders"].Partitions.Sorted()
		if err == nil && len(all) == 6 && !slices.ContainsFunc(all, func(p kadm.PartitionDetail) bool { return !met(p) }) {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("got the partitions %+v and the error %v", all, err)
		}
	}
}

// TestBalancerKeepsTwoReplicasInEachRack has four brokers in the east and two in the west. Even replica counts would need three replicas in the east.
func TestBalancerKeepsTwoReplicasInEachRack(t *testing.T) {
	t.Parallel()
	var opts []kvorumtest.Option
	for i, rack := range []string{"east", "east", "east", "east", "west", "west"} {
		opts = append(opts, kvorumtest.PropertyOf(i+1, "broker.rack", rack))
	}
	cluster, sh := startRepairCluster(t, 6, opts...)
	sh.done(t, "compat", "kafka-topics", "--bootstrap-server", cluster.Bootstrap, "--create", "--topic", "orders",
		"--replica-assignment", "1:2:3:5,2:3:5:6,3:1:5:6,5:6:1:2,6:5:2:3,1:3:6:5")
	sh.awaitOutput(t, "cluster health", "advisory: the balancer recommends", "rack-placement 1")
	sh.done(t, "cluster", "config", "set", "kvorum.balancer.mode=auto")
	sh.awaitOutput(t, "cluster balancer status", "auto mode: nothing to move")
	twoInTheWest := func(p kadm.PartitionDetail) bool {
		return len(p.Replicas) == 4 && slices.Contains(p.Replicas, 5) && slices.Contains(p.Replicas, 6)
	}
	awaitOrders(t, cluster, twoInTheWest)
	sh.done(t, "cluster", "decommission", "4")
	awaitOrders(t, cluster, twoInTheWest)
}

// produceToOrders writes a record to each partition of the topic orders.
func produceToOrders(t *testing.T, cluster *kvorumtest.Cluster, value string) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.Bootstrap), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(10*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for partition := range int32(6) {
		if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Partition: partition, Value: []byte(value)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
}

// TestBalancerReplacesReplicasOfFailedDirectory then makes the broker the only spare, so that it receives the same partitions again. The broker must start
// when its disk returns with the old copies, and serve the new ones.
func TestBalancerReplacesReplicasOfFailedDirectory(t *testing.T) {
	t.Parallel()
	good, bad := filepath.Join(t.TempDir(), "good"), filepath.Join(t.TempDir(), "bad")
	cluster, sh := startRepairCluster(t, 3, kvorumtest.PropertyOf(3, "log.dirs", filepath.ToSlash(good+","+bad)),
		kvorumtest.Topics(kvorumtest.Topic{Name: "orders", Partitions: 6, Replicas: 2}))
	sh.awaitOutput(t, "cluster health", "healthy: 6 partitions")
	produceToOrders(t, cluster, "before")
	meta, err := nodedir.ReadMeta(bad)
	if err != nil {
		t.Fatal(err)
	}
	sh.awaitOutput(t, "metadata at now /topics", meta.DirectoryID.String()) // The broker reports the directories of its replicas in the background.
	cluster.Stop(3)
	if err := os.Rename(bad, bad+".away"); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(bad, nil, 0o600); err != nil { // The file keeps the broker from creating the directory again.
		t.Fatal(err)
	}
	if err := cluster.Start(t.Context(), 3); err != nil {
		t.Fatal(err)
	}
	sh.awaitOutput(t, "cluster balancer status", "in a failed log directory", "kvorum.balancer.mode=auto")
	sh.done(t, "cluster", "config", "set", "kvorum.balancer.mode=auto")
	sh.awaitOutput(t, "cluster balancer status", "auto mode: waiting", "waiting: broker 3 has")
	sh.done(t, "cluster", "config", "set", "kvorum.balancer.broker.down.ms=1000")
	sh.awaitOutput(t, "cluster balancer status", "auto mode: nothing to move")
	awaitOrders(t, cluster, func(p kadm.PartitionDetail) bool { return len(p.Replicas) == 2 && len(p.ISR) == 2 })

	sh.done(t, "cluster", "config", "set", "kvorum.balancer.mode=advise")
	sh.awaitIdle(t)
	sh.done(t, "partitions", "balance", "--without", "2", "--dry-run")
	sh.done(t, "cluster", "decommission", "2")
	cluster.Stop(2)
	onBroker3 := func(p kadm.PartitionDetail) bool {
		return len(p.Replicas) == 2 && len(p.ISR) == 2 && slices.Contains(p.ISR, 3)
	}
	awaitOrders(t, cluster, onBroker3)
	produceToOrders(t, cluster, "after")

	cluster.Stop(3)
	if err := errors.Join(os.Remove(bad), os.Rename(bad+".away", bad)); err != nil {
		t.Fatal(err)
	}
	logsIn := func(dir, pattern string) int {
		names, _ := filepath.Glob(filepath.Join(dir, pattern)) // The pattern is valid.
		return len(names)
	}
	if logsIn(bad, "orders-?") == 0 || logsIn(good, "orders-?") != 6 {
		t.Fatal("the broker has no partition twice")
	}
	if err := cluster.Start(t.Context(), 3); err != nil {
		t.Fatal(err)
	}
	awaitOrders(t, cluster, onBroker3)
	if logsIn(bad, "orders-?") != 0 || logsIn(good, "orders-?") != 6 {
		t.Error("the broker has not kept the assigned copies")
	}
	sh.awaitOutput(t, "cluster health", "healthy: 6 partitions")
	for deadline := time.Now().Add(time.Minute); logsIn(bad, "*-stray") > 0; time.Sleep(pollInterval) {
		if time.Now().After(deadline) {
			t.Fatalf("the old copies were not removed:\n%s", sh.done(t, "partitions", "strays", "list"))
		}
	}
}
