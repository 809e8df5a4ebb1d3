package quorumrecovery

import (
	"slices"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/record"
)

// stoppedExcept returns brokers 1 to 6 as stopped and ahead of the copy, apart from one that runs and one that is lost.
func stoppedExcept(running, lost kafka.BrokerID) Brokers {
	b := Brokers{Ahead: map[kafka.BrokerID]bool{}, Stopped: map[kafka.BrokerID]bool{}, ELR: true}
	b.Gone, b.GivenUp = map[kafka.BrokerID]bool{lost: true}, map[kafka.BrokerID]bool{lost: true}
	for id := kafka.BrokerID(1); id <= 6; id++ {
		b.Ahead[id], b.Stopped[id] = id != lost, id != lost && id != running
	}
	return b
}

func TestRelocate(t *testing.T) {
	type ids = []kafka.BrokerID
	for _, c := range []struct {
		name                 string
		old, holders, absent ids
		running, lost        kafka.BrokerID
		replicas             ids
		leader               kafka.BrokerID
		outcome              Outcome
	}{
		{name: "only replica moved", old: ids{1}, holders: ids{3}, absent: ids{1}, replicas: ids{3}, leader: 3, outcome: Kept},
		{name: "all replicas moved", old: ids{1, 2}, holders: ids{3, 4}, absent: ids{1, 2}, replicas: ids{3, 4}, leader: -1, outcome: Deferred},
		{name: "one replica moved", old: ids{1, 2}, holders: ids{2, 3}, absent: ids{1}, replicas: ids{2, 3}, leader: -1, outcome: Deferred},
		{name: "old replica may have a log", old: ids{1}, holders: ids{3}, replicas: ids{1, 3}, leader: -1, outcome: Deferred},
		{name: "stopped replica has no log", old: ids{1, 2}, holders: ids{2}, absent: ids{1}, replicas: ids{2, 1}, leader: -1, outcome: Deferred},
		{name: "running replica has no log", old: ids{1, 2}, holders: ids{2}, absent: ids{1}, running: 1, replicas: ids{2}, leader: 2, outcome: Kept},
		{name: "moved to a lost broker", old: ids{1, 2}, holders: ids{3}, absent: ids{1, 2}, lost: 3, replicas: ids{3, 1}, leader: -1, outcome: Offline},
		{name: "log may be a leftover", old: ids{1}, holders: ids{3}, lost: 1, replicas: ids{1, 3}, leader: -1, outcome: Offline},
		{name: "no log", old: ids{1}, absent: ids{1}, replicas: ids{1}, leader: 1, outcome: Kept},
	} {
		t.Run(c.name, func(t *testing.T) {
			b := stoppedExcept(c.running, c.lost)
			old := &record.PartitionRecord{Replicas: c.old, ISR: c.old, Leader: c.old[0], Directories: make([]kafka.DirectoryID, len(c.old))}
			got, outcome, _ := b.Partition(b.Relocate(old, Whereabouts{c.holders, c.absent}), 1, nil)
			if !slices.Equal(got.Replicas, c.replicas) || len(got.Directories) != len(c.replicas) || got.Leader != c.leader || outcome != c.outcome {
				t.Errorf("got %+v with outcome %d, want replicas %v, leader %d and outcome %d", got, outcome, c.replicas, c.leader, c.outcome)
			}
		})
	}
}

func TestAddedPartitionKeepsTheReplicationFactor(t *testing.T) {
	sibling := &record.PartitionRecord{Replicas: []kafka.BrokerID{1, 2, 3}}
	b := stoppedExcept(0, 1)
	got := b.Added(sibling, 1, []kafka.BrokerID{4, 5})
	if !slices.Equal(got.Replicas, []kafka.BrokerID{5, 4, 1}) || !slices.Equal(got.ISR, []kafka.BrokerID{4, 5}) {
		t.Errorf("got replicas %v and ISR %v, want [5 4 1] and [4 5]", got.Replicas, got.ISR)
	}
	if got, _, _ := b.Partition(got, 2, nil); got.LeaderEpoch < Jump || got.PartitionEpoch < Jump {
		t.Errorf("the epochs of %+v may have been used already", got)
	}
}
