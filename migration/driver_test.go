package migration_test

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"kvorum/internal/kafka"
	"kvorum/migration/driver"
	"kvorum/migration/znode"
)

var (
	byBroker = znode.Controller{ID: 3, KRaftEpoch: kafka.NoEpoch}
	byKRaft  = znode.Controller{ID: 3003, KRaftEpoch: 6}
	claimed  = znode.Migration{ControllerID: 3003, ControllerEpoch: 6, Offset: kafka.NoOffset, Epoch: kafka.NoEpoch}
	copied   = znode.Migration{ControllerID: 3003, ControllerEpoch: 6, Offset: 325, Epoch: 6}
	brokers  = []kafka.BrokerID{1, 2, 3}
)

func ready(s driver.LogState, offset kafka.Offset) driver.Log {
	return driver.Log{Offset: offset, State: s, ZooKeeperMode: brokers}
}

func action(k driver.ActionKind) []driver.Effect {
	return []driver.Effect{driver.Action{Kind: k, Epoch: 7}}
}

// TestMigration replays the recorded migration (offsets 4, 256, 325) from the election to finalization.
func TestMigration(t *testing.T) {
	var d driver.Driver
	pre := driver.Log{Offset: 4, State: driver.PreMigration, Unready: []kafka.NodeID{3002}}
	two := driver.Log{Offset: 194, State: driver.PreMigration, ZooKeeperMode: brokers[:2]}
	zk := driver.ZooKeeper{Migration: znode.NoMigration, HasController: true, Controller: byBroker, Brokers: brokers}
	for i, s := range []struct {
		event  driver.Event
		want   []driver.Effect
		status driver.Status
	}{
		{driver.Elected{Epoch: 7}, nil, driver.Status{State: driver.WaitForQuorum}},
		{driver.Committed{Log: pre}, nil, driver.Status{State: driver.WaitForQuorum, Controllers: []kafka.NodeID{3002}}},
		{driver.Committed{Log: two}, action(driver.ReadState), driver.Status{State: driver.WaitForBrokers}},
		{driver.Done{Epoch: 7, Log: two, ZooKeeper: zk}, []driver.Effect{driver.RetryIn{After: 500 * time.Millisecond, Epoch: 7}},
			driver.Status{State: driver.WaitForBrokers, Brokers: []kafka.BrokerID{3}}},
		{driver.Committed{Log: ready(driver.PreMigration, 256)}, nil, driver.Status{State: driver.WaitForBrokers}},
		{driver.Retry{Epoch: 7}, action(driver.ReadState), driver.Status{State: driver.WaitForBrokers}},
		{driver.Done{Epoch: 7, Log: ready(driver.PreMigration, 256), ZooKeeper: zk}, action(driver.Claim), driver.Status{State: driver.BecomeController}},
		{driver.Done{Epoch: 7, Failed: true}, []driver.Effect{driver.RetryIn{After: 100 * time.Millisecond, Epoch: 7}},
			driver.Status{State: driver.BecomeController}},
		{driver.Retry{Epoch: 7}, action(driver.ReadState), driver.Status{State: driver.WaitForBrokers}},
		{driver.Done{Epoch: 7, ZooKeeper: zk}, action(driver.Claim), driver.Status{State: driver.BecomeController}},
		{driver.Done{Epoch: 7}, action(driver.Copy), driver.Status{State: driver.Copying}},
		{driver.Done{Epoch: 6, Failed: true, ClaimLost: true}, nil, driver.Status{State: driver.Copying}}, // from an earlier epoch
		{driver.Done{Epoch: 7, Log: ready(driver.Migration, 325)}, action(driver.Mirror), driver.Status{State: driver.Syncing}},
		{driver.Committed{Log: ready(driver.Migration, 327)}, nil, driver.Status{State: driver.Syncing}},
		{driver.Done{Epoch: 7, Written: 325}, append([]driver.Effect{driver.Publish{Offset: 325}}, action(driver.Mirror)...),
			driver.Status{State: driver.DualWrite, Lag: 2}},
		{driver.Done{Epoch: 7, Written: 327}, []driver.Effect{driver.Publish{Offset: 327}}, driver.Status{State: driver.DualWrite}},
		{driver.Committed{Log: ready(driver.Migration, 328)}, action(driver.Mirror), driver.Status{State: driver.DualWrite, Lag: 1}},
		{driver.Committed{Log: ready(driver.PostMigration, 1240)}, nil, driver.Status{State: driver.KRaft}},
		{driver.Done{Epoch: 7, Failed: true, ClaimLost: true}, nil, driver.Status{State: driver.KRaft}},
		{driver.Deposed{}, nil, driver.Status{State: driver.Inactive}},
	} {
		if got := d.Step(s.event); !reflect.DeepEqual(got, s.want) {
			t.Fatalf("step %d: %+v returned %+v, want %+v", i, s.event, got, s.want)
		}
		if got := d.Status(); !reflect.DeepEqual(got, s.status) {
			t.Fatalf("step %d: after %+v: got status %+v, want %+v", i, s.event, got, s.status)
		}
	}
}

