//go:build processes

package replication

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/cluster"
)

// reassign starts a reassignment of all partitions of a topic to replicas. The first replica is the preferred leader.
func reassign(ctx context.Context, t *testing.T, admin *kadm.Client, topic string, partitions int, replicas []int32) {
	t.Helper()
	var req kadm.AlterPartitionAssignmentsReq
	for p := range partitions {
		req.Assign(topic, int32(p), replicas)
	}
	cluster.Eventually(ctx, t, "reassignment", func(ctx context.Context) error {
		response, err := admin.AlterPartitionAssignments(ctx, req)
		return errors.Join(err, response.Error())
	})
}

// move reassigns all partitions of a topic and waits until the new replicas are all in sync.
func move(ctx context.Context, t *testing.T, admin *kadm.Client, topic string, partitions int, replicas []int32) {
	t.Helper()
	reassign(ctx, t, admin, topic, partitions, replicas)
	cluster.AwaitPartitions(ctx, t, admin, topic, fmt.Sprintf("replicas %v", replicas), func(p kadm.PartitionDetail) bool {
		return slices.Equal(p.Replicas, replicas) && len(p.ISR) == len(replicas)
	})
}

// awaitGone waits until a broker has deleted its replicas.
func awaitGone(ctx context.Context, t *testing.T, b *cluster.Node, topic string, partitions int) {
	t.Helper()
	cluster.Eventually(ctx, t, fmt.Sprintf("no replica on %s", b), func(context.Context) error {
		for p := range partitions {
			dir := filepath.Join(b.DataDir(), fmt.Sprintf("%s-%d", topic, p))
			if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
				return fmt.Errorf("the directory of partition %d still exists: %v", p, err)
			}
			if strays, err := filepath.Glob(dir + ".*-stray"); len(strays) > 0 || err != nil {
				return fmt.Errorf("partition %d has left the strays %v: %v", p, strays, err)
			}
		}
		return nil
	})
}

// TestReassignment moves the leaders and followers of two-replica partitions among three brokers under load. No record may be lost, removed brokers
// must delete their replicas, and the final replicas must be identical. Deleted records must stay deleted when the other replica becomes the leader.
func TestReassignment(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Minute)
	defer cancel()
	d := startCluster(ctx, t, 1, nil, 3, nil)
	brokers, seeds, admin := d.Brokers, d.Bootstrap(), d.Admin()
	const topic, partitions = "t", 2
	assignment := func(round int) []int32 { return []int32{brokers[round%3].ID, brokers[(round+1)%3].ID} }
	cluster.CreateTopic(ctx, t, admin, partitions, 2, nil, topic)
	p := startProducer(t, seeds, topic, partitions)
	last := rounds(t, 3) - 1
	for round := range last + 1 {
		p.more(ctx, 100)
		move(ctx, t, admin, topic, partitions, assignment(round))
		awaitGone(ctx, t, brokers[(round+2)%3], topic, partitions)
	}
	p.more(ctx, 100)
	p.finish(ctx, seeds)
	dirs := []string{brokers[last%3].DataDir(), brokers[(last+1)%3].DataDir()}
	t.Logf("%d bytes are identical on both replicas", cluster.SameBytes(ctx, t, dirs, topic, partitions))

	var to kadm.Offsets
	for n := range partitions {
		to.Add(kadm.Offset{Topic: topic, Partition: int32(n), At: 7})
	}
	deleteRecords(ctx, t, admin, to)
	order := assignment(last)
	slices.Reverse(order)
	lead(ctx, t, admin, topic, partitions, order)
	var starts kadm.ListedOffsets
	cluster.Eventually(ctx, t, "the log start offsets from the new leaders", func(ctx context.Context) (err error) {
		starts, err = admin.ListStartOffsets(ctx, topic)
		return errors.Join(err, starts.Error())
	})
	starts.Each(func(o kadm.ListedOffset) {
		if o.Offset != 7 {
			t.Errorf("partition %d starts at offset %d on the new leader, want 7", o.Partition, o.Offset)
		}
	})
}

// TestReassignmentToAFailedReplica removes all replicas but one, whose machine has failed although the controller has not noticed yet. That replica
// returns without its log. No record may be lost, and the reassignment must complete. While the machine is down, a move off it cannot be canceled.
func TestReassignmentToAFailedReplica(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	d := cluster.StartReference(ctx, t)
	admin, active := d.Admin(), d.ActiveController(ctx)
	failed := d.Brokers[(slices.Index(d.Brokers, active)+1)%len(d.Brokers)]
	createReplicated(ctx, t, admin, "t", 1)
	for _, topic := range []string{"a", "b"} {
		cluster.CreateTopic(ctx, t, admin, 1, 1, nil, topic)
		move(ctx, t, admin, topic, 1, []int32{failed.ID})
	}
	cluster.Produce(ctx, t, d.NewClient(), &kgo.Record{Topic: "t", Value: []byte("acknowledged")})

	broker := d.NewClient(kgo.SeedBrokers(active.Client)).SeedBrokers()[0]
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.Topics = []kmsg.AlterPartitionAssignmentsRequestTopic{
		{Topic: "t", Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: []int32{failed.ID}}}},
	}
	_, err := kmsg.NewPtrListPartitionReassignmentsRequest().RequestWith(ctx, broker) // Connect first, so that the reassignment precedes the fencing.
	d.NoError(err)
	failed.Pause()
	time.Sleep(200 * time.Millisecond) // A heartbeat that was already sent must precede the reassignment.
	d.Eventually("the reassignment to be accepted", func(ctx context.Context) error {
		resp, err := req.RequestWith(ctx, broker)
		if err != nil {
			return err
		}
		if resp.ErrorCode != 0 {
			return kerr.ErrorForCode(resp.ErrorCode)
		}
		return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
	})
	failed.Kill()
	reassign(ctx, t, admin, "a", 1, []int32{active.ID})
	reassign(ctx, t, admin, "b", 1, []int32{active.ID})
	d.Eventually("the cancellation to be rejected", func(ctx context.Context) error {
		out, _ := d.Shell.Run(ctx, "kvorum partitions cancel --topics a,b")
		if !strings.Contains(out, "start the brokers of the original replicas") || !strings.Contains(out, "may have been canceled") {
			return fmt.Errorf("unexpected output %q", out)
		}
		return nil
	})
	d.NoError(os.RemoveAll(filepath.Join(failed.DataDir(), "t-0")))
	failed.Start(t)

	cluster.AwaitPartitions(ctx, t, admin, "t", "one replica", func(p kadm.PartitionDetail) bool { return len(p.Replicas) == 1 && p.Leader == failed.ID })
	if got := cluster.Consume(ctx, t, d.NewClient(kgo.ConsumeTopics("t")), 1); string(got[0].Value) != "acknowledged" {
		t.Errorf("consumed %q", got[0].Value)
	}
}
