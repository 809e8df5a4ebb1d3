package core

import (
	"kvorum/internal/aging"
	"kvorum/internal/kafka"
	"kvorum/quorum/controller"
)

// timer is a periodic decision of the active controller.
type timer struct {
	name   string
	every  int64 // milliseconds
	due    int64 // milliseconds since the Unix epoch; 0 if not scheduled yet
	decide func(controller.Input) (controller.Decision, bool)
	// changes counts the applied decisions that had records. It may be nil.
	changes *int64
}

// newTimers returns the periodic decisions. If decide returns true, it has more work and must be called again immediately.
func (c *Core) newTimers() []timer {
	timers := []timer{
		{name: "fence expired brokers", every: c.sessionCheckMs(), decide: c.fenceExpired},
		{name: "sync the voter set with the Raft membership", every: voterCheckMs, decide: c.followMembership},
		{name: "raise the default replication factor", every: raiseCheckMs, decide: c.raiseReplication},
		{name: "store the history ID", every: voterCheckMs, decide: c.identifyHistory},
		{name: "expire delegation tokens", every: aging.ScaleMs(3_600_000), decide: once(controller.ExpireTokens), changes: &c.stats.TokenExpiries},
	}
	if c.cfg.MaxIdleMs > 0 {
		timers = append(timers, timer{name: "no-op", every: c.cfg.MaxIdleMs, decide: once(controller.NoOp)})
	}
	if c.cfg.BalanceIntervalMs > 0 {
		timers = append(timers, timer{name: "balance leaders", every: c.cfg.BalanceIntervalMs, decide: c.balanceLeaders, changes: &c.stats.LeaderRebalances})
	}
	if c.cfg.UncleanIntervalMs > 0 {
		timers = append(timers, timer{name: electionTimer, every: c.cfg.UncleanIntervalMs, decide: controller.ElectUnclean})
	}
	if s := &c.cfg.Settings; s.ZooKeeperMigration {
		timers = append(timers, timer{name: "reconcile copied partitions", every: s.SessionTimeoutMs, decide: controller.ReconcileCopiedPartitions})
	}
	return timers
}

// raiseCheckMs is the interval between searches for topics that can get more replicas. It shares the wakeups of the voter check.
const raiseCheckMs = voterCheckMs

func (c *Core) raiseReplication(in controller.Input) (controller.Decision, bool) {
	d := controller.RaiseReplication(in)
	if len(d.Records) > 0 {
		c.out.Notes = append(c.out.Notes, Note{Text: "raising the replication of topics that were created on fewer than three brokers",
			Attrs: []any{"records", len(d.Records)}})
	}
	return d, false
}

func (c *Core) identifyHistory(in controller.Input) (controller.Decision, bool) {
	return controller.IdentifyHistory(in, c.cfg.HistoryID, false), false
}

// electionTimer is the name of the timer that looks for partitions without a leader.
const electionTimer = "unclean elections"

// electSoon makes the election timer due now, so that an election does not wait for the timer's interval.
func (c *Core) electSoon() {
	for i := range c.timers {
		if c.timers[i].name == electionTimer {
			c.timers[i].due = c.now
		}
	}
}

// sessionCheckMs returns the interval between session expiry checks. It is short enough that fencing is late by at most a tenth of the session
// timeout.
func (c *Core) sessionCheckMs() int64 { return max(10, c.cfg.Settings.SessionTimeoutMs/20) }

func once(decide func(controller.Input) controller.Decision) func(controller.Input) (controller.Decision, bool) {
	return func(in controller.Input) (controller.Decision, bool) { return decide(in), false }
}

