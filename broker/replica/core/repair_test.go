package core

import (
	"testing"

	"kvorum/broker/deletion"
	"kvorum/internal/kafka"
)

func TestRepairMethodSelection(t *testing.T) {
	follower := RepairState{Self: 1, Leader: 2, HighWatermark: 100}
	corrupt := func(at kafka.Offset) RepairState { a := follower; a.Corrupt, a.From = true, at; return a }
	closed := func(a RepairState) RepairState { a.Closed = true; return a }
	led := func(leader kafka.BrokerID, a RepairState) RepairState { a.Leader = leader; return a }
	unconfirmed := func(a RepairState) RepairState { a.Unconfirmed = true; return a }
	begun := follower
	begun.CopyExists = true
	for name, c := range map[string]struct {
		a    RepairState
		want RepairMethod
	}{
		"intact log":                              {follower, NoRepair},
		"corrupt committed batch":                 {corrupt(99), CopyAsConsumer},
		"corrupt uncommitted batch":               {corrupt(100), NoRepair},
		"log cannot be opened":                    {closed(corrupt(0)), CopyAsReplica},
		"copy started before a restart":           {begun, CopyAsConsumer},
		"leader":                                  {led(1, corrupt(5)), NoRepair},
		"leader without a log":                    {led(1, closed(corrupt(0))), NoRepair},
		"no leader":                               {led(kafka.NoLeader, corrupt(5)), NoRepair},
		"unconfirmed image":                       {unconfirmed(corrupt(5)), NoRepair},
		"unconfirmed image, log cannot be opened": {unconfirmed(closed(corrupt(0))), NoRepair},
		"unconfirmed image, existing copy":        {unconfirmed(begun), NoRepair},
		"leader with an existing copy":            {led(1, begun), NoRepair},
	} {
		if got := c.a.Method(); got != c.want {
			t.Errorf("%s: remedy %d, want %d", name, got, c.want)
		}
	}
}

// TestLeaderEndCountsOnlyAfterReplicaFetch checks that a log end offset is ignored if it was reported before the leader knew of the copy. It may be
// below what the leader has committed since.
func TestLeaderEndCountsOnlyAfterReplicaFetch(t *testing.T) {
	var m RepairProgress
	m.LeaderEnd(10)
	if m.NeedsLeaderEnd() || m.Complete(10) {
		t.Fatal("copy is complete before the leader knows of it")
	}
	m.Fetched()
	if !m.NeedsLeaderEnd() || m.Complete(10) {
		t.Fatal("copy is complete based on a log end offset that was reported too early")
	}
	m.LeaderEnd(12)
	if m.NeedsLeaderEnd() || m.Complete(11) || !m.Complete(12) {
		t.Fatal("copy must be complete exactly at offset 12")
	}
}

func TestResignedReplicaAwaitsThePrefixHolder(t *testing.T) {
	for name, c := range map[string]struct {
		resignedAt kafka.Offset
		state      deletion.State
		isr        []kafka.BrokerID
		want       bool
	}{
		"still lacks the prefix":       {50, deletion.State{Start: 50}, []kafka.BrokerID{1, 2, 3}, true},
		"has not resigned":             {0, deletion.State{Start: 50}, []kafka.BrokerID{1, 2, 3}, false},
		"has fetched the prefix":       {50, deletion.State{Start: 10}, []kafka.BrokerID{1, 2, 3}, false},
		"has a proof by now":           {50, deletion.LegacyNote(50, 0).State, []kafka.BrokerID{1, 2, 3}, false},
		"is the only possible standby": {50, deletion.State{Start: 50}, []kafka.BrokerID{1, 2}, false},
	} {
		if got := AwaitsPrefixHolder(1, c.resignedAt, c.state, c.isr); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
