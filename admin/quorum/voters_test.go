package quorum

import (
	"context"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/internal/conn"
	"kvorum/internal/kafka"
)

// TestAddressesOf checks that IPv6 hosts get brackets. Without them, the port would be parsed as part of the address.
func TestAddressesOf(t *testing.T) {
	nodes := []kmsg.DescribeClusterResponseBroker{{NodeID: 1, Host: "c1", Port: 9093}, {NodeID: 2, Host: "fd00::2", Port: 9093}}
	got := conn.AddressesOf(&kmsg.DescribeClusterResponse{Brokers: nodes})
	if got[1] != "c1:9093" || got[2] != "[fd00::2]:9093" {
		t.Errorf("got addresses %q", got)
	}
}

// TestPlanVoterChangeWithClockSkew checks that lagging voters are detected, and that the quorum can be changed, if the active controller's clock is off
// by an hour.
func TestPlanVoterChangeWithClockSkew(t *testing.T) {
	now := time.UnixMilli(1_700_000_000_000)
	for _, skew := range []time.Duration{-time.Hour, 0, time.Hour} {
		theirs := now.Add(skew).UnixMilli()
		state := func(id int32, ago int64) (s kmsg.DescribeQuorumResponseTopicPartitionReplicaState) {
			s.ReplicaID, s.LastFetchTimestamp, s.LastCaughtUpTimestamp = id, theirs-ago, theirs-ago
			return s
		}
		never := kmsg.NewDescribeQuorumResponseTopicPartitionReplicaState()
		never.ReplicaID = 4
		partition := kmsg.NewDescribeQuorumResponseTopicPartition()
		partition.LeaderID = 1
		partition.CurrentVoters = append(partition.CurrentVoters, state(1, 0), state(2, 500), state(3, 60_000), never)
		var s Status
		FillStatus(&s, &partition, nil, now)
		if behind := LaggingVoters(&s, now); !slices.Equal(behind, []string{"3", "4"}) || s.Voters[3].CaughtUpMs != -1 {
			t.Errorf("clock skew %s: got lagging controllers %v, and voter 4 caught up at %d",
				skew, behind, s.Voters[3].CaughtUpMs)
		}
		if plan, err := s.change(false, 4, now); err != nil || plan.Current != 2 {
			t.Errorf("clock skew %s: removing voter 4: got %+v, %v", skew, plan, err)
		}
	}
}

// TestPlanVoterChange checks the plans for adding and removing a controller, and the changes that are rejected before any request is sent.
func TestPlanVoterChange(t *testing.T) {
	now := time.UnixMilli(1_700_000_000_000)
	replica := func(id kafka.NodeID, caughtUp time.Time) Replica {
		return Replica{ID: id, DirectoryID: kafka.DirectoryID{15: byte(id)}, CaughtUpMs: caughtUp.UnixMilli(), LastFetchMs: caughtUp.UnixMilli()}
	}
	long := now.Add(-time.Hour)
	three := []Replica{replica(1, now), replica(2, now), replica(3, now)}
	replaced := Replica{ID: 4, DirectoryID: kafka.DirectoryID{15: 99}, LastFetchMs: -1} // stale entry from before a disk replacement
	lost := []Replica{replica(1, now), replica(2, now), replica(3, long)}
	for _, test := range []struct {
		name    string
		voters  []Replica
		add     bool
		id      kafka.NodeID
		after   []kafka.NodeID
		wantErr string
	}{
		{"add a fourth", three, true, 4, []kafka.NodeID{1, 2, 3, 4}, ""},
		{"add a fourth while one is lost", lost, true, 4, []kafka.NodeID{1, 2, 3, 4}, ""},
		{"add a voter", three, true, 3, nil, "is already a voter"},
		{"add a voter whose disk is lost", lost, true, 3, nil, "replace the controller"},
		{"add an observer whose disk is lost", three, true, 6, nil, "start it first"},
		{"add a controller that is not running", three, true, 5, nil, "start it first"},
		{"remove a standby controller", three, false, 2, []kafka.NodeID{1, 3}, ""},
		{"remove the active controller", three, false, 1, []kafka.NodeID{2, 3}, ""},
		{"remove a lost controller", lost, false, 3, []kafka.NodeID{1, 2}, ""},
		{"remove one while another is lost", lost, false, 2, nil, "only 1 of 2"},
		{"remove an unknown controller", three, false, 9, nil, "no controller 9"},
		{"remove the only voter", three[:1], false, 1, nil, "the only voter"},
	} {
		s := &Status{ClusterID: "c", Leader: 1, Voters: test.voters, Observers: []Replica{replaced, replica(4, now), replaced, replica(6, long)}}
		plan, err := s.change(test.add, test.id, now)
		switch {
		case test.wantErr == "" && (err != nil || !slices.Equal(plan.Voters, test.after) || plan.DirectoryID != (kafka.DirectoryID{15: byte(test.id)})):
			t.Errorf("%s: %+v, %v", test.name, plan, err)
		case test.wantErr != "" && (err == nil || !strings.Contains(err.Error(), test.wantErr)):
			t.Errorf("%s: got %v, want an error with %q", test.name, err, test.wantErr)
		}
	}
}

