package core

import (
	"kvorum/internal/kafka"
	"kvorum/quorum/controller"
)

// The core's side of deathWatch: what it hears is passed on, and who is proven to
// be dead is fenced by records like anybody else.

// watchesDeaths says whether brokers are fenced on proof of death.
func (c *Core) watchesDeaths() bool { return c.role == active && c.cfg.Settings.FenceOnDeath }

// heard notes a sign of life over a connection.
func (c *Core) heard(id kafka.BrokerID, epoch kafka.BrokerEpoch, conn uint64) {
	b := c.pending.Broker(id)
	if !c.watchesDeaths() || b == nil || b.Epoch != epoch {
		return
	}
	c.hangs.heard(id, c.now, c.cfg.Settings.SessionTimeoutMs)
	before := c.deaths.brokers[id].inSight()
	c.out.Dials = append(c.out.Dials, c.deaths.heard(b, conn)...)
	c.changed = c.changed || c.deaths.brokers[id].inSight() != before
}

func (c *Core) stepConnectionEnded(ev ConnectionEnded) {
	if !c.watchesDeaths() {
		return
	}
	c.changed = true // BrokersInSight
	id, closed := c.deaths.ended(c.pending, c.now, ev.Connection, ev.ByPeer)
	switch b := c.pending.Broker(id); {
	case !closed:
	case b.Fenced:
		c.sessions.Leave(id, b.Epoch)
	default:
		c.sessions.HangUp(id, b.Epoch)
	}
}

func (c *Core) stepDialed(ev Dialed) {
	if !c.watchesDeaths() {
		return
	}
	c.changed = true // BrokersInSight
	if dead := c.deaths.dialed(c.now, ev); dead != kafka.NoLeader {
		if c.fenceDead(dead, ev.Epoch, provenDead) {
			c.stats.FencedOnDeath++
		}
		return
	}
	if c.watchesHangs() && c.hangs.answered(c.now, c.cfg.Settings.SessionTimeoutMs, ev) &&
		c.fenceDead(ev.Broker, ev.Epoch, provenHanging) {
		c.hangs.brokers[ev.Broker].fenced = true
		c.stats.FencedHanging++
	}
}

// verdict is why a broker is fenced before its session ends, in the words of the log.
type verdict string

const (
	provenDead    verdict = "it closed its connection, and every listener of it refused twice"
	provenHanging verdict = "its process stands still: its machine takes connections, and it answers nothing"
)

// fenceDead fences a broker on proof of death or of hanging, unless the proof says more
// about this controller than about the broker, or too much waits for its commit: the
// session will do it then.
func (c *Core) fenceDead(id kafka.BrokerID, epoch kafka.BrokerEpoch, why verdict) bool {
	timeout, hanging := c.cfg.Settings.SessionTimeoutMs, why == provenHanging
	// Who hangs is asked again, so that a mere doubt may put its verdict off. A death is proven only once.
	hangs := func(other kafka.BrokerID) bool { return c.hangs.hangs(other) || hanging && c.hangs.late(other, c.now) }
	if c.deaths.mostLookDead(c.pending, c.now, timeout, hangs) {
		c.note(true, "broker %d looks dead (%s), but so do most brokers: "+
			"this controller may be the one that is cut off; no broker is fenced before its session ends", id, why)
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
		c.note(true, "fence broker %d (%s): %v", id, why, err)
		return false
	}
	presume := c.sessions.PresumeDead
	if hanging {
		presume = c.sessions.PresumeHanging
	}
	until := presume(id, c.now, timeout)
	c.deaths.brokers[id].fencedMs = c.now
	c.note(false, "fencing broker %d: %s; elections that may lose data wait %d ms", id, why, max(0, until-c.now))
	return true
}

// watchesHangs says whether brokers are fenced when they hang.
func (c *Core) watchesHangs() bool { return c.watchesDeaths() && c.cfg.Settings.HangTimeoutMs > 0 }

// noteSteady notes the Fetch of a broker that asks all the time.
func (c *Core) noteSteady(ev Fetched) {
	if !ev.Steady || !c.watchesHangs() {
		return
	}
	if b := c.pending.Broker(kafka.BrokerID(ev.Replica)); b != nil {
		c.hangs.steady(b, c.now, c.cfg.Settings.HangTimeoutMs, c.cfg.Settings.SessionTimeoutMs)
	}
}

// watchHangs asks the brokers that are silent.
func (c *Core) watchHangs() {
	if !c.watchesHangs() {
		return
	}
	for _, id := range c.hangs.tick(c.pending, c.now) {
		for _, d := range c.deaths.question(id) {
			c.hangs.asked(d)
			c.out.Dials = append(c.out.Dials, d)
		}
	}
}

// nextHangMs is when watchHangs has something to do, 0 if only an event can tell.
func (c *Core) nextHangMs() int64 {
	if !c.watchesHangs() {
		return 0
	}
	return c.hangs.nextMs(c.pending)
}

// watchDeaths makes the dials that are due.
func (c *Core) watchDeaths() {
	if c.watchesDeaths() {
		c.out.Dials = append(c.out.Dials, c.deaths.tick(c.pending, c.now)...)
	}
}

// electHeldBack holds the elections that waited for the end of the session of
// one broker that was presumed dead; again asks to be called once more.
func (c *Core) electHeldBack(in controller.Input) (d controller.Decision, again bool) {
	whose, due := c.sessions.NoLongerPresumed(c.now)
	if !due {
		return controller.Decision{}, false
	}
	d, more := controller.ElectHeldBack(in, whose)
	if !more {
		c.sessions.Forgive(whose)
	}
	return d, true
}
