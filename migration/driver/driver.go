package driver

import (
	"fmt"
	"slices"
	"time"

	"kvorum/internal/backoff"
	"kvorum/internal/kafka"
)

// State is the migration state of one controller.
type State int8

// The states. Their string forms are Apache Kafka's names, except for WaitForStart and the last three.
const (
	Inactive         State = iota // another controller is the leader
	WaitForQuorum                 // a controller in the quorum is not ready
	WaitForBrokers                // a broker has not yet registered in ZooKeeper mode
	WaitForStart                  // the operator has not started the migration yet
	BecomeController              // ZooKeeper is being claimed
	Copying                       // the migration transaction is being written
	Syncing                       // the whole image is being written to ZooKeeper
	DualWrite                     // each image is written to ZooKeeper and sent to ZooKeeper-mode brokers
	KRaft                         // the migration is finalized
	Stopped                       // operator action is required; see Status.Reason
	RollingBack                   // control of ZooKeeper is being returned to the brokers
	RolledBack                    // rollback is complete; this quorum cannot be reused
)

// String returns the name of the state.
func (s State) String() string {
	return [...]string{
		"INACTIVE", "WAIT_FOR_CONTROLLER_QUORUM", "WAIT_FOR_BROKERS", "WAIT_FOR_START", "BECOME_CONTROLLER",
		"ZK_MIGRATION", "SYNC_KRAFT_TO_ZK", "DUAL_WRITE", "KRAFT_MODE", "STOPPED", "ROLLING_BACK", "ROLLED_BACK",
	}[s]
}

// retryBackoff starts at the same delay as KRaftMigrationDriver. Its maximum is shorter than Apache Kafka's minute, because an operator is waiting.
var retryBackoff = backoff.Schedule{Initial: 100 * time.Millisecond, Max: 5 * time.Second}

// pollInterval is the interval between small ZooKeeper reads while waiting for brokers.
const pollInterval = 500 * time.Millisecond

// Driver is the migration state machine of one controller. The zero value is Inactive. It is not safe for concurrent use.
type Driver struct {
	state             State
	epoch             kafka.LeaderEpoch // epoch in which this controller is the leader
	log               Log
	zookeeper         ZooKeeper
	zookeeperRead     bool         // the zookeeper field was read in this epoch
	claimed           bool         // this controller has claimed ZooKeeper in this epoch
	busy              bool         // an Action is in progress
	waiting           bool         // a Retry is scheduled
	onCommand         bool         // wait for the operator's start command before claiming ZooKeeper
	started           bool         // the operator has sent the start command in this epoch
	rollbackRequested bool         // the operator has requested a rollback
	force             bool         // rollback from Stopped, which overrides another controller's claim
	failures          int          // consecutive failed actions
	written           kafka.Offset // last offset written to ZooKeeper in this epoch
	reason            string       // why the state is Stopped
}

// Status describes the state of a driver for the operator.
type Status struct {
	State       State
	Controllers []kafka.NodeID   // voters that are not ready yet
	Brokers     []kafka.BrokerID // ZooKeeper brokers that have not registered yet
	// Lag is the number of log offsets not yet written to ZooKeeper. It is set only in DualWrite.
	Lag    int64
	Reason string // why the state is Stopped, and what to do
}

// Status returns the current status of the migration.
func (d *Driver) Status() Status {
	s := Status{State: d.state, Reason: d.reason}
	switch d.state {
	case WaitForQuorum:
		s.Controllers = slices.Clone(d.log.Unready)
	case WaitForBrokers:
		s.Brokers = d.awaited()
	case DualWrite:
		s.Lag = int64(d.log.Offset - d.written)
	}
	return s
}

// Step processes an event and returns the effects to execute. It ignores events from an earlier epoch.
func (d *Driver) Step(e Event) []Effect {
	switch e := e.(type) {
	case Elected:
		*d = Driver{state: WaitForQuorum, epoch: e.Epoch, log: d.log, onCommand: e.OnCommand}
	case Deposed:
		*d = Driver{log: d.log}
	case Committed:
		d.commit(e.Log)
	case Retry:
		if e.Epoch != d.epoch {
			return nil
		}
		d.waiting = false
	case Start:
		if e.Epoch != d.epoch {
			return nil
		}
		d.started = true
		d.waiting = d.waiting && d.state != WaitForStart
	case RollBack:
		if e.Epoch != d.epoch {
			return nil
		}
		if d.state == Stopped {
			*d = Driver{state: RollingBack, epoch: d.epoch, log: d.log, force: true}
		}
		d.rollbackRequested, d.waiting = true, false
	case Done:
		if e.Epoch != d.epoch || !d.busy {
			return nil
		}
		return d.done(e)
	default:
		panic(fmt.Sprintf("driver: unknown event %T", e))
	}
	return d.next()
}

// commit keeps the latest known state of the log. Action results and commits arrive by different paths and may be reordered.
func (d *Driver) commit(l Log) {
	if l.Offset >= d.log.Offset {
		d.log = l
	}
}

