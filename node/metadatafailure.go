package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"kvorum/metadatalog/nodedir"
	"kvorum/quorum/raft"
)

// ErrRestart is returned by Run if the node can repair its metadata log only in a new process. Pebble and dragonboat cannot be closed
// after a failed read or write.
var ErrRestart = errors.New("restart the process to repair the metadata log")

// abandonAfter is how long the roles may take to stop after the metadata log has failed. Abandoning them is as safe as a kill.
const abandonAfter = 5 * time.Second

// runAndRepair runs the roles, and repairs a metadata log that they cannot open. The loop ends because a repair is not repeated within repairInterval,
// and a controller that has rejoined is no longer empty.
func (n *running) runAndRepair(ctx context.Context, end context.CancelCauseFunc) error {
	pending, err := readRepair(pendingRepairPath(n.cfg))
	if err != nil {
		return err
	}
	for {
		if pending != nil {
			repair := n.repairMetadata
			if pending.Empty {
				repair = n.rejoinEmpty
			}
			if err := repair(ctx, pending); err != nil {
				return err
			}
		}
		if pending, err = n.runUntilFailure(ctx, end); pending == nil {
			return err
		}
	}
}

// runUntilFailure runs the roles until they stop or the metadata log fails. It returns a repair if the metadata log is closed, and is
// corrupt or empty.
func (n *running) runUntilFailure(ctx context.Context, end context.CancelCauseFunc) (*repairRecord, error) {
	roles, stop := context.WithCancel(ctx)
	defer stop()
	n.integrity.reset()
	ended := make(chan error, 1)
	go func() { ended <- n.runLocked(roles, end) }()
	select {
	case err := <-ended:
		if exists, ok := errors.AsType[*raft.QuorumExistsError](err); ok {
			return newRejoin(exists), nil
		}
		switch opened := n.integrity.files.Load() != nil; {
		case !opened && errors.Is(err, nodedir.ErrCorrupt):
			return newRepair(err), nil
		case opened && err != nil:
			return nil, n.diagnose(ctx, err)
		}
		return nil, err
	case err := <-n.integrity.failed:
		stop()
		abandon := time.After(abandonAfter)
		if !errors.Is(err, nodedir.ErrCorrupt) {
			err = fmt.Errorf("the metadata log in %s has failed; check the disk and start the node again: %w", metadataDir(n.cfg), err)
		}
		err = n.diagnose(ctx, err)
		select {
		case <-ended: //nolint:errcheck // The roles can only report a consequence of the failure.
		case <-abandon:
		}
		return nil, err
	}
}

// runLocked is like run, but a node without a broker locks its metadata log directory, so that commands can tell that it is running. A broker locks its
// log directories itself. The lock ends with the roles, because a repair takes it again.
func (n *running) runLocked(ctx context.Context, end context.CancelCauseFunc) error {
	if n.cfg.Broker == nil {
		lock, err := lockMetadataDir(n.cfg)
		if err != nil {
			return err
		}
		defer lock.Close()
	}
	return n.run(ctx, end)
}

// diagnose decides whether corruption has caused a failure. If so, it schedules a repair for the next process. Otherwise it returns the failure.
func (n *running) diagnose(ctx context.Context, failure error) error {
	damage := failure
	if !errors.Is(damage, nodedir.ErrCorrupt) {
		damage = n.integrity.check(context.WithoutCancel(ctx))
	}
	if !errors.Is(damage, nodedir.ErrCorrupt) {
		return failure
	}
	if err := n.scheduleRepair(damage); err != nil {
		return n.cannotRepair(newRepair(damage), err)
	}
	return ErrRestart
}
