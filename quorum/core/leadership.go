package core

import (
	"fmt"

	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
	"kvorum/quorum/controller"
)

// stepLeadership handles a change of Raft leadership. A new term must be claimed before any decision is made in it. The KRaft epoch starts when the
// claim commits, not when Raft reports the leader, so an epoch can never have two leaders.
func (c *Core) stepLeadership(ev Leadership) {
	if ev.Term < c.term {
		return // stale event from an earlier term
	}
	if ev.Self && ev.Term == c.term && c.role != follower {
		return
	}
	c.resign("a new Raft term started")
	c.raftTerm, c.reclaimAt = 0, 0
	if ev.Self {
		c.raftTerm = ev.Term
		c.claim(ev.Term)
	}
}

// reclaimDelayMs is how long a controller that is still the Raft leader waits before claiming again, after its claim failed or it resigned. Raft
// reports each term only once, so no other event would trigger a retry.
const reclaimDelayMs = 500

// reclaim claims the Raft term again if this node is still its leader. The log accepts a repeated claim of the same epoch by the same node.
func (c *Core) reclaim() {
	switch {
	case c.role != follower || c.raftTerm == 0:
		c.reclaimAt = 0
	case c.reclaimAt == 0:
		c.reclaimAt = c.now + reclaimDelayMs
	case c.now >= c.reclaimAt:
		c.reclaimAt = 0
		c.claim(c.raftTerm)
	}
}

func (c *Core) claim(term uint64) {
	c.role, c.term = claiming, term
	c.out.Claim = &Claim{
		Term:         term,
		Batch:        c.claimBatch(false),
		BatchIfEmpty: c.claimBatch(true),
	}
}

// claimBatch returns the control batch that starts an epoch (LeaderState.appendStartOfEpochControlRecords). It contains a LeaderChange record and, if
// the log is empty, the kraft.version and the voters.
func (c *Core) claimBatch(empty bool) []byte {
	change := &record.LeaderChange{LeaderID: c.cfg.Self}
	known := c.voters
	if known == nil {
		known = &c.cfg.Voters
	}
	for _, v := range known.Voters {
		change.Voters = append(change.Voters, record.Voter{VoterID: v.VoterID})
	}
	// Raft does not expose who voted. A majority commits the claim, and this node is certainly part of it.
	change.GrantingVoters = []record.Voter{{VoterID: c.cfg.Self}}
	controls := []record.Control{change}
	if empty {
		controls = append(controls, &record.KRaftVersion{KRaftVersion: kraftVersion}, &c.cfg.Voters)
	}
	return controlBatch(0, 0, c.wallMs(), controls...)
}

// kraftVersion is the only kraft.version that kvorum supports. Brokers find the controllers' endpoints in the KRaftVoters record in the log
// (KIP-853).
const kraftVersion = 1

// controlBatch encodes control records as one batch. The core builds these records itself, so an encoding failure is a bug and panics.
func controlBatch(base kafka.Offset, epoch kafka.LeaderEpoch, nowMs int64, controls ...record.Control) []byte {
	encoded, err := record.EncodeControls(controls...)
	if err != nil {
		panic("core: " + err.Error())
	}
	return batch.AppendControl(nil, base, epoch, nowMs, encoded)
}

func (c *Core) stepClaimed(ev Claimed) {
	if c.role != claiming || ev.Term != c.term {
		return
	}
	if !ev.Accepted {
		c.note(false, "claim of Raft term %d was rejected", ev.Term)
		c.role, c.term = follower, 0
		return
	}
	c.role, c.claimEpoch, c.claimEnd = activating, ev.Epoch, ev.End
	c.activateIfCaughtUp()
}

// stepStoredClaim sets the leader of the current epoch if it is unknown. The store can be ahead of the core or, after a crash, behind its snapshot, so the
// claims of other epochs are ignored. This node's own claim is ignored too, because the node has resigned or restarted since.
func (c *Core) stepStoredClaim(ev StoredClaim) {
	if c.leader == kafka.NoNode && ev.Epoch == c.epoch && ev.Leader != kafka.NoNode && ev.Leader != c.cfg.Self {
		c.leader, c.changed = ev.Leader, true
	}
}