// TestNewLeaderResumesFromStoredState checks the state that a new leader enters for each combination of log and ZooKeeper state.
func TestNewLeaderResumesFromStoredState(t *testing.T) {
	for _, c := range []struct {
		name   string
		log    driver.LogState
		zk     driver.ZooKeeper
		state  driver.State
		reason string
	}{
		{"new migration", driver.PreMigration, driver.ZooKeeper{Migration: znode.NoMigration, HasController: true, Controller: byBroker},
			driver.BecomeController, ""},
		{"no ZooKeeper controller", driver.PreMigration, driver.ZooKeeper{Migration: znode.NoMigration}, driver.BecomeController, ""},
		{"crash during the copy", driver.PreMigration, driver.ZooKeeper{Migration: claimed, HasController: true, Controller: byKRaft}, driver.BecomeController, ""},
		{"crash after the copy", driver.Migration, driver.ZooKeeper{Migration: claimed, HasController: true, Controller: byKRaft}, driver.BecomeController, ""},
		{"crash during dual write", driver.Migration, driver.ZooKeeper{Migration: copied, HasController: true, Controller: byKRaft}, driver.BecomeController, ""},
		{"second migration", driver.PreMigration, driver.ZooKeeper{Migration: copied, HasController: true, Controller: byKRaft},
			driver.Stopped, "another quorum is migrating"},
		{"rolled back", driver.Migration, driver.ZooKeeper{Migration: znode.NoMigration, HasController: true, Controller: byBroker},
			driver.Stopped, "rolled back"},
		{"rollback in progress", driver.Migration, driver.ZooKeeper{Migration: copied}, driver.Stopped, "rolled back"},
		{"broker is the controller again", driver.Migration, driver.ZooKeeper{Migration: copied, HasController: true, Controller: byBroker},
			driver.Stopped, "rolled back"},
	} {
		t.Run(c.name, func(t *testing.T) {
			var d driver.Driver
			d.Step(driver.Committed{Log: ready(c.log, 400)})
			d.Step(driver.Elected{Epoch: 7})
			d.Step(driver.Done{Epoch: 7, ZooKeeper: c.zk})
			if s := d.Status(); s.State != c.state || !strings.Contains(s.Reason, c.reason) || (s.Reason == "") != (c.reason == "") {
				t.Fatalf("got %v %q, want %v %q", s.State, s.Reason, c.state, c.reason)
			}
		})
	}
}

