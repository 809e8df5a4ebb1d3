//go:build processes

package zookeeper

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/record"
	"kvorum/migration/driver"
	"kvorum/migration/run"
	"kvorum/migration/zk"
	"kvorum/migration/znode"
)

// checkRolledBack checks that a broker can become the controller again and elect leaders. No KRaft controller may hold /controller, and no partition
// state may have a controller epoch above /controller_epoch.
func checkRolledBack(ctx context.Context, t *testing.T, z *zk.Client) {
	t.Helper()
	tree, err := z.Read(ctx, nil)
	if err != nil {
		t.Fatal(err)
	}
	s := znode.Decode(tree)
	// The brokers may have elected a controller while the partition states were being read, so read the epoch after the states.
	n, _, err := z.Get(ctx, znode.ControllerEpochPath)
	if err != nil {
		t.Fatal(err)
	}
	epoch, err := znode.DecodeControllerEpoch(n.Data)
	if err != nil {
		t.Fatal(err)
	}
	if s.Migration != nil || s.Controller != nil && s.Controller.Value.KRaftEpoch >= 0 {
		t.Errorf("/migration %+v, /controller %+v", s.Migration, s.Controller)
	}
	for _, topic := range s.Topics {
		for id, state := range topic.States {
			if state.ControllerEpoch > epoch {
				t.Errorf("%s-%d was written at epoch %d, /controller_epoch is %d", topic.Name, id, state.ControllerEpoch, epoch)
			}
		}
	}
}

// atEpoch makes the log start at a high epoch. Controllers that are slow to form a quorum use up many epochs before the claim.
func (l *metadataLog) atEpoch(e kafka.LeaderEpoch) *metadataLog {
	l.epoch = e
	return l
}

func (l *metadataLog) rollBack(t *testing.T, r *run.Runner) error {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	return r.RollBack(ctx)
}

