package core

import (
	"kvorum/internal/kafka"
	"kvorum/quorum/controller"
)

// This file connects deathWatch and hangWatch to the core. It forwards events to them, and fences a broker that is proven dead by writing the same
// records as for any other fencing.

// watchesDeaths reports whether brokers are fenced as soon as they are proven dead.
func (c *Core) watchesDeaths() bool { return c.role == active && c.cfg.Settings.FenceOnDeath }

// recordContact records a heartbeat or registration that arrived on a connection.
func (c *Core) recordContact(id kafka.BrokerID, epoch kafka.BrokerEpoch, conn uint64) {
	b := c.pending.Broker(id)
	if !c.watchesDeaths() || b == nil || b.Epoch != epoch {
		return
	}
	c.hangs.recordContact(id, c.now, c.cfg.Settings.SessionTimeoutMs)
	before := c.deaths.brokers[id].monitored()
	c.out.Dials = append(c.out.Dials, c.deaths.recordContact(b, conn)...)
	c.changed = c.changed || c.deaths.brokers[id].monitored() != before
}

func (c *Core) stepConnectionEnded(ev ConnectionEnded) {
	if !c.watchesDeaths() {
		return
	}
	c.changed = true // MonitoredBrokers
	id, closed := c.deaths.ended(c.pending, c.now, ev.Connection, ev.ByPeer)
	switch b := c.pending.Broker(id); {
	case !closed:
	case b.Fenced:
		c.sessions.MarkExited(id, b.Epoch)
	default:
		c.sessions.MarkDisconnected(id, b.Epoch)
	}
}

func (c *Core) stepDialed(ev Dialed) {
	if !c.watchesDeaths() {
		c.deaths.surveyed(ev)
		return
	}
	c.changed = true // MonitoredBrokers
	if dead := c.deaths.dialed(c.now, ev); dead != kafka.NoLeader {
		if c.fenceDead(dead, ev.Epoch, provenDead) {
			c.stats.FencedOnDeath++
		}
		return
	}
	if c.watchesHangs() && c.hangs.checkFinished(c.now, c.cfg.Settings.SessionTimeoutMs, ev) &&
		c.fenceDead(ev.Broker, ev.Epoch, provenHanging) {
		c.stats.FencedHanging++
	}
}

// fenceReason explains, in log messages, why a broker is fenced before its session expires.
type fenceReason string

const (
	provenDead        fenceReason = "it closed its connection and all of its listeners refused connections twice"
	provenHanging     fenceReason = "its process is hanging (its host accepts connections, but the process does not respond)"
	provenUnreachable fenceReason = "neither this controller nor other brokers can reach it"
)

// fenceDead fences a broker that is proven dead, hanging or unreachable. It does nothing if the evidence suggests that this controller is the one that is
// isolated or that the cluster is overloaded, or if too much data is waiting to commit. The broker is then fenced when its session expires.
func (c *Core) fenceDead(id kafka.BrokerID, epoch kafka.BrokerEpoch, why fenceReason) bool {
	if why != provenDead && c.alarms.suspended {
		return false
	}
	if c.majoritySuspected(why) {
		c.note(true, "broker %d appears to be down (%s), but so do most brokers: this controller may be partitioned from them; brokers will be fenced only when "+
			"their sessions expire", id, why)
		return false
	}
	if c.bytes > c.limits.pendingBytes || c.transaction != nil {
		return false
	}
	d, ok := controller.FenceDead(c.input(controller.Caller{}), id, epoch)
	if !ok {
		return false
	}
	if err := c.apply(d); err != nil {
		c.note(true, "failed to fence broker %d (%s): %v", id, why, err)
		return false
	}
	c.recordFencing()
	presume := c.sessions.PresumeDead
	if why != provenDead {
		c.hangs.recordFenced(id, c.now)
		presume = c.sessions.PresumeHanging
	}
	until := presume(id, c.now, c.cfg.Settings.SessionTimeoutMs)
	c.deaths.brokers[id].fencedMs = c.now
	if c.pending.Broker(id).SupportsFastFailover() {
		c.failover.probations.recordFault(id, c.now)
	}
	c.note(false, "fencing broker %d: %s; delaying elections that may lose data by %d ms", id, why, max(0, until-c.now))
	return true
}

// majoritySuspected reports whether most brokers appear to be down. A silent broker is checked again, so brokers that are merely late may postpone its
// fencing. A crash is proven only once.
func (c *Core) majoritySuspected(why fenceReason) bool {
	return c.deaths.majoritySuspected(c.pending, c.now, c.cfg.Settings.SessionTimeoutMs, func(id kafka.BrokerID) bool {
		return c.hangs.hangs(id) || why != provenDead && c.hangs.late(id, c.now)
	})
}

// watchesHangs reports whether hanging brokers are fenced.
func (c *Core) watchesHangs() bool { return c.watchesDeaths() && c.cfg.Settings.HangTimeoutMs > 0 }

// noteSteady records a Fetch from a broker that fetches continuously.
func (c *Core) noteSteady(ev Fetched) {
	if !ev.Steady || !c.watchesHangs() {
		return
	}
	if b := c.pending.Broker(kafka.BrokerID(ev.Replica)); b != nil {
		c.hangs.steady(b, c.now, c.cfg.Settings.HangTimeoutMs, c.cfg.Settings.SessionTimeoutMs)
	}
}

// watchHangs starts a liveness check for each broker that has been silent for too long.
func (c *Core) watchHangs() {
	if !c.watchesHangs() {
		return
	}
	for _, id := range c.hangs.tick(c.pending, c.now) {
		for _, d := range c.deaths.livenessDial(id, c.checkTimeoutMs(id)) {
			c.hangs.checkStarted(d)
			c.out.Dials = append(c.out.Dials, d)
		}
	}
}

// checkTimeoutMs returns the timeout of a broker's next liveness check. An early check is short, because a hung active controller is replaced only when its
// broker should already be fenced. It is not short for a broker with a known, broken link, whose witness would otherwise turn a brief pause into a fencing.
func (c *Core) checkTimeoutMs(id kafka.BrokerID) int64 {
	b, reports := c.hangs.brokers[id], c.failover.reports
	if !b.early || reports[id] != nil || reports.witnessedSilenceMs(id, kafka.NoLeader) >= 2*b.timeoutMs {
		return LivenessTimeoutMs
	}
	return min(b.timeoutMs/earlyCheckDivisor, LivenessTimeoutMs)
}

// nextHangMs returns the time at which watchHangs must run next, or 0 if nothing is scheduled.
func (c *Core) nextHangMs() int64 {
	if !c.watchesHangs() {
		return 0
	}
	return c.hangs.nextMs(c.pending)
}

// watchDeaths starts the dials that are due.
func (c *Core) watchDeaths() {
	switch {
	case c.watchesDeaths():
		c.out.Dials = append(c.out.Dials, c.deaths.tick(c.pending, c.now)...)
	case c.cfg.Settings.FenceOnDeath:
		c.deaths.survey(c.committed(), c.now, c.cfg.Self)
		c.out.Dials = append(c.out.Dials, c.deaths.tick(c.committed(), c.now)...)
	}
}

// electDeferred runs the elections that were deferred until the session of one presumed-dead broker expired. If again is true, the caller must call
// it again.
func (c *Core) electDeferred(in controller.Input) (d controller.Decision, again bool) {
	whose, due := c.sessions.NextPresumedExpired(c.now)
	if !due {
		return controller.Decision{}, false
	}
	d, more := controller.ElectDeferred(in, whose)
	if !more {
		c.sessions.ClearPresumedDead(whose)
	}
	return d, true
}
