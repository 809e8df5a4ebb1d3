package core

import (
	"fmt"
	"math/rand/v2"

	"kvorum/internal/kafka"
	"kvorum/listener/quota"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/replay"
	"kvorum/quorum/balancer"
	"kvorum/quorum/controller"
)

// These limits bound resources that a peer can cause to grow.
const (
	// maxPendingBytes limits the batches that are decided but not yet committed. If the quorum is slow, further requests are rejected instead of filling
	// memory.
	maxPendingBytes = 64 << 20
	// maxReplicas limits the number of observers tracked for DescribeQuorum. It exceeds the broker count of any cluster, and guards against clients that
	// make up IDs.
	maxReplicas = 4096
	// maxProposalBytes limits the size of one Raft proposal. Proposals of about 1 MiB do not delay heartbeats (measured with dragonboat).
	maxProposalBytes = 1 << 20
)

// limits holds the limits that simulations lower so that small workloads reach them.
type limits struct {
	pendingBytes, proposalBytes int
	// batchRecords and batchBytes limit one batch. atomicBytes limits a batch that must not be split.
	batchRecords, batchBytes, atomicBytes int
	// slowFencingPartitions is the number of partitions from which a fencing delays heartbeats noticeably.
	slowFencingPartitions int
}

var defaultLimits = limits{
	pendingBytes: maxPendingBytes, proposalBytes: maxProposalBytes,
	batchRecords: maxBatchRecords, batchBytes: maxBatchBytes, atomicBytes: maxAtomicBytes,
	slowFencingPartitions: 100_000,
}

// role is a controller's state. The transitions are follower → claiming → activating → active, and from any state back to follower when Raft
// leadership is lost.
type role int

const (
	follower   role = iota // another node is the leader, or there is none
	claiming               // this node is the Raft leader and its claim is in flight
	activating             // the claim is committed, but the log is not yet folded up to it
	active                 // this node is the active controller
)

// Config configures a Core.
type Config struct {
	Self        kafka.NodeID
	DirectoryID kafka.DirectoryID
	// Incarnation is this process's incarnation ID in RegisterControllerRecord.
	Incarnation kafka.UUID
	// Endpoints are this controller's advertised listeners.
	Endpoints []image.Endpoint
	// Voters is the initial voter set from formatting, which is written at the start of an empty log. It is empty on a controller that joins an existing
	// quorum.
	Voters record.KRaftVoters
	// RaftAddress is the host:port at which other controllers reach this controller's Raft listener. It is empty if the address must not be advertised.
	RaftAddress string
	// Bootstrap holds the first records to write to an empty log.
	Bootstrap []record.Message
	Settings  controller.Settings
	// HistoryID is a random ID that this controller gives to a log that has none. If it is zero, the log remains without an ID.
	HistoryID kafka.UUID
	// MaxIdleMs is metadata.max.idle.interval.ms. Zero disables NoOpRecords.
	MaxIdleMs int64
	// Authors enables recording in the log which client requested each change.
	Authors bool
	// PropagationWaitMs limits how long a reply waits for every unfenced broker to apply its records. Zero disables the wait.
	PropagationWaitMs int64
	// InterBrokerListener names the broker listener to probe for the applied metadata offset. If brokers lack it or it uses TLS, another listener is
	// probed. CanUseInterBroker is true if this node can connect to it regardless of its security protocol.
	InterBrokerListener string
	CanUseInterBroker   bool
	// BalanceIntervalMs is leader.imbalance.check.interval.seconds in milliseconds, or 0 if auto.leader.rebalance.enable is false.
	BalanceIntervalMs int64
	// UncleanIntervalMs is unclean.leader.election.interval.ms.
	UncleanIntervalMs int64
	// MaxParked limits the number of replies waiting for a commit or for brokers (kvorum.controller.max.inflight). Each holds a request and a response
	// in memory.
	MaxParked int
	// BatchRecords limits the number of records per batch when a decision is split. The maximum, and the default if it is 0, is Kafka's 10,000. Only
	// simulations need a lower value.
	BatchRecords int
	// MutationWindow holds controller.quota.window.num and controller.quota.window.size.seconds. The zero value selects Kafka's defaults.
	MutationWindow quota.Window
	// Seed seeds the random number generator that decisions use.
	Seed [2]uint64
}

