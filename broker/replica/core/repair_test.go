package core

import (
	"testing"

	"kvorum/internal/kafka"
)

func TestRepairMethodSelection(t *testing.T) {
	follower := Ailment{Self: 1, Leader: 2, HighWatermark: 100}
	corrupt := func(at kafka.Offset) Ailment { a := follower; a.Damaged, a.From = true, at; return a }
	closed := func(a Ailment) Ailment { a.Closed = true; return a }
	led := func(leader kafka.BrokerID, a Ailment) Ailment { a.Leader = leader; return a }
	unconfirmed := func(a Ailment) Ailment { a.Unconfirmed = true; return a }
	begun := follower
	begun.Begun = true
	for name, c := range map[string]struct {
		a    Ailment
		want Remedy
	}{
		"intact log":                              {follower, NoRemedy},
		"corrupt committed batch":                 {corrupt(99), Beside},
		"corrupt uncommitted batch":               {corrupt(100), NoRemedy},
		"log cannot be opened":                    {closed(corrupt(0)), Instead},
		"copy started before a restart":           {begun, Beside},
		"leader":                                  {led(1, corrupt(5)), NoRemedy},
		"leader without a log":                    {led(1, closed(corrupt(0))), NoRemedy},
		"no leader":                               {led(kafka.NoLeader, corrupt(5)), NoRemedy},
		"unconfirmed image":                       {unconfirmed(corrupt(5)), NoRemedy},
		"unconfirmed image, log cannot be opened": {unconfirmed(closed(corrupt(0))), NoRemedy},
		"unconfirmed image, existing copy":        {unconfirmed(begun), NoRemedy},
		"leader with an existing copy":            {led(1, begun), NoRemedy},
	} {
		if got := c.a.Remedy(); got != c.want {
			t.Errorf("%s: remedy %d, want %d", name, got, c.want)
		}
	}
}

// TestLeaderEndCountsOnlyAfterReplicaFetch checks that a log end offset is ignored if it was reported before the leader knew of the copy. It may be
// below what the leader has committed since.
func TestLeaderEndCountsOnlyAfterReplicaFetch(t *testing.T) {
	var m Mending
	m.LeaderEnd(10)
	if m.Asks() || m.Whole(10) {
		t.Fatal("copy is complete before the leader knows of it")
	}
	m.Fetched()
	if !m.Asks() || m.Whole(10) {
		t.Fatal("copy is complete based on a log end offset that was reported too early")
	}
	m.LeaderEnd(12)
	if m.Asks() || m.Whole(11) || !m.Whole(12) {
		t.Fatal("copy must be complete exactly at offset 12")
	}
}
