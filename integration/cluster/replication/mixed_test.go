//go:build processes

package replication

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
)

// lead makes order[0] the leader of all partitions of a topic. It reorders the replicas with a reassignment and runs a preferred leader election.
func lead(ctx context.Context, t *testing.T, admin *kadm.Client, topic string, partitions int, order []int32) {
	t.Helper()
	reassign(ctx, t, admin, topic, partitions, order)
	cluster.Eventually(ctx, t, fmt.Sprintf("election of broker %d", order[0]), func(ctx context.Context) error {
		if _, err := admin.ElectLeaders(ctx, kadm.ElectPreferredReplica, nil); err != nil {
			return err
		}
		return cluster.CheckPartitions(ctx, admin, topic, func(p kadm.PartitionDetail) bool { return p.Leader == order[0] })
	})
}

// TestMixedBrokers replicates partitions across two kvorum brokers and one Apache Kafka broker, and moves leadership between the implementations
// under load. No record may be lost, and the replicas must end up identical. Transactions begin while Apache Kafka leads and end while kvorum leads,
// and every leader must return the same records to read_committed consumers. The balancer first moves replicas to the Apache Kafka broker.
func TestMixedBrokers(t *testing.T) {
	for _, v := range []struct {
		version peer.Version
		release string
	}{{peer.V39, "3.9-IV0"}, {peer.V44, "4.4"}} {
		t.Run(string(v.version), func(t *testing.T) { mixed(t, peer.Require(t, v.version), v.release) })
	}
}

func mixed(t *testing.T, kit *peer.Kit, release string) {
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Minute)
	defer cancel()
	driver := kit.StartDriver(t)
	q := cluster.StartKvorum(ctx, t, cluster.Options{Size: 3, ReleaseVersion: release})
	apache := q.Brokers(ctx, t, driver, onlyOnApache, kit)[0]
	ours := q.StartKvorumBrokers(ctx, t, 2, nil)
	balanceOntoApache(ctx, t, apache, ours)
	seeds := []string{apache.Listener, ours[0].Client, ours[1].Client}
	dirs := []string{ours[0].DataDir(), ours[1].DataDir(), apache.DataDir()}
	admin := kadm.NewClient(newClient(t, kgo.SeedBrokers(seeds...)))
	const topic, partitions = "t", 3
	createReplicated(ctx, t, admin, topic, partitions)
	x := startTransactions(ctx, t, apache.ID, admin, seeds, "x")
	p := startProducer(t, seeds, topic, partitions)
	orders := [][]int32{
		{apache.ID, ours[0].ID, ours[1].ID}, {ours[0].ID, apache.ID, ours[1].ID},
		{apache.ID, ours[1].ID, ours[0].ID}, {ours[1].ID, ours[0].ID, apache.ID},
	}
	var open []string // records of the open transaction
	for move := range rounds(t, 5) {
		order := orders[move%len(orders)]
		lead(ctx, t, admin, topic, partitions, order)
		lead(ctx, t, admin, "x", 1, order)
		if order[0] == apache.ID {
			x.end(ctx, kgo.TryCommit, x.begin(ctx))
			x.end(ctx, kgo.TryAbort, x.begin(ctx))
			open = x.begin(ctx)
		} else {
			x.end(ctx, kgo.TransactionEndTry(move%len(orders) == 1), open)
			open = nil
			x.plain(ctx)
		}
		x.check(ctx, order[0])
		cluster.AwaitISR(ctx, t, admin, topic, 3)
		cluster.AwaitISR(ctx, t, admin, "x", 3)
		p.more(ctx, 200)
		t.Logf("move %d: broker %d leads, %d records", move, order[0], p.written())
	}
	if open != nil {
		x.end(ctx, kgo.TryAbort, open)
	}
	x.plain(ctx)
	x.check(ctx, orders[(rounds(t, 5)-1)%len(orders)][0])
	p.finish(ctx, seeds)
	t.Logf("%d bytes are identical on all replicas, and %d in the transactional topic", cluster.SameBytes(ctx, t, dirs, topic, partitions),
		cluster.SameBytes(ctx, t, dirs, "x", 1))
}
