package admin

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
)

// TestAddressesOf: an IPv6 address without its brackets would be taken for one without a port.
func TestAddressesOf(t *testing.T) {
	nodes := []kmsg.DescribeClusterResponseBroker{{NodeID: 1, Host: "c1", Port: 9093}, {NodeID: 2, Host: "fd00::2", Port: 9093}}
	got := addressesOf(&kmsg.DescribeClusterResponse{Brokers: nodes})
	if got[1] != "c1:9093" || got[2] != "[fd00::2]:9093" {
		t.Errorf("the nodes are at %q", got)
	}
}

// TestPlanVoterChangeByAnyClock: a controller whose clock is wrong by an hour still tells who follows it, and
// its quorum can be changed.
func TestPlanVoterChangeByAnyClock(t *testing.T) {
	now := time.UnixMilli(1_700_000_000_000)
	for _, wrong := range []time.Duration{-time.Hour, 0, time.Hour} {
		theirs := now.Add(wrong).UnixMilli()
		state := func(id int32, ago int64) (s kmsg.DescribeQuorumResponseTopicPartitionReplicaState) {
			s.ReplicaID, s.LastFetchTimestamp, s.LastCaughtUpTimestamp = id, theirs-ago, theirs-ago
			return s
		}
		never := kmsg.NewDescribeQuorumResponseTopicPartitionReplicaState()
		never.ReplicaID = 4
		told := kmsg.NewDescribeQuorumResponseTopicPartition()
		told.LeaderID = 1
		told.CurrentVoters = append(told.CurrentVoters, state(1, 0), state(2, 500), state(3, 60_000), never)
		var s QuorumStatus
		s.fill(&told, nil, now)
		if behind := s.behind(now); !slices.Equal(behind, []string{"3", "4"}) || s.Voters[3].CaughtUpMs != -1 {
			t.Errorf("by a clock that is wrong by %s controllers %v are behind, and 4 was caught up at %d",
				wrong, behind, s.Voters[3].CaughtUpMs)
		}
		if plan, err := s.change(false, 4, now); err != nil || plan.Current != 2 {
			t.Errorf("by a clock that is wrong by %s, to remove 4: %+v, %v", wrong, plan, err)
		}
	}
}

// TestPlanVoterChange: what adding and removing a controller comes to, and what is refused before
// the quorum is asked.
func TestPlanVoterChange(t *testing.T) {
	now := time.UnixMilli(1_700_000_000_000)
	replica := func(id kafka.NodeID, caughtUp time.Time) QuorumReplica {
		return QuorumReplica{ID: id, DirectoryID: kafka.DirectoryID{15: byte(id)}, CaughtUpMs: caughtUp.UnixMilli(), LastFetchMs: caughtUp.UnixMilli()}
	}
	long := now.Add(-time.Hour)
	three := []QuorumReplica{replica(1, now), replica(2, now), replica(3, now)}
	replaced := QuorumReplica{ID: 4, DirectoryID: kafka.DirectoryID{15: 99}, LastFetchMs: -1} // its disk was
	lost := []QuorumReplica{replica(1, now), replica(2, now), replica(3, long)}
	for _, test := range []struct {
		name   string
		voters []QuorumReplica
		add    bool
		id     kafka.NodeID
		after  []kafka.NodeID
		says   string
	}{
		{"a fourth", three, true, 4, []kafka.NodeID{1, 2, 3, 4}, ""},
		{"a fourth while one is lost", lost, true, 4, []kafka.NodeID{1, 2, 3, 4}, ""},
		{"one that votes", three, true, 3, nil, "part of the quorum already"},
		{"a voter whose disk is lost", lost, true, 3, nil, "replace the controller"},
		{"an observer whose disk is lost", three, true, 6, nil, "has to run first"},
		{"one that does not run", three, true, 5, nil, "has to run first"},
		{"to remove one", three, false, 2, []kafka.NodeID{1, 3}, ""},
		{"to remove the active one", three, false, 1, []kafka.NodeID{2, 3}, ""},
		{"to remove a lost one", lost, false, 3, []kafka.NodeID{1, 2}, ""},
		{"to remove one while another is lost", lost, false, 2, nil, "only 1 of 2"},
		{"to remove a stranger", three, false, 9, nil, "no controller 9"},
		{"to remove the only one", three[:1], false, 1, nil, "the only one"},
	} {
		s := &QuorumStatus{ClusterID: "c", Leader: 1, Voters: test.voters, Observers: []QuorumReplica{replaced, replica(4, now), replaced, replica(6, long)}}
		plan, err := s.change(test.add, test.id, now)
		switch {
		case test.says == "" && (err != nil || !slices.Equal(plan.Voters, test.after) || plan.DirectoryID != (kafka.DirectoryID{15: byte(test.id)})):
			t.Errorf("%s: %+v, %v", test.name, plan, err)
		case test.says != "" && (err == nil || !strings.Contains(err.Error(), test.says)):
			t.Errorf("%s: %v, want an error with %q", test.name, err, test.says)
		}
	}
}

