package migration_test

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"kvorum/internal/kafka"
	"kvorum/migration/driver"
	"kvorum/migration/znode"
)

// world holds the metadata log and ZooKeeper, which outlive a controller, and the driver of the current leader.
type world struct {
	t       *rapid.T
	log     driver.Log
	zk      driver.ZooKeeper
	epoch   kafka.LeaderEpoch
	driver  *driver.Driver
	actions []driver.Action // at most one
	retry   *driver.Retry
	copies  int // number of committed migration transactions
	faults  int // number of faults left to inject
}

// The possible outcomes at each point in an action.
const (
	proceed = iota
	fail
	crash
)

// elect starts a new leader on the existing state. Like a real controller on activation, it aborts a transaction that the previous leader left open.
func (w *world) elect() {
	w.epoch++
	w.driver, w.actions, w.retry = &driver.Driver{}, nil, nil
	w.log.Offset++
	w.log.Open = false
	w.step(driver.Elected{Epoch: w.epoch})
	w.commit()
}

func (w *world) commit() { w.step(driver.Committed{Log: w.log}) }

func (w *world) step(e driver.Event) {
	for _, effect := range w.driver.Step(e) {
		switch effect := effect.(type) {
		case driver.Action:
			if len(w.actions) > 0 {
				w.t.Fatalf("got %v while %v is in progress", effect, w.actions[0])
			}
			w.actions = append(w.actions, effect)
		case driver.RetryIn:
			w.retry = &driver.Retry{Epoch: effect.Epoch}
		case driver.Publish:
			if w.log.State != driver.Migration || effect.Offset > w.zk.Migration.Offset {
				w.t.Fatalf("offset %d was published to brokers, but ZooKeeper is at %d", effect.Offset, w.zk.Migration.Offset)
			}
		}
	}
}

// drawOutcome chooses a random outcome for one point in an action.
func (w *world) drawOutcome() int {
	if w.faults == 0 {
		return proceed
	}
	f := rapid.SampledFrom([]int{proceed, proceed, fail, crash}).Draw(w.t, "outcome")
	if f != proceed {
		w.faults--
	}
	return f
}

// execute performs the writes of an action one at a time. Before each write and after the last, the action may fail or the controller may crash.
func (w *world) execute(a driver.Action) {
	for _, write := range append(w.writes(a.Kind), func() {}) {
		switch w.drawOutcome() {
		case fail:
			w.step(driver.Done{Epoch: a.Epoch, Failed: true, Log: w.log})
			return
		case crash:
			w.elect()
			return
		}
		write()
	}
	w.step(driver.Done{Epoch: a.Epoch, Log: w.log, ZooKeeper: w.zk, Written: w.zk.Migration.Offset})
}

func (w *world) writes(k driver.ActionKind) []func() {
	if k != driver.ReadState && k != driver.Claim && (w.zk.Controller.KRaftEpoch != w.epoch || w.zk.Migration.ControllerEpoch != w.epoch) {
		w.t.Fatalf("%v at epoch %d without a claim: %+v", k, w.epoch, w.zk)
	}
	switch k {
	case driver.Claim:
		if len(w.log.Unready) > 0 || w.log.State == driver.PreMigration && len(w.log.ZooKeeperMode) < len(w.zk.Brokers) {
			w.t.Fatalf("claimed ZooKeeper before all nodes registered: %+v", w.log)
		}
		return []func(){
			func() { w.zk.HasController, w.zk.Controller = true, znode.Controller{ID: 1, KRaftEpoch: w.epoch} },
			func() { w.zk.Migration.ControllerID, w.zk.Migration.ControllerEpoch = 1, w.epoch },
		}
	case driver.Abort:
		return []func(){func() { w.log.Offset++; w.log.Open = false }}
	case driver.Copy:
		if w.log.Open || w.log.State != driver.PreMigration {
			w.t.Fatalf("metadata copy into a log that is not ready: %+v", w.log)
		}
		return []func(){
			func() { w.log.Offset++; w.log.Open = true },
			func() { w.log.Offset += 200 },
			func() { w.log.Offset += 2; w.log.Open, w.log.State = false, driver.Migration; w.copies++ },
		}
	case driver.Mirror:
		if w.log.State != driver.Migration {
			w.t.Fatalf("dual write in log state %d", w.log.State)
		}
		return []func(){func() {}, func() { w.zk.Migration.Offset, w.zk.Migration.Epoch = w.log.Offset, w.epoch }}
	}
	return nil
}

// idle advances the environment: a node registers, the log grows, and a scheduled retry fires.
func (w *world) idle() {
	switch {
	case len(w.log.Unready) > 0:
		w.log.Unready = slices.Clone(w.log.Unready[1:])
	case len(w.log.ZooKeeperMode) < len(w.zk.Brokers):
		w.log.ZooKeeperMode = slices.Clone(w.zk.Brokers[:len(w.log.ZooKeeperMode)+1])
	}
	w.log.Offset++
	w.commit()
	if r := w.retry; r != nil {
		w.retry = nil
		w.step(*r)
	}
}

func (w *world) mirrored() bool {
	return w.driver.Status().State == driver.DualWrite && w.driver.Status().Lag == 0 && len(w.actions) == 0
}

// TestCrashAnywhere checks that the migration completes with exactly one metadata copy, regardless of where controllers crash or actions fail.
func TestCrashAnywhere(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := &world{t: t, faults: rapid.IntRange(0, 20).Draw(t, "faults")}
		w.log = driver.Log{Offset: 4, State: driver.PreMigration, Unready: []kafka.NodeID{1, 2, 3}[:rapid.IntRange(0, 3).Draw(t, "unready")]}
		w.zk = driver.ZooKeeper{
			Migration: znode.NoMigration, HasController: true, Controller: znode.Controller{ID: 7, KRaftEpoch: kafka.NoEpoch},
			Brokers: []kafka.BrokerID{7, 8, 9},
		}
		w.elect()
		for steps := 0; w.faults > 0 || !w.mirrored(); steps++ {
			if steps > 1000 {
				t.Fatalf("migration did not complete: %+v, log %+v, ZooKeeper %+v", w.driver.Status(), w.log, w.zk)
			}
			if len(w.actions) == 0 {
				w.idle()
				continue
			}
			a := w.actions[0]
			w.actions = nil
			if rapid.Bool().Draw(t, "log grows during the action") {
				w.log.Offset++
				before := len(w.actions)
				w.commit()
				if len(w.actions) != before {
					t.Fatalf("got %v while %v is in progress", w.actions, a)
				}
			}
			w.execute(a)
		}
		if w.copies != 1 || w.log.Open {
			t.Fatalf("got %d copies, open transaction %v, want 1 and false", w.copies, w.log.Open)
		}
		w.log.State = driver.PostMigration
		w.log.Offset++
		w.commit()
		if s := w.driver.Status().State; s != driver.KRaft || len(w.actions) > 0 {
			t.Fatalf("after finalizing: got state %v with actions %v", s, w.actions)
		}
	})
}