func (c *Core) fenceExpired(in controller.Input) (controller.Decision, bool) {
	if d, again := c.electDeferred(in); again || len(d.Records) > 0 {
		return d, true
	}
	d, id := controller.FenceExpired(in)
	if id == kafka.NoLeader {
		c.sessions.Prune(c.pending, c.now, c.cfg.Settings.SessionTimeoutMs)
		return d, false
	}
	c.stats.FencedBySession++
	c.recordFencing()
	if c.watchesDeaths() && c.pending.Broker(id).SupportsFastFailover() {
		c.failover.probations.recordFault(id, c.now)
	}
	c.note(false, "fencing broker %d: no heartbeat for %d ms", id, c.cfg.Settings.SessionTimeoutMs)
	return d, true
}

// compensateForPause extends broker sessions by the time that this controller was paused, because the brokers' heartbeats are still unread in its
// sockets. A pause is detected when the core wakes much later than it requested, or follows from recordFencing.
func (c *Core) compensateForPause() {
	var pauseMs int64
	if late := c.now - c.wakeAt; c.wakeAt > 0 && late > 2*c.sessionCheckMs() {
		pauseMs = late
	}
	if c.slowStepMs > 0 {
		pauseMs, c.slowStepMs = max(pauseMs, c.now-c.slowStepMs), 0
	}
	if c.role == active && pauseMs > 0 {
		c.sessions.ExtendAfterPause(pauseMs, c.now)
	}
}

// recordFencing makes the current step count as a pause if the cluster has many partitions. A fencing examines all of them, so the fencings of a large rack
// keep heartbeats waiting for longer than the session timeout. The healthy brokers would expire next, and their fencings would prolong the wait.
func (c *Core) recordFencing() {
	if c.pending.PartitionCount() >= c.limits.slowFencingPartitions {
		c.slowStepMs = c.now
	}
}

// maxTimerRounds limits the number of decisions per timer and step, so that a large rebalance cannot block requests. The remaining work runs in the
// next step.
const maxTimerRounds = 4

// runTimers runs the periodic decisions that are due.
func (c *Core) runTimers() {
	if c.role != active || c.transaction != nil {
		return
	}
	for i := range c.timers {
		t := &c.timers[i]
		if t.due == 0 {
			t.due = c.now + t.every
		}
		if c.now < t.due || c.bytes > c.limits.pendingBytes {
			continue
		}
		t.due = c.now + t.every
		for range maxTimerRounds {
			d, again := t.decide(c.input(controller.Caller{}))
			if err := c.apply(d); err != nil {
				c.note(true, "%s: %v", t.name, err)
				break
			}
			if t.changes != nil && len(d.Records) > 0 {
				*t.changes++
			}
			if !again {
				break
			}
			t.due = c.now
		}
	}
}

// nextWake returns the time at which the core must run next without an event.
func (c *Core) nextWake() int64 {
	next := c.parked.nextDeadline()
	if c.reclaimAt > 0 && (next == 0 || c.reclaimAt < next) {
		next = c.reclaimAt
	}
	if due := c.pacedUntilMs(); due > 0 && (next == 0 || due < next) {
		next = due
	}
	if due := c.nextVoterMs(); due > 0 && (next == 0 || due < next) {
		next = due
	}
	if due := c.nextProbe(); due > 0 && (next == 0 || due < next) {
		next = due
	}
	if due := c.deaths.nextMs(); due > 0 && (next == 0 || due < next) {
		next = due
	}
	if due := c.nextHangMs(); due > 0 && (next == 0 || due < next) {
		next = due
	}
	if c.role == active && c.transaction != nil && (next == 0 || c.transaction.dueMs < next) {
		next = c.transaction.dueMs
	}
	if c.role != active || c.bytes > c.limits.pendingBytes || c.transaction != nil {
		return next // runTimers, recover and runBalancer are suspended
	}
	if due := c.balancer.NextMs(); due > 0 && (next == 0 || due < next) {
		next = due
	}
	if due := c.nextFaultCheckMs(); due > 0 && (next == 0 || due < next) {
		next = due
	}
	if due := c.recoveries.nextMs(); due > 0 && (next == 0 || due < next) {
		next = due
	}
	for i := range c.timers {
		if due := c.timers[i].due; next == 0 || due < next {
			next = due
		}
	}
	return next
}