// Core is the controller's event loop as a deterministic state machine. It is owned by one shell and is not safe for concurrent use.
type Core struct {
	cfg    Config
	limits limits
	role   role
	term   uint64 // the Raft term that this node has claimed or is claiming; 0 as a follower
	// raftTerm is the term in which Raft reports this node as leader, or 0 if it is not the leader. reclaimAt is when to claim that term again, or 0 if
	// no retry is needed.
	raftTerm  uint64
	reclaimAt int64
	wakeAt    int64 // deadline for the next step, or 0 for none
	// slowStepMs is the start of the previous step if its duration must not count against broker sessions, and otherwise 0.
	slowStepMs int64
	rand       *rand.Rand
	mutations  mutations

	// Committed state.
	replay *replay.Replayer
	epoch  kafka.LeaderEpoch // epoch of the latest applied claim
	leader kafka.NodeID
	voters *record.KRaftVoters
	kraft  int16

	// State of the active controller. Invariant: pending is the committed image with all of queue folded in, and next is the offset after the last
	// queued batch.
	claimEpoch kafka.LeaderEpoch
	claimEnd   kafka.Offset
	pending    *image.Image
	next       kafka.Offset
	queue      []pendingBatch
	inFlight   int // number of queued batches in the append in flight, or 0
	bytes      int // total size of queue
	// nextExpansionMs is the earliest time of the next proposal that only expands ISRs.
	nextExpansionMs int64
	// nextVoters is the latest voter set, including uncommitted ones in queue.
	nextVoters *record.KRaftVoters
	// transaction is the open metadata transaction of a ZooKeeper migration, or nil.
	transaction *openTransaction

	// members holds the directory IDs of the Raft voters from the last Membership event. It is nil before the first.
	members  map[kafka.NodeID]kafka.DirectoryID
	reconfig reconfig

	sessions   *controller.Sessions
	deaths     deathWatch
	hangs      hangWatch
	failover   failover
	alarms     falseAlarms
	recoveries recoveries
	rivals     rivals
	balancer   *balancer.Balancer
	balanced   *balancer.View // the view in the last published state
	memo       controller.Memo
	parked     parkedReplies
	receipts   receipts
	replicas   replicaPositions
	// local is the broker in this process, or kafka.NoLeader if there is none. That broker has applied all records below localEnd.
	local    kafka.BrokerID
	localEnd kafka.Offset
	brokers  observedBrokers
	timers   []timer
	// rejectionLoggedMs holds when a rejected registration was last logged. Its keys are limited to the IDs of decommissioned brokers.
	rejectionLoggedMs map[kafka.BrokerID]int64

	committedBytes int64
	stats          Stats
	out            *Effects // effects of the current step
	now            int64    // time of the current step
	wallAheadMs    int64    // see SetWallClock
	peerWallMs     int64    // see SetWallClock
	changed        bool     // the public state changed in this step
}

// pendingBatch is a batch that has been decided but not yet committed.
type pendingBatch struct {
	end  kafka.Offset
	data []byte
	noOp bool // the batch contains only a no-op record
	// expandsISRs is true if the batch only adds replicas to ISRs.
	expandsISRs bool
}

// New returns a core with empty state. The caller must first feed it a Loaded event, or Committed events starting at offset 0.
func New(cfg Config) *Core {
	c := &Core{
		cfg:      cfg,
		limits:   defaultLimits,
		rand:     rand.New(rand.NewPCG(cfg.Seed[0], cfg.Seed[1])),
		epoch:    0,
		leader:   kafka.NoNode,
		sessions: controller.NewSessions(),
		replicas: newReplicaPositions(),
		failover: newFailover(),
		receipts: newReceipts(),
		local:    kafka.NoLeader,
		brokers:  observedBrokers{image: image.Empty(), preferred: cfg.InterBrokerListener, canAuthenticate: cfg.CanUseInterBroker},
	}
	if cfg.BatchRecords > 0 {
		c.limits.batchRecords = min(cfg.BatchRecords, maxBatchRecords)
	}
	c.mutations = newMutations(cfg.MutationWindow)
	c.alarms.accusations = map[kafka.BrokerID]accusation{}
	c.rejectionLoggedMs = map[kafka.BrokerID]int64{}
	c.replay = replay.New(c.observeControl)
	c.timers = c.newTimers()
	c.balancer = balancer.New(balancerLoop{c})
	return c
}

