package run

import (
	"context"
	"errors"
	"fmt"
	"time"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/record"
	"kvorum/migration/driver"
	"kvorum/migration/progress"
	"kvorum/migration/znode"
)

// rollbackName is the name in the BeginTransaction record of a rollback.
const rollbackName = "ZK rollback"

var errRolledBack = errors.New("the migration was rolled back; reformat the controllers before the next attempt")

// Start starts a migration and returns when the metadata has been copied and dual write has begun. It fails if any broker or controller has not
// registered yet. If the migration starts automatically or has already started, Start only waits. The migration continues even if ctx is canceled.
func (r *Runner) Start(ctx context.Context) error {
	s := r.Status()
	switch {
	case !s.Leads:
		return errors.New("cannot start the migration: this is not the active controller; send the request to the active controller")
	case s.State == driver.WaitForQuorum && len(s.Controllers) > 0:
		return fmt.Errorf("cannot start the migration until all controllers are ready: start %s with zookeeper.metadata.migration.enable=true first",
			progress.Nodes("controller", s.Controllers))
	case s.State == driver.WaitForBrokers && len(s.Brokers) > 0:
		return fmt.Errorf("cannot start the migration until all brokers have registered: restart %s with zookeeper.metadata.migration.enable=true first",
			progress.Nodes("broker", s.Brokers))
	case s.State == driver.RollingBack || s.State == driver.RolledBack:
		return fmt.Errorf("cannot start the migration: %w", errRolledBack)
	case s.State == driver.KRaft:
		return fmt.Errorf("cannot start the migration in state %v", s.State)
	}
	r.put(func() { r.start = true })
	if err := r.until(ctx, s.Epoch, 0, func(s Status) bool { return s.State == driver.DualWrite }); err != nil {
		return fmt.Errorf("start the migration: %w", err)
	}
	return nil
}

// resumeTimeout is how long a request that was resent after an election waits for the new active controller to resume dual write.
const resumeTimeout = 5 * time.Second

// Finalize finalizes the migration and returns when POST_MIGRATION is committed. After that, nothing is written to ZooKeeper, /controller and
// /migration remain unchanged, and rollback is no longer possible while the controllers run. Finalize requires that this controller is the leader,
// that ZooKeeper is up to date, and that no broker is in ZooKeeper mode. After any error other than a failed precondition, the outcome is unknown;
// check Status.
func (r *Runner) Finalize(ctx context.Context) error {
	s := r.Status()
	if s.Leads && s.LogState == driver.Migration {
		resuming, cancel := context.WithTimeout(ctx, resumeTimeout)
		defer cancel()
		// The checks below explain a failure.
		_ = r.until(resuming, s.Epoch, 0, func(s Status) bool { return s.State == driver.DualWrite || s.LogState != driver.Migration })
		s = r.Status()
	}
	if s.State == driver.KRaft {
		return nil
	}
	switch {
	case !s.Leads:
		return errors.New("cannot finalize the migration: this is not the active controller; send the request to the active controller")
	case s.State != driver.DualWrite:
		return fmt.Errorf("cannot finalize the migration: the state is %v, not %v; check the migration status to see what it is waiting for",
			s.State, driver.DualWrite)
	case len(s.ZooKeeperMode) > 0:
		return fmt.Errorf("cannot finalize the migration: a broker in ZooKeeper mode would stop receiving metadata changes; restart %s in "+
			"KRaft mode first", progress.Nodes("broker", s.ZooKeeperMode))
	}
	at := s.Offset // the log keeps growing, so later records may not reach ZooKeeper
	if err := r.until(ctx, s.Epoch, 0, func(s Status) bool { return s.State == driver.DualWrite && s.Written >= at }); err != nil {
		return fmt.Errorf("finalize the migration: wait for dual write to catch up: %w", err)
	}
	if _, err := r.append(ctx, s.Epoch,
		[]record.Message{{Record: &record.ZkMigrationStateRecord{ZkMigrationState: int8(driver.PostMigration)}}}); err != nil {
		return fmt.Errorf("finalize the migration: %w", err)
	}
	return r.until(ctx, s.Epoch, 0, func(s Status) bool { return s.State == driver.KRaft })
}

// RollBack returns control of ZooKeeper to the brokers and waits for the rollback to complete. The metadata log accepts no changes during the
// rollback. Afterward, the log records that the cluster is not migrating, so the controllers must be reformatted before the next attempt. RollBack
// requires that this controller is the leader, that the migration is not finalized, and that no broker is in KRaft mode. The rollback continues even
// if ctx is canceled.
//
// A migration that stopped after the metadata copy can also be rolled back. If another KRaft controller has claimed ZooKeeper since, its claim is
// overridden; the caller must be sure that it should not continue. If a broker is already the controller, the metadata in ZooKeeper is left unchanged
// and only /migration is deleted.
func (r *Runner) RollBack(ctx context.Context) error {
	s := r.Status()
	switch {
	case s.State == driver.RolledBack:
		return nil
	case !s.Leads:
		return errors.New("cannot roll back the migration: this is not the active controller; send the request to the active controller")
	case s.State == driver.KRaft:
		return errors.New("cannot roll back the migration: it is finalized, and ZooKeeper does not have later changes; shut down the cluster and use kvorum " +
			"migrate restore instead")
	case s.State == driver.Stopped && s.LogState != driver.Migration:
		return fmt.Errorf("cannot roll back the migration: it has stopped: %s", s.Reason)
	}
	if err := inKRaftMode(s.KRaftMode); err != nil {
		return err
	}
	minRollbacks := 0
	r.put(func() { r.rollback, r.rollbacks = true, r.rollbacks+1; minRollbacks = r.rollbacks })
	return r.until(ctx, s.Epoch, minRollbacks, func(s Status) bool { return s.State == driver.RolledBack })
}