// TestPlanSeveralVoterChanges checks that each change in a plan takes the earlier changes into account.
func TestPlanSeveralVoterChanges(t *testing.T) {
	now := time.UnixMilli(1_700_000_000_000)
	replica := func(id kafka.NodeID) Replica {
		return Replica{ID: id, CaughtUpMs: now.UnixMilli(), LastFetchMs: now.UnixMilli()}
	}
	s := &Status{Leader: 1, Voters: []Replica{replica(1)}, Observers: []Replica{replica(2), replica(3)}}
	for i, want := range [][]kafka.NodeID{{1, 2}, {1, 2, 3}, {1, 3}, {3}} {
		plan, err := s.change(i < 2, []kafka.NodeID{2, 3, 2, 1}[i], now)
		if err != nil || !slices.Equal(plan.Voters, want) {
			t.Fatalf("change %d: got %+v, %v, want %v", i, plan, err, want)
		}
		s.applyChange(plan)
	}
	if _, err := s.change(false, 3, now); err == nil {
		t.Error("got no error for removing the last voter")
	}
}

// TestPlanUnregistration checks that a stopped controller is unregistered when it is removed or afterwards. A running controller is not, because it
// would register again.
func TestPlanUnregistration(t *testing.T) {
	now := time.UnixMilli(1_700_000_000_000)
	replica := func(id kafka.NodeID, seen time.Time) Replica {
		return Replica{ID: id, CaughtUpMs: seen.UnixMilli(), LastFetchMs: seen.UnixMilli()}
	}
	long := now.Add(-time.Hour)
	s := &Status{
		Leader: 1, Voters: []Replica{replica(1, now), replica(2, now), replica(3, long), replica(4, now)},
		Observers: []Replica{replica(5, long), replica(6, now)}, Registered: []kafka.NodeID{1, 2, 3, 5, 6, 7},
	}
	for id, want := range map[kafka.NodeID]struct {
		unregisters, nonVoter bool
		wantErr               string
	}{
		2: {},
		3: {unregisters: true},
		5: {unregisters: true, nonVoter: true},
		6: {wantErr: "is still running"},
		7: {unregisters: true, nonVoter: true},
		8: {wantErr: "no controller 8"},
	} {
		plan, err := s.change(false, id, now)
		switch {
		case want.wantErr != "" && (err == nil || !strings.Contains(err.Error(), want.wantErr)):
			t.Errorf("controller %d: got %v, want an error with %q", id, err, want.wantErr)
		case want.wantErr == "" && (err != nil || plan.Unregisters != want.unregisters || plan.nonVoter != want.nonVoter):
			t.Errorf("controller %d: %+v, %v", id, plan, err)
		}
	}
	if left := s.Left(now); !slices.Equal(left, []kafka.NodeID{5, 7}) {
		t.Errorf("Left() = %v, want [5 7]", left)
	}
}

func TestRemovalDoesNotCountAVoterThatJustStopped(t *testing.T) {
	now := time.Now()
	s := Status{Leader: 1, Voters: []Replica{{ID: 1}, {ID: 2, CaughtUpMs: now.UnixMilli()}, {ID: 3, CaughtUpMs: now.UnixMilli() - 3000}}}
	if _, err := s.change(false, 2, now); err == nil || !strings.Contains(err.Error(), "only 1 of 2") {
		t.Errorf("removal of a running voter: %v", err)
	}
	if _, err := s.change(false, 3, now); err != nil {
		t.Errorf("removal of the stopped voter: %v", err)
	}
}

func TestUnconfirmedChangeIsReportedAsPending(t *testing.T) {
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	err = ChangeVoters(ctx, conn.Access{Brokers: []string{silent.Addr().String()}, Timeout: time.Second}, &VoterChange{NodeID: 2}, false)
	if err == nil || !strings.Contains(err.Error(), "may still take effect") {
		t.Errorf("got %v", err)
	}
}
