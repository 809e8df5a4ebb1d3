package reassign

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"kvorum/admin/internal/topicpart"
)

// TestRestoreLeadership starts with 60 partitions on three brokers, of which broker 3 leads none, as after maintenance. Broker 3 must take a third of them,
// equally from the other two, and each partition must keep its replicas.
func TestRestoreLeadership(t *testing.T) {
	var all []*assignment
	for i := range 60 {
		all = append(all, &assignment{topic: "orders", partition: int32(i), replicas: []int32{int32(1 + i%2), int32(2 - i%2), 3}})
	}
	restoreLeadership(all, 3, []int32{1, 2, 3})
	first := map[int32]int{}
	for _, p := range all {
		first[p.replicas[0]]++
		if len(topicpart.Without([]int32{1, 2, 3}, p.replicas)) > 0 || len(p.replicas) != 3 {
			t.Errorf("%s-%d has replicas %v", p.topic, p.partition, p.replicas)
		}
	}
	if got := fmt.Sprint(first); got != "map[1:20 2:20 3:20]" {
		t.Errorf("got preferred leader counts %s, want 20 each", got)
	}
	restoreLeadership(all, 3, []int32{1, 2, 3})
	if moves := reordered(all, details(all)); len(moves) > 0 {
		t.Errorf("a second run reordered %v", moves)
	}
}

func TestRollingMaintenanceKeepsEachTopicBalanced(t *testing.T) {
	brokers := []int32{1, 2, 3}
	topics, sizes := []string{"__consumer_offsets", "orders", "payments"}, []int{50, 6, 12}
	var all []*assignment
	for n, topic := range topics {
		for i := range sizes[n] {
			all = append(all, &assignment{topic: topic, partition: int32(i), replicas: []int32{brokers[i%3], brokers[(i+1)%3], brokers[(i+2)%3]}})
		}
	}
	for round := range 3 * len(brokers) {
		putLast(all, brokers[round%3], details(all))
		restoreLeadership(all, brokers[round%3], brokers)
		for topic, detail := range details(all) {
			leads := make([]int, len(brokers))
			for _, p := range detail.Partitions {
				leads[p.Replicas[0]-1]++
			}
			if slices.Max(leads)-slices.Min(leads) > 1 {
				t.Errorf("after %d restarts, the brokers lead %v partitions of %s", round+1, leads, topic)
			}
		}
	}
}

// TestRestoreLeadershipSkipsDeadBrokers checks that nothing is taken from a dead broker, whose partitions already have other leaders, or from partitions
// without a replica on the broker.
func TestRestoreLeadershipSkipsDeadBrokers(t *testing.T) {
	all := []*assignment{
		{topic: "a", partition: 0, replicas: []int32{2, 3}},
		{topic: "a", partition: 1, replicas: []int32{2, 3}},
		{topic: "a", partition: 2, replicas: []int32{1, 2}},
		{topic: "a", partition: 3, replicas: []int32{1, 2}},
	}
	before := details(all)
	restoreLeadership(all, 3, []int32{1, 3})
	if moves := reordered(all, before); len(moves) > 0 {
		t.Errorf("got changes %v, want none", moves)
	}
}

func details(all []*assignment) kadm.TopicDetails {
	found := kadm.TopicDetails{}
	for _, p := range all {
		if _, ok := found[p.topic]; !ok {
			found[p.topic] = kadm.TopicDetail{Topic: p.topic, Partitions: kadm.PartitionDetails{}}
		}
		found[p.topic].Partitions[p.partition] = kadm.PartitionDetail{Topic: p.topic, Partition: p.partition, Replicas: append([]int32(nil), p.replicas...)}
	}
	return found
}