// TestForeseenVoters: a plan of several changes counts on those before.
func TestForeseenVoters(t *testing.T) {
	now := time.UnixMilli(1_700_000_000_000)
	replica := func(id kafka.NodeID) QuorumReplica {
		return QuorumReplica{ID: id, CaughtUpMs: now.UnixMilli(), LastFetchMs: now.UnixMilli()}
	}
	s := &QuorumStatus{Leader: 1, Voters: []QuorumReplica{replica(1)}, Observers: []QuorumReplica{replica(2), replica(3)}}
	for i, want := range [][]kafka.NodeID{{1, 2}, {1, 2, 3}, {1, 3}, {3}} {
		plan, err := s.change(i < 2, []kafka.NodeID{2, 3, 2, 1}[i], now)
		if err != nil || !slices.Equal(plan.Voters, want) {
			t.Fatalf("change %d leads to %+v, %v, want %v", i, plan, err, want)
		}
		s.foresee(plan)
	}
	if _, err := s.change(false, 3, now); err == nil {
		t.Error("the last one may go")
	}
}

// TestPlanUnregistration: who does not run is unregistered with its vote, or after it. Who runs would
// register again.
func TestPlanUnregistration(t *testing.T) {
	now := time.UnixMilli(1_700_000_000_000)
	replica := func(id kafka.NodeID, seen time.Time) QuorumReplica {
		return QuorumReplica{ID: id, CaughtUpMs: seen.UnixMilli(), LastFetchMs: seen.UnixMilli()}
	}
	long := now.Add(-time.Hour)
	s := &QuorumStatus{
		Leader: 1, Voters: []QuorumReplica{replica(1, now), replica(2, now), replica(3, long), replica(4, now)},
		Observers: []QuorumReplica{replica(5, long), replica(6, now)}, Registered: []kafka.NodeID{1, 2, 3, 5, 6, 7},
	}
	for id, want := range map[kafka.NodeID]struct {
		unregisters, voteless bool
		says                  string
	}{
		2: {},
		3: {unregisters: true},
		5: {unregisters: true, voteless: true},
		6: {says: "still runs"},
		7: {unregisters: true, voteless: true},
		8: {says: "no controller 8"},
	} {
		plan, err := s.change(false, id, now)
		switch {
		case want.says != "" && (err == nil || !strings.Contains(err.Error(), want.says)):
			t.Errorf("controller %d: %v, want an error with %q", id, err, want.says)
		case want.says == "" && (err != nil || plan.Unregisters != want.unregisters || plan.voteless != want.voteless):
			t.Errorf("controller %d: %+v, %v", id, plan, err)
		}
	}
	if left := s.Left(now); !slices.Equal(left, []kafka.NodeID{5, 7}) {
		t.Errorf("controllers %v have left", left)
	}
}