// TestStopsAfterLosingClaim checks that a controller that loses ZooKeeper to another controller writes nothing until it is elected again.
func TestStopsAfterLosingClaim(t *testing.T) {
	var d driver.Driver
	d.Step(driver.Committed{Log: ready(driver.Migration, 400)})
	d.Step(driver.Elected{Epoch: 7})
	zk := driver.ZooKeeper{Migration: copied, HasController: true, Controller: byKRaft}
	d.Step(driver.Done{Epoch: 7, ZooKeeper: zk})
	d.Step(driver.Done{Epoch: 7})
	if got := d.Step(driver.Done{Epoch: 7, Failed: true, ClaimLost: true}); got != nil || d.Status().State != driver.Stopped {
		t.Fatalf("got effects %+v in state %v, want none in Stopped", got, d.Status().State)
	}
	if got := d.Step(driver.Committed{Log: ready(driver.Migration, 401)}); got != nil {
		t.Fatalf("stopped driver returned effects %+v", got)
	}
	stopped := d
	d.Step(driver.Elected{Epoch: 9})
	if s := d.Status(); s.State != driver.WaitForBrokers || s.Reason != "" {
		t.Fatalf("unexpected status after reelection: %+v", s)
	}
	// The operator, aware of the other controller, requests a rollback.
	force := []driver.Effect{driver.Action{Kind: driver.Release, Epoch: 7, Force: true}}
	if got := stopped.Step(driver.RollBack{Epoch: 7}); !reflect.DeepEqual(got, force) || stopped.Status().State != driver.RollingBack {
		t.Fatalf("rollback: got effects %+v with status %+v", got, stopped.Status())
	}
	stopped.Step(driver.Done{Epoch: 7, Failed: true})
	if got := stopped.Step(driver.Retry{Epoch: 7}); !reflect.DeepEqual(got, force) {
		t.Fatalf("retry: got effects %+v", got)
	}
}

// TestRollBack checks that, from any state, a rollback starts no other action, is retried on failure, and leaves the driver idle when it completes.
func TestRollBack(t *testing.T) {
	zk := driver.ZooKeeper{Migration: znode.NoMigration, HasController: true, Controller: byBroker, Brokers: brokers}
	for name, events := range map[string][]driver.Event{
		"waiting for the quorum": {driver.Committed{Log: driver.Log{Offset: 4, State: driver.PreMigration, Unready: []kafka.NodeID{3002}}}},
		"waiting for brokers":    {driver.Committed{Log: driver.Log{Offset: 4, State: driver.PreMigration}}, driver.Done{Epoch: 7, ZooKeeper: zk}},
		"copying": {driver.Committed{Log: ready(driver.PreMigration, 4)}, driver.Done{Epoch: 7, ZooKeeper: zk}, driver.Done{Epoch: 7},
			driver.RollBack{Epoch: 7}, driver.Done{Epoch: 7, Failed: true}},
		"dual write": {driver.Committed{Log: ready(driver.Migration, 4)},
			driver.Done{Epoch: 7, ZooKeeper: driver.ZooKeeper{Migration: claimed, HasController: true, Controller: byKRaft}},
			driver.Done{Epoch: 7}, driver.Done{Epoch: 7, Written: 4}},
	} {
		var d driver.Driver
		d.Step(driver.Elected{Epoch: 7})
		for _, e := range events {
			d.Step(e)
		}
		if got := d.Step(driver.RollBack{Epoch: 6}); len(got) > 0 {
			t.Errorf("%s: rollback from another epoch returned %v", name, got)
		}
		if got := d.Step(driver.RollBack{Epoch: 7}); !reflect.DeepEqual(got, action(driver.Release)) {
			t.Errorf("%s: %v", name, got)
		}
		if got := d.Step(driver.Done{Epoch: 7, Failed: true}); len(got) != 1 {
			t.Errorf("%s: after a failure: got %v, want one effect", name, got)
		}
		if got := d.Step(driver.Retry{Epoch: 7}); !reflect.DeepEqual(got, action(driver.Release)) {
			t.Errorf("%s: retry: got %v", name, got)
		}
		d.Step(driver.Committed{Log: ready(driver.None, 900)})
		got := append(d.Step(driver.Done{Epoch: 7, Log: ready(driver.None, 900)}), d.Step(driver.Committed{Log: ready(driver.None, 901)})...)
		if len(got) > 0 || d.Status().State != driver.RolledBack {
			t.Errorf("%s: after the rollback: got effects %v, status %+v", name, got, d.Status())
		}
	}
}