// activateIfCaughtUp makes this node active once its claim has been folded. At that point it has every record of every earlier epoch, and no other
// controller can append. If a later claim has already been folded, the epoch is already over and the node resigns.
func (c *Core) activateIfCaughtUp() {
	if c.role != activating || c.end() < c.claimEnd {
		return
	}
	if c.epoch != c.claimEpoch {
		c.resign(fmt.Sprintf("controller %d claimed epoch %d", c.leader, c.epoch))
		return
	}
	// The claim's record already set the leader, unless it precedes a loaded snapshot.
	c.role, c.leader = active, c.cfg.Self
	c.pending, c.next, c.transaction = c.committed(), c.end(), nil
	c.queue, c.inFlight, c.bytes = nil, 0, 0
	c.nextVoters = c.voters
	c.reconfig.written, c.reconfig.sinceMs = 0, c.now+voterCheckMs
	c.scheduleVoterCheck()
	c.sessions = controller.NewSessions()
	c.sessions.Reset(c.pending, c.now)
	s := &c.cfg.Settings
	if s.FenceOnDeath || s.ZooKeeperMigration {
		c.sessions.PresumeFenced(c.pending, c.now+s.SessionTimeoutMs)
	}
	if s.FenceOnDeath {
		c.deaths.begin(c.pending, c.now, c.local)
	}
	if c.watchesHangs() {
		c.hangs.begin(c.pending, c.now, s.HangTimeoutMs, c.cfg.Self)
	}
	c.balancer.Activate(c.now)
	c.replicas.begin()
	c.brokers.begin()
	c.timers = c.newTimers()
	if !planted.Is(planted.ForgetDeferredElections) {
		c.electSoon() // the log does not record the previous controller's pending elections and recoveries
	}
	c.changed = true
	c.note(false, "active controller of epoch %d, log end %d", c.epoch, c.next)
	if err := c.activate(); err != nil {
		c.note(true, "failed to activate this controller: %v", err)
		c.resign("the activation records were rejected")
	}
}

// activate writes the records that a new active controller generates itself: the bootstrap records or the abort of an interrupted transaction, the
// history ID, its own registration, and a new voter set if its endpoints have changed.
func (c *Core) activate() error {
	_, open := c.replay.InTransaction()
	founding := c.pending.MetadataVersion() == 0
	d, note, err := controller.Activate(c.input(controller.Caller{}), c.cfg.Bootstrap, open)
	if err == nil {
		err = c.apply(d)
	}
	if err == nil {
		err = c.apply(controller.IdentifyHistory(c.input(controller.Caller{}), c.cfg.HistoryID, founding))
	}
	if note != "" {
		c.note(c.pending.ZkMigrationState() != image.ZkPostMigration, "%s", note) // A finalized migration is not an error.
	}
	if err != nil {
		return err
	}
	c.updateOwnEndpoints()
	registration := c.cfg.Registration(c.pending)
	if registration == nil {
		return nil
	}
	d, _ = controller.RegisterController(c.input(controller.Caller{}), registration)
	return c.apply(d)
}

// resign makes this node a follower. Pending batches may or may not commit, so they are dropped, and the requests waiting for them fail with
// NOT_CONTROLLER.
func (c *Core) resign(why string) {
	if c.role == follower {
		return
	}
	if c.role == active {
		c.note(false, "no longer the active controller of epoch %d: %s", c.epoch, why)
		c.changed = true
	}
	c.role, c.term = follower, 0
	if c.leader == c.cfg.Self {
		c.leader = kafka.NoNode
	}
	c.pending, c.queue, c.inFlight, c.bytes, c.nextVoters, c.transaction = nil, nil, 0, 0, nil, nil
	clear(c.receipts.pending)
	c.deaths.reset()
	c.hangs, c.failover = hangWatch{}, newFailover()
	c.balancer.Resign()
	c.dropRecoveries()
	c.rivals = rivals{}
	c.resetVoterRequest()
	c.parked.failAll(c.out, errcode.New(errcode.NotController, "%s", errcode.NotController.Message()))
}

// observeControl is called for every control record in the committed log, in order.
func (c *Core) observeControl(_ kafka.Offset, epoch kafka.LeaderEpoch, control record.Control) {
	switch control := control.(type) {
	case *record.LeaderChange:
		c.epoch, c.leader, c.changed = epoch, control.LeaderID, true
		c.stats.NewActiveControllers++
	case *record.KRaftVersion:
		c.kraft, c.changed = control.KRaftVersion, true
	case *record.KRaftVoters:
		c.noteVoters(control)
	}
}
