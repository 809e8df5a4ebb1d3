package run

import (
	"fmt"
	"slices"
	"time"

	"kvorum/internal/kafka"
	"kvorum/migration/convert"
	"kvorum/migration/driver"
	"kvorum/migration/zkbroker"
	"kvorum/migration/znode"
)

// Status is the migration status of one controller.
type Status struct {
	driver.Status
	Leads bool
	Epoch kafka.LeaderEpoch // epoch in which this controller was last the leader
	// Offset is the last committed offset, and LogState is the migration state at that offset.
	Offset   kafka.Offset
	LogState driver.LogState
	// ZooKeeperMode and KRaftMode list the registered brokers in each mode, sorted by ID.
	ZooKeeperMode, KRaftMode []kafka.BrokerID

	// The remaining fields apply to the current leader epoch.

	// Action is the step in progress, or "" if there is none. Since is its start time.
	Action string
	Since  time.Time
	// Err is the error of the last step, or "" if it succeeded. A failed step is retried.
	Err string
	// Read is the number of znodes read for the metadata copy.
	Read int
	// ControllerEpoch is the /controller_epoch of this controller's claim, or 0 before the claim.
	ControllerEpoch int32
	// Written is the last offset written to ZooKeeper, or -1 if nothing has been written in this epoch.
	Written kafka.Offset
	// BrokerSync reports how much metadata each broker in ZooKeeper mode has received.
	BrokerSync []zkbroker.Status

	sender    *zkbroker.Sender
	outdated  []znode.Problem // znodes that the last write left out of date
	rollbacks int             // number of RollBack calls processed before this status
}

// Status returns the migration status as known to this controller.
func (r *Runner) Status() Status {
	r.mu.Lock()
	s, latest := r.status, r.latest
	r.mu.Unlock()
	s.Offset = latest.Offset
	if im := latest.Image; im != nil {
		s.LogState = driver.LogState(im.ZkMigrationState())
		for b := range im.Brokers() {
			if b.IsMigratingZkBroker {
				s.ZooKeeperMode = append(s.ZooKeeperMode, b.ID)
			} else {
				s.KRaftMode = append(s.KRaftMode, b.ID)
			}
		}
	}
	if s.sender != nil {
		s.BrokerSync, s.sender = s.sender.Status(), nil
	}
	return s
}

// maxOnlyInLog limits the number of items that OnlyInLog lists.
const maxOnlyInLog = 100

// OnlyInLog describes the metadata that a rollback would lose because dual write cannot store it. The result is sorted and is never nil.
func (r *Runner) OnlyInLog() []string {
	items, s := []string{}, r.Status()
	if s.LogState != driver.Migration {
		return items
	}
	for _, p := range slices.Concat(convert.Unstorable(r.latestImage()), s.outdated) {
		items = append(items, fmt.Sprintf("%.300s: %.500v", p.Path, p.Err))
	}
	slices.Sort(items)
	if more := len(items) - maxOnlyInLog; more > 0 {
		return append(items[:maxOnlyInLog], fmt.Sprintf("and %d more, which kvorum migrate verify lists", more))
	}
	return items
}

// publish updates the status with the loop's state.
func (r *Runner) publish(s driver.Status, leads bool, epoch kafka.LeaderEpoch) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.status.Status, r.status.Leads, r.status.Epoch = s, leads, epoch
	if !r.rollback {
		r.status.rollbacks = r.rollbacks
	}
	close(r.progressed)
	r.progressed = make(chan struct{})
}

// forget resets the status after leadership is lost.
func (r *Runner) forget() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.current, r.status = nil, Status{Written: kafka.NoOffset}
}

// updateStatus applies change to the status if t is still the current term.
func (r *Runner) updateStatus(t *term, change func(*Status)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.current == t {
		change(&r.status)
	}
}