// TestClaimWaitsForTheCommand checks that, with OnCommand, the driver polls ZooKeeper and claims it only after Start and after every broker has
// registered. If a previous controller has already claimed ZooKeeper, the driver claims it immediately.
func TestClaimWaitsForTheCommand(t *testing.T) {
	free := driver.ZooKeeper{Migration: znode.NoMigration, HasController: true, Controller: byBroker, Brokers: brokers}
	more := driver.ZooKeeper{Migration: znode.NoMigration, HasController: true, Controller: byBroker, Brokers: []kafka.BrokerID{1, 2, 3, 4}}
	held := driver.ZooKeeper{Migration: claimed, HasController: true, Controller: byKRaft, Brokers: brokers}
	again := []driver.Effect{driver.RetryIn{After: 500 * time.Millisecond, Epoch: 7}}
	type step struct {
		event driver.Event
		want  []driver.Effect
		state driver.State
	}
	begin := []step{
		{driver.Elected{Epoch: 7, OnCommand: true}, action(driver.ReadState), driver.WaitForBrokers},
		{driver.Done{Epoch: 7, ZooKeeper: free}, again, driver.WaitForStart},
		{driver.Retry{Epoch: 7}, action(driver.ReadState), driver.WaitForStart},
	}
	for name, steps := range map[string][]step{
		"start during a poll": {
			{driver.Start{Epoch: 6}, nil, driver.WaitForStart},
			{driver.Start{Epoch: 7}, nil, driver.WaitForStart},
			{driver.Done{Epoch: 7, ZooKeeper: free}, action(driver.Claim), driver.BecomeController},
		},
		"start between polls": {
			{driver.Done{Epoch: 7, ZooKeeper: free}, again, driver.WaitForStart},
			{driver.Start{Epoch: 7}, action(driver.ReadState), driver.WaitForStart},
			{driver.Done{Epoch: 7, Failed: true}, []driver.Effect{driver.RetryIn{After: 100 * time.Millisecond, Epoch: 7}}, driver.WaitForStart},
			{driver.Retry{Epoch: 7}, action(driver.ReadState), driver.WaitForStart},
			{driver.Done{Epoch: 7, ZooKeeper: free}, action(driver.Claim), driver.BecomeController},
		},
		"new broker appears": {
			{driver.Done{Epoch: 7, ZooKeeper: more}, again, driver.WaitForBrokers},
			{driver.Start{Epoch: 7}, nil, driver.WaitForBrokers},
			{driver.Retry{Epoch: 7}, action(driver.ReadState), driver.WaitForBrokers},
			{driver.Done{Epoch: 7, ZooKeeper: more}, again, driver.WaitForBrokers},
		},
		"already claimed by another controller": {
			{driver.Deposed{}, nil, driver.Inactive},
			{driver.Elected{Epoch: 9, OnCommand: true}, []driver.Effect{driver.Action{Kind: driver.ReadState, Epoch: 9}}, driver.WaitForBrokers},
			{driver.Done{Epoch: 9, ZooKeeper: held}, []driver.Effect{driver.Action{Kind: driver.Claim, Epoch: 9}}, driver.BecomeController},
		},
		"rollback": {
			{driver.RollBack{Epoch: 7}, nil, driver.WaitForStart},
			{driver.Done{Epoch: 7, ZooKeeper: free}, action(driver.Release), driver.RollingBack},
		},
	} {
		var d driver.Driver
		d.Step(driver.Committed{Log: ready(driver.PreMigration, 4)})
		for i, s := range append(begin[:len(begin):len(begin)], steps...) {
			if got := d.Step(s.event); !reflect.DeepEqual(got, s.want) || d.Status().State != s.state {
				t.Errorf("%s, step %d: %+v returned %+v in state %v, want %+v in state %v", name, i, s.event, got, d.Status().State, s.want, s.state)
				break
			}
		}
	}
}