// TestRollBack rolls back from each phase before finalization. Each time, it then migrates again with new controllers, which must pick up the changes
// that the brokers made in between.
func TestRollBack(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	z := startZooKeeper(ctx, t)
	direct := z.open(ctx, t)
	begin := func() {
		z.wipe(t, "/kafka")
		loadRecorded(t, z, "before")
	}
	again := func(t *testing.T) { // runs a second migration
		t.Helper()
		z.create(t, znode.TopicPath("between"),
			`{"version":3,"topic_id":"AAAAAAAAAAAAAAAAAAAACQ","partitions":{"0":[1]},"adding_replicas":{},"removing_replicas":{}}`)
		l := newLog(t)
		r := l.runner(t, 3009, z.connect)
		l.elect(r)
		l.mirrored(t, r)
		compare(ctx, t, direct, l.image())
		if l.image().TopicByName("between") == nil {
			t.Error("the topic created between the migrations is missing")
		}
	}
	t.Run("while waiting for brokers", func(t *testing.T) {
		begin()
		l := newLog(t)
		l.fold(&record.UnregisterBrokerRecord{BrokerID: 3, BrokerEpoch: 4})
		r := l.runner(t, 3001, z.connect)
		l.elect(r)
		waitStatus(t, r, "the runner to wait for one broker", func(s run.Status) bool { return len(s.Brokers) == 1 })
		if err := l.rollBack(t, r); err != nil {
			t.Fatal(err)
		}
		if n, ok, err := direct.Get(ctx, znode.ControllerPath); err != nil || !ok || n.Version != 0 {
			t.Errorf("the broker's /controller is %s, %v", n.Data, err)
		}
		checkRolledBack(ctx, t, direct)
		again(t)
	})
	t.Run("during the copy", func(t *testing.T) {
		begin()
		l := newLog(t).atEpoch(50)
		l.reject = func(batch []record.Message) error {
			switch batch[0].Record.(type) {
			case *record.BeginTransactionRecord, *record.AbortTransactionRecord, *record.ZkMigrationStateRecord:
				return nil
			}
			return errors.New("full") // reject the copied records
		}
		r := l.runner(t, 3001, z.connect)
		l.elect(r)
		waitStatus(t, r, "the copy to fail", func(s run.Status) bool { return s.State == driver.Copying && s.Err != "" })
		started := make(chan error, 1)
		waiting, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		go func() { started <- r.Start(waiting) }()
		since := r.Status().Since
		waitStatus(t, r, "the next attempt", func(s run.Status) bool { return s.Since.After(since) })
		if err := l.rollBack(t, r); err != nil {
			t.Fatal(err)
		}
		if err := <-started; err == nil || !strings.Contains(err.Error(), "was rolled back") {
			t.Errorf("the interrupted start returned %v", err)
		}
		checkRolledBack(ctx, t, direct)
		if l.open != nil || l.image().TopicCount() > 0 {
			t.Errorf("open transaction %v, %d topics", l.open, l.image().TopicCount())
		}
		again(t)
	})
	t.Run("in dual write", func(t *testing.T) {
		begin()
		l := newLog(t).atEpoch(50)
		r := l.runner(t, 3001, z.connect)
		l.elect(r)
		l.mirrored(t, r)
		for _, records := range changes()[:2] {
			l.add(records...)
		}
		first := l.image()
		start := time.Now()
		if err := l.rollBack(t, r); err != nil {
			t.Fatal(err)
		}
		t.Logf("rolled back in %v", time.Since(start))
		checkRolledBack(ctx, t, direct)
		compare(ctx, t, direct, first)
		if err := l.rollBack(t, r); err != nil {
			t.Errorf("second rollback: %v", err)
		}
		// The next active controller of this quorum must not touch ZooKeeper.
		next := l.runner(t, 3002, z.connect)
		l.elect(next)
		waitStatus(t, next, "the next controller to be idle", func(s run.Status) bool {
			return s.Leads && s.LogState == driver.None && s.State == driver.WaitForQuorum
		})
		again(t)
	})
	t.Run("stopped by another KRaft controller", func(t *testing.T) {
		begin()
		l := newLog(t)
		r := l.runner(t, 3001, z.connect)
		l.elect(r)
		l.mirrored(t, r)
		if _, err := direct.Claim(ctx, zk.Claim{ID: 9, Epoch: 1000}); err != nil {
			t.Fatal(err)
		}
		l.add(changes()[0]...)
		waitStatus(t, r, "the runner to detect the other controller", func(s run.Status) bool { return s.State == driver.Stopped })
		first := l.image()
		if err := l.rollBack(t, r); err != nil {
			t.Fatal(err)
		}
		checkRolledBack(ctx, t, direct)
		compare(ctx, t, direct, first)
		again(t)
	})
	t.Run("stopped because a broker is the controller", func(t *testing.T) {
		begin()
		l := newLog(t).atEpoch(50)
		r := l.runner(t, 3001, z.connect)
		l.elect(r)
		l.mirrored(t, r)
		l.add(changes()[0]...) // writes a partition state at epoch 50
		l.mirrored(t, r)
		// Simulate a manual deletion of /controller: a broker has claimed it with an epoch that is too low, and has created a topic.
		z.set(t, znode.ControllerPath, `{"version":2,"brokerid":1,"timestamp":"1","kraftControllerEpoch":-1}`)
		z.set(t, znode.ControllerEpochPath, "7")
		theirs := `{"version":3,"topic_id":"AAAAAAAAAAAAAAAAAAAACg","partitions":{"0":[2]},"adding_replicas":{},"removing_replicas":{}}`
		z.create(t, znode.TopicPath("theirs"), theirs)
		l.add(changes()[1]...)
		waitStatus(t, r, "the runner to detect the broker's claim", func(s run.Status) bool { return s.State == driver.Stopped })
		if err := l.rollBack(t, r); err != nil {
			t.Fatal(err)
		}
		checkRolledBack(ctx, t, direct)
		if n, _, err := direct.Get(ctx, znode.TopicPath("theirs")); err != nil || string(n.Data) != theirs {
			t.Errorf("the broker's topic is %s, %v", n.Data, err)
		}
		if n, ok, err := direct.Get(ctx, znode.ControllerPath); ok || err != nil {
			t.Errorf("/controller still exists with an epoch that is too low to elect leaders: %s, %v", n.Data, err)
		}
		l.mu.Lock()
		l.leader = nil
		l.mu.Unlock()
		again(t)
	})
	t.Run("rejected", func(t *testing.T) {
		begin()
		l := newLog(t)
		r := l.runner(t, 3001, z.connect)
		if err := l.rollBack(t, r); err == nil || !strings.Contains(err.Error(), "not the active controller") {
			t.Errorf("rollback on a standby controller: %v", err)
		}
		if err := r.Finalize(ctx); err == nil || !strings.Contains(err.Error(), "not the active controller") {
			t.Errorf("finalize on a standby controller: %v", err)
		}
		l.elect(r)
		l.mirrored(t, r)
		if err := r.Finalize(ctx); err == nil || !strings.Contains(err.Error(), "restart brokers 1,2,3 in KRaft mode") {
			t.Errorf("finalize with brokers in ZooKeeper mode: %v", err)
		}
		for id := range kafka.BrokerID(3) {
			l.add(&record.RegisterBrokerRecord{BrokerID: id + 1, BrokerEpoch: kafka.BrokerEpoch(900 + id),
				IncarnationID: kafka.UUID{15: byte(id + 9)}})
		}
		if err := l.rollBack(t, r); err == nil || !strings.Contains(err.Error(), "restart brokers 1,2,3 in ZooKeeper mode") {
			t.Errorf("rollback with brokers in KRaft mode: %v", err)
		}
		if err := r.Finalize(ctx); err != nil {
			t.Fatal(err)
		}
		if err := l.rollBack(t, r); err == nil || !strings.Contains(err.Error(), "finalized") {
			t.Errorf("rollback after finalization: %v", err)
		}
		tree, err := direct.Read(ctx, nil)
		if err != nil {
			t.Fatal(err)
		}
		if s := znode.Decode(tree); s.Controller == nil || s.Controller.Value.ID != 3001 || s.Migration == nil ||
			s.Migration.Value.Offset < l.image().At().Offset-1 {
			t.Errorf("/controller %+v, /migration %+v", s.Controller, s.Migration)
		}
	})
}

