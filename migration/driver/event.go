package driver

import (
	"time"

	"kvorum/internal/kafka"
	"kvorum/migration/znode"
)

// LogState is the state stored in a ZkMigrationStateRecord.
type LogState int8

// The values of ZkMigrationState, except for 4 (ZK), which no controller writes.
const (
	None          LogState = 0 // the cluster is not migrating from ZooKeeper
	Migration     LogState = 1 // the log contains the metadata copy
	PreMigration  LogState = 2 // the log is waiting for the metadata copy
	PostMigration LogState = 3 // the migration is finalized
)

// Log is the driver's view of the committed metadata log. The caller must not modify its slices after passing it to the driver.
type Log struct {
	Offset kafka.Offset
	State  LogState
	// Open is true if a metadata transaction has started and has not yet ended or been aborted.
	Open bool
	// Unready lists the voters that have not registered as ready for migration (zkMigrationReady).
	Unready []kafka.NodeID
	// ZooKeeperMode lists the brokers that are registered in ZooKeeper mode. It includes fenced brokers, because a broker stays fenced until it receives
	// its partitions.
	ZooKeeperMode []kafka.BrokerID
}

// ZooKeeper is the driver's view of ZooKeeper.
type ZooKeeper struct {
	Migration     znode.Migration // znode.NoMigration if /migration does not exist
	Controller    znode.Controller
	HasController bool // /controller exists
	// Brokers lists the brokers in /brokers/ids and the brokers in any partition assignment.
	Brokers []kafka.BrokerID
}

// held reports whether a KRaft controller has claimed ZooKeeper. Its /controller znode remains after it fails; only a rollback or a competing
// controller replaces the znode.
func (z ZooKeeper) held() bool { return z.HasController && z.Controller.KRaftEpoch >= 0 }

// Event is an input to the driver.
type Event interface{ event() }

// Elected reports that this controller is the leader of the quorum in an epoch. Sending it again for the same epoch makes a Stopped driver reevaluate
// the state, after the operator has fixed the problem.
type Elected struct {
	Epoch kafka.LeaderEpoch
	// OnCommand makes the driver wait for Start before it claims ZooKeeper.
	OnCommand bool
}

// Deposed reports that this controller is no longer the leader.
type Deposed struct{}

// Committed reports the latest committed state of the metadata log.
type Committed struct{ Log Log }

// Retry reports that the delay requested by a RetryIn has elapsed.
type Retry struct{ Epoch kafka.LeaderEpoch }

// Start reports that the operator wants the migration to start. It applies only to the current epoch. It has no effect on a migration that starts
// automatically or has already started.
type Start struct{ Epoch kafka.LeaderEpoch }

// RollBack reports that the operator wants to roll back to ZooKeeper. The driver starts no other action afterward. A Stopped driver also accepts this
// event.
type RollBack struct{ Epoch kafka.LeaderEpoch }

// Done reports the result of an Action. The shell sends it after everything that the action appended to the log has been committed or rejected, and
// Log is the committed state at that point. A failure needs no further detail, because the driver reevaluates the state and continues from there.
type Done struct {
	Epoch  kafka.LeaderEpoch // epoch of the Action
	Failed bool
	// ClaimLost is true if the action failed because another controller has claimed ZooKeeper. This controller may claim it again only after the next
	// Elected event.
	ClaimLost bool
	Log       Log
	ZooKeeper ZooKeeper    // result of ReadState
	Written   kafka.Offset // result of Mirror: offset of the image that ZooKeeper now holds
}

func (Elected) event()   {}
func (Deposed) event()   {}
func (Committed) event() {}
func (Retry) event()     {}
func (Start) event()     {}
func (RollBack) event()  {}
func (Done) event()      {}

// Effect is an output of the driver that the shell must execute.
type Effect interface{ effect() }

// Action is work whose result is reported with Done. At most one is in progress at a time. After Deposed, the action is abandoned without a result.
type Action struct {
	Kind  ActionKind
	Epoch kafka.LeaderEpoch
	// Force applies to Release and is true if the migration was Stopped. The rollback then overrides the claim of any other KRaft controller, regardless
	// of its epoch.
	Force bool
}

// ActionKind is the type of an Action.
type ActionKind int8

// The action kinds.
const (
	ReadState ActionKind = iota // read the migration state from ZooKeeper
	Claim                       // write /controller and /migration; see zk.Client.Claim
	Abort                       // abort the open metadata transaction
	Copy                        // read ZooKeeper and commit the migration transaction, which ends in MIGRATION
	Mirror                      // write the latest image to ZooKeeper; see mirror.Mirror.Apply
	// Release performs a rollback. In order, it stops changes to the metadata log, writes the remaining changes to ZooKeeper, returns control of
	// ZooKeeper to the brokers, and sets the log state to None.
	Release
)

// String returns the name of the kind.
func (k ActionKind) String() string {
	return [...]string{"look", "claim", "abort", "copy", "mirror", "give back"}[k]
}

// Publish sends the latest image that has been written to ZooKeeper to the brokers in ZooKeeper mode (zkbroker.Sender.Publish). It has no result.
type Publish struct{ Offset kafka.Offset }

// RetryIn schedules a Retry, replacing any that is already scheduled.
type RetryIn struct {
	After time.Duration
	Epoch kafka.LeaderEpoch
}

func (Action) effect()  {}
func (Publish) effect() {}
func (RetryIn) effect() {}