// done processes the result of an Action.
func (d *Driver) done(e Done) []Effect {
	d.busy = false
	d.commit(e.Log)
	if d.state == KRaft {
		return nil
	}
	if e.ClaimLost {
		d.stop("another controller has claimed ZooKeeper: stop whichever of the two should not control this cluster, then resume this migration")
		return nil
	}
	if e.Failed {
		d.zookeeperRead = d.claimed // until the claim succeeds, ZooKeeper may change and must be reread
		d.waiting, d.failures = true, d.failures+1
		return []Effect{RetryIn{After: retryBackoff.Delay(d.failures), Epoch: d.epoch}}
	}
	switch d.state {
	case WaitForBrokers, WaitForStart:
		d.zookeeper, d.zookeeperRead = e.ZooKeeper, true
		return d.next() // The backoff keeps growing, because this read precedes every retry of a failed claim.
	case BecomeController:
		d.claimed = true
	case RollingBack:
		d.state = RolledBack
		return nil
	case Syncing, DualWrite:
		d.written = e.Written
		d.state, d.failures = DualWrite, 0
		return append([]Effect{Publish{Offset: e.Written}}, d.next()...)
	}
	d.failures = 0
	return d.next()
}

// next chooses the next action from the known state of the log and of ZooKeeper.
func (d *Driver) next() []Effect {
	switch d.state {
	case Inactive, Stopped, KRaft, RolledBack:
		return nil
	}
	if d.log.State == PostMigration {
		d.state = KRaft // the result of an Action in progress is ignored
		return nil
	}
	if d.busy || d.waiting {
		return nil
	}
	if d.rollbackRequested {
		return d.act(RollingBack, Release)
	}
	if !d.claimed {
		return d.advanceToClaim()
	}
	switch {
	case d.log.State == None:
		d.stop("the metadata log is not in migration mode, but a migration from ZooKeeper is in progress: reformat the controllers before the next migration")
		return nil
	case d.log.State == Migration && d.state == DualWrite:
		if d.log.Offset > d.written && !d.log.Open { // during an open transaction, the image predates the transaction
			return d.act(DualWrite, Mirror)
		}
		return nil
	case d.log.State == Migration:
		return d.act(Syncing, Mirror)
	case d.log.Open:
		return d.act(Copying, Abort)
	default:
		return d.act(Copying, Copy)
	}
}

// advanceToClaim runs the states up to and including the claim of ZooKeeper.
func (d *Driver) advanceToClaim() []Effect {
	look := WaitForBrokers
	if d.state == WaitForStart {
		look = WaitForStart // polling does not change the state
	}
	d.state = WaitForQuorum
	if d.log.State == None {
		return nil // the log's first records are not committed yet, or migration is not enabled
	}
	if d.log.State == PreMigration && len(d.log.Unready) > 0 {
		return nil
	}
	if !d.zookeeperRead {
		return d.act(look, ReadState)
	}
	d.state = WaitForBrokers
	if reason := d.contradiction(); reason != "" {
		d.stop(reason)
		return nil
	}
	if d.log.State == PreMigration && len(d.awaited()) > 0 {
		return d.pollLater()
	}
	if d.needsStartCommand() {
		d.state = WaitForStart
		return d.pollLater()
	}
	return d.act(BecomeController, Claim)
}

// pollLater schedules another read of ZooKeeper, because brokers may register or leave.
func (d *Driver) pollLater() []Effect {
	d.zookeeperRead, d.waiting = false, true
	return []Effect{RetryIn{After: pollInterval, Epoch: d.epoch}}
}

// needsStartCommand reports whether the operator must start the migration before ZooKeeper is claimed. If a previous controller has already claimed
// ZooKeeper, the cluster has no other controller, so the migration continues without the command.
func (d *Driver) needsStartCommand() bool {
	return d.onCommand && !d.started && d.log.State == PreMigration && !d.zookeeper.held()
}

// contradiction returns an explanation if ZooKeeper and the metadata log belong to different migrations, and "" otherwise. In the first case Apache
// Kafka continues and copies the metadata again. In the second case it stops silently.
//
// A log that has the metadata copy is consistent with a /migration that has no offset, as long as /controller still names a KRaft controller. It
// means that a controller failed between the two writes. After a rollback, /controller no longer names a KRaft controller.
func (d *Driver) contradiction() string {
	switch z := d.zookeeper; {
	case d.log.State == PreMigration && z.Migration.Copied():
		return fmt.Sprintf("/migration records a metadata copy by controller %d (offset %d), but the metadata log has no copy: another quorum is migrating or "+
			"has migrated this cluster; end that migration, or delete /migration after rolling it back", z.Migration.ControllerID, z.Migration.Offset)
	case d.log.State == Migration && !z.held():
		return "the metadata log has a copy of ZooKeeper, but /controller does not name a KRaft controller: the migration was rolled back; reformat the " +
			"controllers before the next migration"
	}
	return ""
}

// awaited returns the brokers in ZooKeeper that have not registered with the controller in ZooKeeper mode.
func (d *Driver) awaited() []kafka.BrokerID {
	var out []kafka.BrokerID
	for _, b := range d.zookeeper.Brokers {
		if !slices.Contains(d.log.ZooKeeperMode, b) {
			out = append(out, b)
		}
	}
	return out
}

func (d *Driver) act(s State, k ActionKind) []Effect {
	d.state, d.busy = s, true
	return []Effect{Action{Kind: k, Epoch: d.epoch, Force: d.force}}
}

func (d *Driver) stop(reason string) { d.state, d.reason = Stopped, reason }