func inKRaftMode(brokers []kafka.BrokerID) error {
	if len(brokers) == 0 {
		return nil
	}
	return fmt.Errorf("cannot roll back the migration: a broker in KRaft mode does not use ZooKeeper; restart %s in ZooKeeper mode with "+
		"zookeeper.metadata.migration.enable=true first", progress.Nodes("broker", brokers))
}

// until waits until reached returns true for the status in epoch e. The Stopped state counts as a failure only after the loop has processed
// minRollbacks RollBack requests.
func (r *Runner) until(ctx context.Context, e kafka.LeaderEpoch, minRollbacks int, reached func(Status) bool) error {
	for {
		r.mu.Lock()
		progressed := r.progressed
		r.mu.Unlock()
		switch s := r.Status(); {
		case reached(s):
			return nil
		case s.State == driver.RolledBack:
			return errRolledBack
		case s.State == driver.KRaft:
			return errors.New("the migration was finalized during the operation")
		case !s.Leads || s.Epoch != e:
			return errors.New("the active controller changed during the operation: check the status on the new active controller and retry")
		case s.State == driver.Stopped && s.rollbacks >= minRollbacks:
			return fmt.Errorf("the migration has stopped: %s", s.Reason)
		}
		select {
		case <-progressed:
		case <-ctx.Done():
			s := r.Status()
			return fmt.Errorf("the operation is still in progress (%v, last error %q): %w", s.State, s.Err, context.Cause(ctx))
		case <-r.done:
			return errors.New("this controller is shutting down")
		}
	}
}

// rollBack rolls back the migration from any state. It can be retried after an error.
//
//  1. It opens a transaction that blocks the metadata log, so that no change is acknowledged that ZooKeeper will not have.
//  2. It writes the remaining changes to ZooKeeper.
//  3. It deletes /controller and /migration in one ZooKeeper transaction.
//  4. It sets the log state to None.
//
// If the controller fails before step 4, the log is still in MIGRATION although ZooKeeper has been released, and the next leader enters Stopped.
//
// Steps 1 and 2 are skipped if the metadata copy is not committed, because the log then accepts no changes and ZooKeeper has not been written.
//
// force is the value of Action.Force.
func (t *term) rollBack(ctx context.Context, force bool) error {
	copied := t.runner.latestImage().ZkMigrationState() == int8(driver.Migration)
	if err := t.freeze(ctx, copied); err != nil {
		return err
	}
	if err := t.withSession(ctx, func(ctx context.Context) error { return t.release(ctx, copied, force) }); err != nil {
		return err
	}
	state := &record.ZkMigrationStateRecord{ZkMigrationState: int8(driver.None)}
	if !t.frozen {
		return t.append(ctx, state)
	}
	return t.append(ctx, state, &record.EndTransactionRecord{})
}

// freeze opens the rollback transaction. It first aborts any other open transaction, such as the metadata copy.
func (t *term) freeze(ctx context.Context, copied bool) error {
	latest, _ := t.runner.committed()
	if t.frozen = t.frozen && latest.Open; t.frozen { // the quorum aborts transactions that stay open too long
		return nil
	}
	if latest.Open {
		if err := t.abort(ctx); err != nil {
			return err
		}
	}
	if !copied {
		return nil
	}
	if err := inKRaftMode(t.runner.Status().KRaftMode); err != nil {
		return err
	}
	name := rollbackName
	if err := t.append(ctx, &record.BeginTransactionRecord{Name: &name}); err != nil {
		return err
	}
	t.frozen = true
	return nil
}

// release writes the remaining changes to ZooKeeper and releases the claim, unless the brokers already control ZooKeeper.
func (t *term) release(ctx context.Context, copied, force bool) error {
	if t.fence == nil {
		unclaimed, err := t.cleanUpIfUnclaimed(ctx, copied)
		if unclaimed || err != nil {
			return err
		}
		if err := t.acquire(ctx, kafka.NoEpoch, force); err != nil {
			return err
		}
	}
	if released, err := t.client.Released(ctx); released || err != nil {
		return err
	}
	if copied {
		if err := t.write(ctx, new(driver.Done)); err != nil {
			return err
		}
		// The controllers abort a transaction that is idle for too long. This record confirms that the transaction is still open and resets the timeout.
		if err := t.append(ctx, &record.NoOpRecord{}); err != nil {
			return err
		}
	}
	return t.client.Release(ctx, t.fence, t.epoch)
}

// cleanUpIfUnclaimed reports whether no KRaft controller holds /controller. In that case it only removes the leftovers of the migration, because the
// brokers may have changed the metadata since.
func (t *term) cleanUpIfUnclaimed(ctx context.Context, copied bool) (unclaimed bool, err error) {
	read, floor := t.client.ReadClusterState, kafka.NoEpoch
	if copied { // partition states may contain KRaft epochs
		read = func(ctx context.Context) (*znode.Tree, error) { return t.client.Read(ctx, nil) }
	}
	tree, err := read(ctx)
	if err != nil {
		return false, err
	}
	s := znode.Decode(tree)
	if s.Controller != nil && s.Controller.Value.KRaftEpoch >= 0 {
		return false, nil
	}
	if copied {
		floor = highestEpoch(s)
	}
	return true, t.client.CleanUp(ctx, floor)
}
