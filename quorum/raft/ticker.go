package raft

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/lni/dragonboat/v4/raftpb"

	"kvorum/internal/kafka"
)

// Raft measures elections, heartbeats and all other timeouts in ticks. Dragonboat delivers ticks continuously, even if nothing needs to be timed, and
// each tick wakes several threads. At 100 ticks per second, an idle controller would use about twice the CPU time. Dragonboat's own ticks, called
// beats here, are therefore configured to be one heartbeat interval apart. That is sufficient while all replicas are in contact, because each message
// from the leader resets a follower's election timer.
//
// This file generates the ticks between beats, but only when they matter: if there is no leader, if a follower does not hear from the leader, if the
// leader does not hear from a majority, or if Raft has to time out an operation. Elections are not delayed: Raft receives all ticks for a period of
// silence before the earliest election timeout can expire.

// maxBeat is the maximum interval between beats. Dragonboat measures request timeouts in beats, and the shortest timeout is one second.
const maxBeat = 250 * time.Millisecond

// perBeat returns the number of ticks that one beat represents: one heartbeat interval, capped at maxBeat.
func (t Timing) perBeat() uint64 { return min(t.Heartbeat, max(1, uint64(maxBeat/t.RTT))) }

// silenceThreshold returns how long peers may be silent before Raft receives the missing ticks. It is longer than the heartbeat interval and shorter
// than any election timeout.
func (t Timing) silenceThreshold() time.Duration { return time.Duration(t.Election*5/6) * t.RTT }

// contact is the time and term of the latest message from another replica.
type contact struct {
	at   time.Time
	term uint64
	// leads is true if the replica sent the message as the leader.
	leads bool
	// excused is when the replica's process was last found to be paused. See liveness.go.
	excused time.Time
}

func (c contact) heard() time.Time { return c.at }

func (c contact) heardOrExcused() time.Time {
	if c.excused.After(c.at) {
		return c.excused
	}
	return c.at
}

// tickState holds the inputs that drive Raft's logical clock. It is safe for concurrent use.
type tickState struct {
	wakeup chan struct{} // capacity 1; makes the ticker reevaluate immediately

	mu       sync.Mutex // held briefly, never during I/O
	contacts map[ReplicaID]contact
	until    time.Time // Raft receives ticks at the full rate until this time
	// leaderLost is the term whose leader's process has exited or hangs. The ticker clears it.
	leaderLost uint64
	// campaignNow requests an election if there is no leader. The ticker clears it.
	campaignNow bool
}

func newTickState() *tickState {
	return &tickState{wakeup: make(chan struct{}, 1), contacts: map[ReplicaID]contact{}}
}

