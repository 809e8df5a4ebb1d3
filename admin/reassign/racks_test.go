package reassign

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"kvorum/admin/internal/topicpart"
	"kvorum/internal/balance"
	"kvorum/internal/balance/balancetest"
)

// drawRackedModel generates up to eight brokers in racks of any size, and partitions that ignore the racks.
func drawRackedModel(t *rapid.T) (model balance.Cluster, ids []int32, rackOf func(int32) string) {
	ids = []int32{1, 2, 3, 4, 5, 6, 7, 8}[:rapid.IntRange(3, 8).Draw(t, "brokers")]
	lists, factor := make([][]int32, rapid.IntRange(1, 12).Draw(t, "partitions")), rapid.IntRange(1, len(ids)-1).Draw(t, "replication factor")
	for i := range lists {
		lists[i] = rapid.Permutation(ids).Draw(t, "replicas")[:factor]
	}
	model = modelOf(int32(len(ids)), lists...)
	racks := rapid.SliceOfN(rapid.SampledFrom([]string{"a", "b", ""}), len(ids), len(ids)).Draw(t, "racks")
	for i, rack := range racks {
		model.Brokers[i].Rack = rack
	}
	return model, ids, func(id int32) string { return racks[id-1] }
}

// TestBalanceSpreadsOverRacks covers the plans of `partitions balance`, `kubernetes drain` and `apply`. Each must end with the best possible spread.
func TestBalanceSpreadsOverRacks(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		model, ids, rackOf := drawRackedModel(t)
		o := Balance{
			Without: ids[:rapid.IntRange(0, 1).Draw(t, "drained")], Replicas: rapid.IntRange(0, len(ids)-1).Draw(t, "new replication factor"),
			Bytes: rapid.Bool().Draw(t, "bytes"), AllGoals: rapid.Bool().Draw(t, "all goals"),
		}
		if len(o.Without) > 0 && rapid.Bool().Draw(t, "the drained broker is down") {
			model.Brokers[0].State = balance.Down
			for i, p := range model.Partitions {
				if model.Partitions[i].ISR = topicpart.Without(p.ISR, o.Without); len(p.Replicas) > 1 {
					model.Partitions[i].Leader = model.Partitions[i].ISR[0]
				}
			}
			model.Partitions = append(model.Partitions, balance.Partition{Topic: "u", Replicas: o.Without, Leader: -1})
			model.Partitions = slices.DeleteFunc(model.Partitions, func(p balance.Partition) bool { return p.Leader == 1 })
		}
		plan, err := o.plan(model)
		if err != nil {
			t.Fatal(err)
		}
		for index, replicas := range plan.Wanted["t"] {
			least := balancetest.LeastLargestShare(nil, topicpart.Without(ids, o.Without), len(replicas), rackOf)
			if got := balancetest.LargestShare(replicas, rackOf); got != least {
				t.Fatalf("partition %d has %d of the replicas %v in one rack, although %d are possible", index, got, replicas, least)
			}
		}
	})
}

// TestDrainKeepsTheSpread covers the client's decommission while another broker may be down. The drain may fail only because it waits for that broker.
func TestDrainKeepsTheSpread(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		model, ids, rackOf := drawRackedModel(t)
		down := rapid.Bool().Draw(t, "broker 2 is down")
		if down {
			model.Brokers[1].State = balance.Down
			model.Partitions = slices.DeleteFunc(model.Partitions, func(p balance.Partition) bool { return p.Leader == 2 })
		}
		wanted, err := planDrain(model, 1)
		if err != nil && !down {
			t.Fatal(err)
		}
		for _, p := range model.Partitions {
			least := balancetest.LeastLargestShare(topicpart.Without(p.Replicas, ids[:1]), topicpart.Without(ids[1:], p.Replicas), 1, rackOf)
			if got := balancetest.LargestShare(wanted["t"][p.Index], rackOf); got > max(least, balancetest.LargestShare(p.Replicas, rackOf)) {
				t.Fatalf("replicas %v become %v, although %d in one rack are possible", p.Replicas, wanted["t"][p.Index], least)
			}
		}
	})
}

// TestBalanceWaitsForAnUnavailableRack drains broker 4 of a partition that has two replicas in each rack. Only broker 6 can keep that spread.
func TestBalanceWaitsForAnUnavailableRack(t *testing.T) {
	healthy, offline := kmsg.DescribeLogDirsResponseDir{Dir: "/data"}, kmsg.DescribeLogDirsResponseDir{Dir: "/failed", ErrorCode: 56}
	for name, disable := range map[string]func(balance.Cluster){
		"down":     func(c balance.Cluster) { c.Brokers[5].State = balance.Down },
		"cordoned": func(c balance.Cluster) { c.Brokers[5].Cordoned = true },
		"Apache Kafka, and partly offline": func(c balance.Cluster) {
			addLogDirs(c, [][]kmsg.DescribeLogDirsResponseDir{5: {healthy, offline}}, func(int) bool { return false })
		},
	} {
		plan := func(o Balance) (*BalancePlan, error) {
			model := modelOf(6, []int32{1, 2, 4, 5})
			for i := range model.Brokers {
				model.Brokers[i].Rack = []string{"a", "b"}[i/3]
			}
			disable(model)
			return o.plan(model)
		}
		if got, err := plan(Balance{Without: []int32{4}}); err == nil || !strings.Contains(err.Error(), "decommission broker 6") {
			t.Errorf("broker 6 is %s: got %+v and error %v, want an error that names the broker", name, got, err)
		}
		for _, o := range []Balance{{Without: []int32{4, 6}}, {Onto: []int32{1, 2, 3, 5}}} {
			if got, err := plan(o); err != nil || !slices.Contains(got.Wanted["t"][0], 3) {
				t.Errorf("broker 6 is %s and %+v excludes it: got %+v and error %v, want a replica on broker 3", name, o, got, err)
			}
		}
	}
}
