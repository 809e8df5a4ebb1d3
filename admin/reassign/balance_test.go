package reassign

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"kvorum/internal/balance"
)

// modelOf returns the live brokers 1 to n and one healthy partition of topic t for each replica list.
func modelOf(n int32, lists ...[]int32) (model balance.Cluster) {
	for id := range n {
		model.Brokers = append(model.Brokers, balance.Broker{ID: id + 1})
	}
	for i, replicas := range lists {
		model.Partitions = append(model.Partitions, balance.Partition{
			Topic: "t", Index: int32(i), Replicas: replicas, ISR: replicas, Leader: replicas[0], Bytes: 10, ProduceRate: balance.Unknown,
		})
	}
	return model
}

// TestBalance balances random assignments. Each partition must keep its replication factor and distinct replicas, all replicas must be on the target
// brokers, and the replica counts must differ by at most one.
func TestBalance(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		ids := []int32{1, 2, 3, 4, 5, 6, 7, 8}
		old, onto := rapid.IntRange(1, 8).Draw(t, "old brokers"), rapid.Permutation(ids).Draw(t, "order")[:rapid.IntRange(1, 8).Draw(t, "brokers")]
		factor := rapid.IntRange(1, min(old, len(onto))).Draw(t, "replicas")
		lists := make([][]int32, rapid.IntRange(1, 40).Draw(t, "partitions"))
		for i := range lists {
			lists[i] = rapid.Permutation(ids[:old]).Draw(t, "placement")[:factor]
		}
		plan, err := Balance{Onto: onto}.plan(modelOf(8, lists...))
		if err != nil || len(plan.Wanted["t"]) != len(lists) {
			t.Fatalf("got %+v and error %v", plan, err)
		}
		counts := make([]int, len(onto))
		for p, replicas := range plan.Wanted["t"] {
			if len(replicas) != factor || len(slices.Compact(slices.Sorted(slices.Values(replicas)))) != factor {
				t.Fatalf("partition %d has replicas %v, want %d distinct ones", p, replicas, factor)
			}
			for _, r := range replicas {
				if !slices.Contains(onto, r) {
					t.Fatalf("partition %d is on broker %d, want one of %v", p, r, onto)
				}
				counts[slices.Index(onto, r)]++
			}
		}
		if slices.Max(counts)-slices.Min(counts) > 1 {
			t.Fatalf("brokers %v have %v replicas", onto, counts)
		}
	})
}

// TestBalanceOptions starts with four partitions of 10 bytes on the first of two brokers.
func TestBalanceOptions(t *testing.T) {
	disks := func(broker int, used ...int64) func(*balance.Cluster) {
		return func(c *balance.Cluster) {
			for _, n := range used {
				c.Brokers[broker-1].Dirs = append(c.Brokers[broker-1].Dirs, balance.Dir{Capacity: 100, Used: n})
			}
		}
	}
	for _, c := range []struct {
		name    string
		options Balance
		change  func(*balance.Cluster)
		want    string // the replica counts and the warnings, or the error
	}{
		{"by count", Balance{}, nil, "[2 2] []"},
		{"by bytes", Balance{Bytes: true}, func(c *balance.Cluster) { c.Partitions[0].Bytes = 30 }, "[3 1]"},
		{"by bytes without a size", Balance{Bytes: true}, func(c *balance.Cluster) { c.Partitions[0].Bytes = balance.Unknown }, "size of t-0 is unknown"},
		{"nearly full disk", Balance{}, disks(2, 80), "[2 2] [the plan would fill the disk of broker 2 to 100%"},
		{"disk with enough space", Balance{}, disks(2, 70), "[2 2] []"},
		{"all goals respect disk space", Balance{AllGoals: true}, disks(2, 80), "[4 0] [broker 1 has a replica count of 4"},
		{"all goals relieve a disk", Balance{AllGoals: true}, disks(1, 99), "[1 3]"},
		{"drain onto a full disk", Balance{Without: []int32{1}}, disks(2, 96), "[0 4] [the plan would fill the disk of broker 2 to 136%"},
		{"more replicas on a full disk", Balance{Replicas: 2}, disks(2, 96), "[4 4] [the plan would fill the disk of broker 2"},
		{"all goals reject a drain onto a full disk", Balance{Without: []int32{1}, AllGoals: true}, disks(2, 80), "no suitable broker has enough disk space"},
		{"drain onto several disks", Balance{Without: []int32{1}}, disks(2, 70, 70, 70), "[0 4] []"},
		{"drain of the last broker", Balance{Without: []int32{1, 2}}, nil, "start another broker first"},
		{"drain with an offline partition", Balance{Without: []int32{1}}, func(c *balance.Cluster) { c.Partitions[2].Leader = -1 },
			"[0 4] [offline partitions (1, such as t-2) cannot complete their reassignment"},
		{"offline partition", Balance{}, func(c *balance.Cluster) { c.Partitions[2].Leader = -1 }, "[2 2] [offline partitions are not balanced (1, such as t-2)]"},
		{"more replicas for an offline partition", Balance{Replicas: 2}, func(c *balance.Cluster) { c.Partitions[2].Leader = -1 },
			"[4 4] [offline partitions (1, such as t-2) cannot complete their reassignment"},
		{"unknown target", Balance{Onto: []int32{1, 9}}, nil, "cannot place replicas on broker 9"},
	} {
		model := modelOf(2, []int32{1}, []int32{1}, []int32{1}, []int32{1})
		if c.change != nil {
			c.change(&model)
		}
		plan, err := c.options.plan(model)
		got := fmt.Sprint("error: ", err)
		if err == nil {
			got = fmt.Sprint([]int{plan.After[0].Replicas, plan.After[1].Replicas}, plan.Warnings)
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestAddLogDirs(t *testing.T) {
	holds := func(size int64, future bool) []kmsg.DescribeLogDirsResponseDirTopic {
		return []kmsg.DescribeLogDirsResponseDirTopic{{Topic: "t", Partitions: []kmsg.DescribeLogDirsResponseDirTopicPartition{{Size: size, IsFuture: future}}}}
	}
	model := modelOf(2, []int32{2, 1})
	model.Partitions[0].Dirs = []int{balance.Unknown, balance.Unknown}
	addLogDirs(model, [][]kmsg.DescribeLogDirsResponseDir{{
		{Dir: "/offline", ErrorCode: 56},
		{Dir: "/old", TotalBytes: -1, UsableBytes: -1, Topics: holds(99, true)},
		{Dir: "/data", TotalBytes: 100, UsableBytes: 30, Topics: holds(20, false)},
	}, nil}, func(int) bool { return true })
	if model.Brokers[0].Cordoned {
		t.Error("a kvorum broker with one offline directory receives no replicas")
	}
	p, want := model.Partitions[0], []balance.Dir{{Path: "/old"}, {Path: "/data", Capacity: 100, Used: 70}}
	if p.Bytes != 20 || !slices.Equal(p.Dirs, []int{balance.Unknown, 1}) || !slices.Equal(model.Brokers[0].Dirs, want) || model.Brokers[1].Dirs != nil {
		t.Errorf("got %+v", model)
	}
}