// TestControllerDiesInARollback crashes the controller before and after each write of a rollback. The next controller must find either the migration
// still in progress or ZooKeeper returned to the brokers, never a state in which neither is in control.
func TestControllerDiesInARollback(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	z := startZooKeeper(ctx, t)
	server, _, _ := strings.Cut(z.connect, "/")
	direct := z.open(ctx, t)
	for _, p := range []crashPoint{
		{"append", 1, false}, {"append", 1, true}, {"multi", 1, false}, {"multi", 1, true}, {"append", 2, false}, {"append", 2, true},
	} {
		t.Run(strings.ReplaceAll(p.String(), " ", "-"), func(t *testing.T) {
			z.wipe(t, "/kafka")
			loadRecorded(t, z, "before")
			d := &crashInjector{dead: make(chan struct{})}
			g := startCrashProxy(t, server, d)
			l := newLog(t)
			l.dies = d.append
			first := l.runner(t, 3001, g.address+"/kafka")
			l.elect(first)
			l.mirrored(t, first)
			d.mu.Lock()
			d.at = crashPoint{p.kind, p.n + map[string]int{"append": d.appends / 2, "multi": d.multis}[p.kind], p.after}
			d.mu.Unlock()
			held := l.image()
			gone, cancel := context.WithCancel(ctx)
			go func() {
				<-d.dead
				cancel()
			}()
			_ = first.RollBack(gone) // the controller crashes during the call
			l.mu.Lock()
			l.dies, l.leader = nil, nil
			open := l.open != nil
			if open { // the next controller aborts the open transaction on activation
				l.fold(&record.AbortTransactionRecord{})
			}
			l.mu.Unlock()
			second := l.runner(t, 3002, z.connect)
			l.elect(second)
			waitStatus(t, second, "the next controller to determine the state", func(s run.Status) bool {
				return s.State == driver.DualWrite && s.Lag == 0 || s.State == driver.Stopped || s.LogState == driver.None
			})
			switch s := second.Status(); s.State {
			case driver.DualWrite:
				held = l.image()
				if err := l.rollBack(t, second); err != nil {
					t.Fatal(err)
				}
			case driver.Stopped:
				if !strings.Contains(s.Reason, "rolled back") {
					t.Errorf("%+v", s)
				}
			}
			checkRolledBack(ctx, t, direct)
			compare(ctx, t, direct, held)
		})
	}
}

// TestRollbackAtTheEndOfTheCopyContactsNoBroker checks that the brokers are not handed over to a controller that is about to return them.
func TestRollbackAtTheEndOfTheCopyContactsNoBroker(t *testing.T) {
	t.Parallel()
	z := startZooKeeper(t.Context(), t)
	z.wipe(t, "/kafka")
	loadRecorded(t, z, "before")
	l := newLog(t)
	l.fold(&record.UnfenceBrokerRecord{ID: 1, Epoch: l.image().Broker(1).Epoch})
	r := l.runner(t, 3001, z.connect)
	l.reject = func(batch []record.Message) error {
		if _, ends := batch[len(batch)-1].Record.(*record.EndTransactionRecord); ends && l.copies == 0 {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			_ = r.RollBack(ctx) // The call times out because this function delays the copy, but the request remains.
		}
		if contacted := r.Status().BrokerSync; len(contacted) > 0 {
			t.Errorf("the controller contacted %+v", contacted)
		}
		return nil
	}
	l.elect(r)
	waitStatus(t, r, "the rollback", func(s run.Status) bool { return s.State == driver.RolledBack })
}
