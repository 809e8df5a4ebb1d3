package migration_test

import (
	"strings"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/migration/driver"
	"kvorum/migration/progress"
)

// TestNextStepForEachState checks that every state has a next step, and that the step lists the nodes that the migration is waiting for.
func TestNextStepForEachState(t *testing.T) {
	brokers := progress.Progress{AwaitedControllers: []kafka.NodeID{3000, 3001}, AwaitedBrokers: []kafka.BrokerID{1, 2}, ZooKeeperMode: []kafka.BrokerID{0, 1}}
	for s := driver.Inactive; s <= driver.RolledBack; s++ {
		for _, p := range []progress.Progress{{}, brokers} {
			p.State = s.String()
			if next := p.Next(); strings.Contains(next, "unknown") || strings.Contains(next, " - ") {
				t.Errorf("%s: %s", s, next)
			}
			if p.Over() != (s == driver.KRaft || s == driver.RolledBack) {
				t.Errorf("%s: unexpected Over() = %v", s, p.Over())
			}
		}
	}
	for state, names := range map[driver.State]string{driver.WaitForQuorum: "3000,3001", driver.WaitForBrokers: "1,2", driver.DualWrite: "0,1"} {
		brokers.State = state.String()
		if next := brokers.Next(); !strings.Contains(next, names) || !strings.HasPrefix(next, "operator") {
			t.Errorf("%s: %s", state, next)
		}
	}
	if p := (progress.Progress{State: "LATER"}); !strings.Contains(p.Next(), "unknown") {
		t.Errorf("state from a later release: got %s, want unknown", p.Next())
	}
}

func TestLogName(t *testing.T) {
	for s, want := range map[driver.LogState]string{driver.None: "none", driver.Migration: "migration",
		driver.PreMigration: "pre-migration", driver.PostMigration: "post-migration", 9: "unknown (9)"} {
		if got := progress.LogName(s); got != want {
			t.Errorf("LogName(%d) = %s, want %s", s, got, want)
		}
	}
}

func TestNextStepCanBeFollowedLiterally(t *testing.T) {
	one, two := []kafka.BrokerID{1}, []kafka.BrokerID{2}
	for _, c := range []struct {
		state driver.State
		p     progress.Progress
		want  string
	}{
		{driver.WaitForQuorum, progress.Progress{AwaitedControllers: []kafka.NodeID{3000}}, "kvorum migrate plan"},
		{driver.WaitForBrokers, progress.Progress{AwaitedBrokers: one}, "kvorum migrate broker-config --to migration"},
		{driver.WaitForStart, progress.Progress{}, "kvorum migrate start --execute"},
		{driver.DualWrite, progress.Progress{ZooKeeperMode: one}, "--to apache-kraft; to roll back instead, run kvorum migrate rollback --execute"},
		{driver.DualWrite, progress.Progress{ZooKeeperMode: one, KRaftMode: two}, "to roll back instead, first restart broker 2 in migration mode"},
		{driver.DualWrite, progress.Progress{KRaftMode: two}, "kvorum migrate finalize --execute"},
		{driver.Stopped, progress.Progress{}, "kvorum migrate resume --execute"},
	} {
		c.p.State = c.state.String()
		if next := c.p.Next(); !strings.Contains(next, c.want) || len(c.p.KRaftMode) > 0 && strings.Contains(next, "migrate rollback") {
			t.Errorf("%s: got %q, want %q", c.state, next, c.want)
		}
	}
}