// Step processes one event at time nowMs, in milliseconds since the Unix epoch, and returns the effects to execute. An error means that the committed
// log cannot be applied. The controller must then stop, because its state is no longer known.
func (c *Core) Step(nowMs int64, ev Event) (Effects, error) {
	var out Effects
	c.out, c.now, c.changed = &out, nowMs, false
	c.stats.EventsHandled++
	c.compensateForPause()
	var err error
	switch ev := ev.(type) {
	case Leadership:
		c.stepLeadership(ev)
	case Claimed:
		c.stepClaimed(ev)
	case Appended:
		c.stepAppended(ev)
	case Committed:
		err = c.stepCommitted(ev)
	case Loaded:
		c.stepLoaded(ev)
	case StoredClaim:
		c.stepStoredClaim(ev)
	case Request:
		c.stepRequest(ev)
	case MigrationBatch:
		c.stepMigrationBatch(ev)
	case Cancelled:
		c.parked.cancel(ev.ID)
		c.recoveries.cancel(ev.ID)
		c.cancelVoterRequest(ev.ID)
	case Fetched:
		c.stepFetched(ev)
	case Fetches:
		for _, f := range ev {
			c.stepFetched(f)
		}
	case Probed:
		c.stepProbed(ev)
	case Applied:
		c.local, c.localEnd = ev.Broker, max(c.localEnd, ev.End)
	case ConnectionEnded:
		c.stepConnectionEnded(ev)
	case Dialed:
		c.stepDialed(ev)
	case LogsReported:
		c.stepLogsReported(ev)
	case Membership:
		c.stepMembership(ev)
	case QuorumChanged:
		c.stepQuorumChanged(ev)
	case BalancerResult:
		c.balancer.Accept(c.now, ev.Result)
	case Tick:
	default:
		panic(fmt.Sprintf("core: unknown event %T", ev))
	}
	if err != nil {
		return out, err
	}
	c.reclaim()
	c.watchFalseAlarms()
	c.watchHangs()
	c.watchDeaths()
	c.watchFaults()
	c.abortIdle()
	c.runTimers()
	c.recover()
	c.reconcileVoters()
	c.runBalancer()
	c.propose()
	c.release()
	c.probe()
	out.WakeAtMs, c.wakeAt = c.nextWake(), 0
	if out.WakeAtMs > 0 {
		c.wakeAt = max(out.WakeAtMs, nowMs)
	}
	if c.changed {
		out.State = c.State()
	}
	return out, nil
}

// SetWallClock sets how far the wall clock is ahead of the time that Step receives, which must not jump, and a time that another node has reported.
func (c *Core) SetWallClock(aheadMs, peerMs int64) { c.wallAheadMs, c.peerWallMs = aheadMs, peerMs }

func (c *Core) wallMs() int64 { return c.now + c.wallAheadMs }

// committed returns the committed image.
func (c *Core) committed() *image.Image { return c.replay.Image() }

// end returns the exclusive end offset of the committed log.
func (c *Core) end() kafka.Offset { return c.replay.NextOffset() }

// State returns the current public state. Step also returns it whenever it changes.
func (c *Core) State() *State {
	_, open := c.replay.InTransaction()
	return &State{
		OpenTransaction: open,

		Active:         c.role == active,
		Epoch:          c.epoch,
		Leader:         c.leader,
		Image:          c.committed(),
		End:            c.end(),
		Voters:         c.voters,
		KRaftVersion:   c.kraft,
		CommittedBytes: c.committedBytes,
		SilentReplicas: c.recoveries.silent,
		Rivals:         c.rivals.confirmed,

		UnprobedBrokers:  c.unprobed(),
		MonitoredBrokers: c.deaths.monitored(),
		Demoted:          c.failover.demoted,
		DeposedEnd:       c.failover.deposedEnd,
		Balancer:         c.balanced,

		FastFailoverSuspended: c.alarms.suspended,

		Stats: c.stats,
	}
}

// note adds a log message to the effects.
func (c *Core) note(isError bool, format string, args ...any) {
	c.out.Notes = append(c.out.Notes, Note{Error: isError, Text: fmt.Sprintf(format, args...)})
}