// recordMessages records contact from a replica. Only messages from a leader and the responses to them count.
func (p *tickState) recordMessages(from ReplicaID, messages []raftpb.Message, now time.Time) {
	latest := contact{at: now}
	for i := range messages {
		switch m := &messages[i]; m.Type {
		case raftpb.Heartbeat, raftpb.HeartbeatResp, raftpb.Replicate, raftpb.ReplicateResp:
			if m.Term >= latest.term {
				latest.term, latest.leads = m.Term, m.Type == raftpb.Heartbeat || m.Type == raftpb.Replicate
			}
		}
	}
	if latest.term == 0 {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if latest.term >= p.contacts[from].term {
		p.contacts[from] = latest
	}
}

func (p *tickState) contactWith(peer ReplicaID) contact {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.contacts[peer]
}

// excuse restarts the silence of a peer.
func (p *tickState) excuse(peer ReplicaID, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c := p.contacts[peer]
	c.excused = now
	p.contacts[peer] = c
}

// fullRateFor delivers ticks at the full rate for d, so that Raft can time out an operation.
func (p *tickState) fullRateFor(d time.Duration) {
	p.mu.Lock()
	p.until = time.Now().Add(d)
	p.mu.Unlock()
	wake(p.wakeup)
}

// leaderFailed records that the process of the given term's leader has exited or hangs.
func (p *tickState) leaderFailed(term uint64) {
	p.mu.Lock()
	p.leaderLost = term
	p.mu.Unlock()
	wake(p.wakeup)
}

// campaign requests an immediate election if there is no leader.
func (p *tickState) campaign() {
	p.mu.Lock()
	p.campaignNow = true
	p.mu.Unlock()
	wake(p.wakeup)
}

// lastContact returns the time of the count-th most recent contact among others, considering only the given term and later ones. It returns the zero
// time if fewer than count of them have made contact.
func (p *tickState) lastContact(others []ReplicaID, count int, term uint64, timeOf func(contact) time.Time) time.Time {
	var at []time.Time
	p.mu.Lock()
	for _, id := range others {
		if w, ok := p.contacts[id]; ok && w.term >= term {
			at = append(at, timeOf(w))
		}
	}
	p.mu.Unlock()
	if len(at) < count {
		return time.Time{}
	}
	slices.SortFunc(at, func(a, b time.Time) int { return b.Compare(a) })
	return at[count-1]
}

// tickInput is the ticker's view of the replica at one point in time.
type tickInput struct {
	// alone is true if this controller is the leader and the only voter.
	alone bool
	// leaderLost is true, for one sample only, if there is no live leader and no reason to wait for one. rank is the number of controllers that start an
	// election before this one in that case.
	leaderLost bool
	rank       int
	// lastContact is the time of the last contact with the required peers: the leader or, on the leader, enough followers for a majority. It is zero if
	// there is no leader.
	lastContact time.Time
	// leaderlessTerm is the current term if it has no known leader, and otherwise 0.
	leaderlessTerm uint64
}

// sample determines which peers this controller depends on and when it last heard from them.
func (h *Host) sample(now time.Time) tickInput {
	p, l := h.leads.tickState, h.leads.now.Load()
	p.mu.Lock()
	leaderLost, campaignNow := p.leaderLost == l.Term, p.campaignNow
	p.leaderLost, p.campaignNow = 0, false
	if leaderLost { // the leader-loss ticks supersede the full-rate period
		p.until = time.Time{}
	}
	fullRate := now.Before(p.until)
	p.mu.Unlock()
	if l.Leader == kafka.NoNode {
		return tickInput{leaderLost: campaignNow, leaderlessTerm: l.Term}
	}
	switch peers, count := h.requiredPeers(l); {
	case fullRate: // Raft has to time out an operation.
		return tickInput{}
	case count == 0:
		return tickInput{alone: true}
	default:
		return tickInput{lastContact: p.lastContact(peers, count, l.Term, contact.heardOrExcused), leaderLost: leaderLost && !l.Self, rank: h.rank(l.Leader)}
	}
}

// requiredPeers returns the peers of which count must be in contact: the leader or, on the leader, enough followers for a majority.
func (h *Host) requiredPeers(l *Leadership) (peers []ReplicaID, count int) {
	members := *h.members.Load()
	for _, r := range members {
		if r != h.self && (l.Self || r.NodeID == l.Leader) {
			peers = append(peers, r.ID())
		}
	}
	if l.Self {
		return peers, len(members) / 2
	}
	return peers, 1
}

// rank returns the number of members other than the leader that have a lower node ID than this controller.
func (h *Host) rank(leader kafka.NodeID) (count int) {
	for _, r := range *h.members.Load() {
		if r.NodeID < h.self.NodeID && r.NodeID != leader {
			count++
		}
	}
	return count
}

const (
	// aloneInterval is how long the ticker sleeps on a sole voter. It is woken if that changes.
	aloneInterval = time.Minute
	// fastTick is the tick duration after the leader's process has exited. The remaining controllers start elections in rank order, staggerTicks fast
	// ticks apart. Randomized timeouts would take longer, and two simultaneous candidates would split the vote. If this elects no leader, the normal
	// randomized timeout of one to two election timeouts applies. If voting takes longer than those shortened timeouts, the ticks gradually slow down
	// again.
	fastTick     = 3 * time.Millisecond
	staggerTicks = 5
)

// pacer decides how many ticks Raft receives in addition to the beats. It does not read the clock.
type pacer struct {
	Timing
	given     uint64    // ticks delivered for the current silence, including beats
	fastTicks uint64    // fast ticks since the leader's process exited; 0 if inactive
	lostAt    time.Time // when the leader's exit was detected
	waits     bool      // waiting for this controller's turn to start an election
	due       time.Time // when the next evaluation was scheduled
	resumed   time.Time // when an evaluation last ran much later than scheduled
	ballots   ballots
}

// ballots tracks consecutive terms without a leader. A term starts only after a majority has granted a pre-vote, but the vote itself needs an fsync on the
// candidate and then on a voter. If those take longer than the election timeout, every ballot would time out.
type ballots struct {
	term  uint64
	began time.Time // zero for the term in which the leader was lost
	until time.Time
}

// maxBallotExtension limits the extension of a ballot. By default, the beats alone end it within this time.
const maxBallotExtension = 6 * time.Second

// extended reports whether Raft must receive no additional ticks. After a failed ballot, the next one gets twice as much time as it took.
func (b *ballots) extended(now time.Time, leaderlessTerm uint64) bool {
	switch {
	case leaderlessTerm == 0 || b.term == 0:
		*b = ballots{term: leaderlessTerm}
	case leaderlessTerm > b.term:
		if !b.began.IsZero() {
			b.until = now.Add(min(2*now.Sub(b.began), maxBallotExtension))
		}
		b.term, b.began = leaderlessTerm, now
	}
	return now.Before(b.until)
}

// next returns the number of ticks that are due and the maximum delay until the next call.
func (p *pacer) next(now time.Time, o tickInput) (ticks uint64, rest time.Duration) {
	if left := p.due.Sub(now); left > 0 && p.given > 0 && !o.leaderLost {
		return 0, left // woken between two ticks
	}
	late := !p.due.IsZero() && now.Sub(p.due) > p.silenceThreshold()/2
	if late && p.given == 0 && o.lastContact.After(p.resumed) {
		// This process was paused, which says nothing about its peers. The allowance is made only once per silence.
		p.resumed = now
	}
	ticks, rest = p.decide(now, o)
	p.due = now.Add(rest)
	return ticks, rest
}

func (p *pacer) decide(now time.Time, o tickInput) (ticks uint64, rest time.Duration) {
	switch {
	case p.ballots.extended(now, o.leaderlessTerm):
		return 0, p.RTT
	case o.alone:
		p.given, p.fastTicks = 0, 0
		return 0, aloneInterval
	case o.leaderLost:
		p.given, p.fastTicks, p.lostAt, p.waits = 1, 1, now, o.rank > 0
		if p.waits { // let one election timeout pass, so that this replica grants votes to others
			return p.Election, time.Duration(staggerTicks*o.rank) * min(fastTick, p.RTT)
		}
		return 2*p.Election - 1, min(fastTick, p.RTT)
	case p.fastTicks > 0 && p.waits && !o.lastContact.After(p.lostAt):
		p.waits = false
		return p.Election - 1, min(fastTick, p.RTT)
	case p.fastTicks > 0 && !o.lastContact.After(p.lostAt):
		if rest = fastTick << (p.fastTicks / (2 * p.Election)); rest < p.RTT {
			p.fastTicks++
			return 1, rest
		}
		p.fastTicks = 0
	case !o.lastContact.IsZero():
		p.fastTicks = 0
		if left := p.silenceLeft(now, o); left > 0 {
			p.given = 0
			return 0, left
		}
		if p.given == 0 {
			p.given = uint64(p.silenceThreshold() / p.RTT)
			return p.given - p.given/p.perBeat(), p.RTT
		}
	}
	if p.given++; p.given%p.perBeat() == 0 {
		return 0, p.RTT // the beat supplies this tick
	}
	return 1, p.RTT
}

// silenceLeft returns how much longer the required peers may stay silent before ticks are delivered.
func (p *pacer) silenceLeft(now time.Time, o tickInput) time.Duration {
	since := o.lastContact
	if p.resumed.After(since) {
		since = p.resumed
	}
	return since.Add(p.silenceThreshold()).Sub(now)
}

// runTicker delivers ticks to Raft until ctx is done.
func (h *Host) runTicker(ctx context.Context) {
	pace := pacer{Timing: h.cfg.Timing}
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-timer.C:
		case <-h.leads.tickState.wakeup:
		case <-ctx.Done():
			return
		}
		now := time.Now()
		input := h.sample(now)
		ticks, rest := pace.next(now, input)
		if ticks > 0 {
			h.injector.Tick(ticks)
			if !input.lastContact.IsZero() && pace.fastTicks == 0 {
				wake(h.peersSilent)
			}
		}
		timer.Reset(rest)
	}
}
