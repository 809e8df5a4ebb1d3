package raft

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/lni/dragonboat/v4/raftio"
	"github.com/lni/dragonboat/v4/raftpb"

	"kvorum/internal/kafka"
)

// Raft reckons elections, heartbeats and all its limits in ticks. Dragonboat gives it one
// after the other, whether something is to be timed or not, and each wakes several threads:
// a hundred a second are some percent of a core for a controller that has nothing to do. So
// dragonboat's own ticks, the beats, are a whole heartbeat apart. That is enough while
// everybody is heard, since whoever hears a leader begins to count anew.
//
// The ticks between the beats come from here, and only where they matter: when there is no
// leader, when a follower hears nothing of it or a leader nothing of a majority, and while
// raft is to give something up. Elections are as soon as ever: before the first can be due,
// raft has got every tick of the silence.

// maxBeat is the longest time between beats. Dragonboat reckons the timeouts of requests by
// them, and the shortest is a second.
const maxBeat = 250 * time.Millisecond

// perBeat is how many ticks a beat stands for: those of a heartbeat, if that is not too long.
func (t Timing) perBeat() uint64 { return min(t.Heartbeat, max(1, uint64(maxBeat/t.RTT))) }

// beat is the time between dragonboat's own ticks.
func (t Timing) beat() time.Duration { return time.Duration(t.perBeat()) * t.RTT }

// patience is how long others may say nothing before raft is told: more than a heartbeat,
// and less than any election timeout.
func (t Timing) patience() time.Duration { return time.Duration(t.Election*5/6) * t.RTT }

// word is the newest sign of life of another replica, and the term that it came in.
type word struct {
	at   time.Time
	term uint64
}

// pulse is what raft's clock goes by. Any goroutine may use it.
type pulse struct {
	stir chan struct{} // of 1: the clock is to look at once

	mu    sync.Mutex // held for a moment, never over I/O
	words map[ReplicaID]word
	until time.Time // raft has all its ticks up to then
	// orphaned is the term whose leader's process has ended, until the clock has seen it.
	orphaned uint64
	// stands: this replica is to stand for election, if nobody leads, until the clock has seen it.
	stands bool
}

func newPulse() *pulse {
	return &pulse{stir: make(chan struct{}, 1), words: map[ReplicaID]word{}}
}

// hear takes what has come from a replica. Only what leaders say counts, and the answers.
func (p *pulse) hear(from ReplicaID, messages []raftpb.Message, now time.Time) {
	term := uint64(0)
	for i := range messages {
		switch messages[i].Type {
		case raftpb.Heartbeat, raftpb.HeartbeatResp, raftpb.Replicate, raftpb.ReplicateResp:
			term = max(term, messages[i].Term)
		}
	}
	if term == 0 {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if term >= p.words[from].term {
		p.words[from] = word{now, term}
	}
}

// hurry lets raft have all its ticks for a while: it is to give something up.
func (p *pulse) hurry(d time.Duration) {
	p.mu.Lock()
	p.until = time.Now().Add(d)
	p.mu.Unlock()
	wake(p.stir)
}

// orphan says that the process has ended that led in a term.
func (p *pulse) orphan(term uint64) {
	p.mu.Lock()
	p.orphaned = term
	p.mu.Unlock()
	wake(p.stir)
}

// stand says that this replica is to stand for election now, if nobody leads.
func (p *pulse) stand() {
	p.mu.Lock()
	p.stands = true
	p.mu.Unlock()
	wake(p.stir)
}

// heard is when the last of so many others was heard, in a term or later, beginning with who
// was heard most recently; zero if there were not so many.
func (p *pulse) heard(others []ReplicaID, count int, term uint64) time.Time {
	var at []time.Time
	p.mu.Lock()
	for _, id := range others {
		if w, ok := p.words[id]; ok && w.term >= term {
			at = append(at, w.at)
		}
	}
	p.mu.Unlock()
	if len(at) < count {
		return time.Time{}
	}
	slices.SortFunc(at, func(a, b time.Time) int { return b.Compare(a) })
	return at[count-1]
}

// outlook is what the clock sees at a moment.
type outlook struct {
	// alone: this controller leads, and needs nobody for it.
	alone bool
	// orphaned: it lacks a leader and need not wait for a sign of life, which is said once. before is
	// how many of the others stand for election before this one then.
	orphaned bool
	before   int
	// heard is when those were heard last that it needs: the leader, or as many followers
	// as are a majority with it. Zero if there is no leader.
	heard time.Time
}

// look finds out whom this controller needs, and when it heard them.
func (h *Host) look(now time.Time) outlook {
	p, l := h.leads.pulse, h.leads.now.Load()
	p.mu.Lock()
	orphaned, stands := p.orphaned == l.Term, p.stands
	p.orphaned, p.stands = 0, false
	if orphaned { // it has more ticks now than for what it is to give up
		p.until = time.Time{}
	}
	hurries := now.Before(p.until)
	p.mu.Unlock()
	if hurries || l.Leader == kafka.NoNode { // an election is under way, or what is to be given up counts
		return outlook{orphaned: stands && l.Leader == kafka.NoNode}
	}
	members := *h.members.Load()
	var others []ReplicaID
	for _, r := range members {
		if r != h.self && (l.Self || r.NodeID == l.Leader) {
			others = append(others, r.ID())
		}
	}
	switch majority := len(members) / 2; {
	case !l.Self:
		return outlook{heard: p.heard(others, 1, l.Term), orphaned: orphaned, before: h.before(l.Leader)}
	case majority == 0:
		return outlook{alone: true}
	default:
		return outlook{heard: p.heard(others, majority, l.Term)}
	}
}

// before counts the members that come before this one among those that a leader leaves.
func (h *Host) before(leader kafka.NodeID) (count int) {
	for _, r := range *h.members.Load() {
		if r.NodeID < h.self.NodeID && r.NodeID != leader {
			count++
		}
	}
	return count
}

const (
	// restAlone is how long a controller rests that needs nobody. It is woken when that
	// changes.
	restAlone = time.Minute
	// stride is the length of a tick when a leader's process has ended. Those that are left
	// stand for election one after the other, turn strides apart: lots would take longer, and two that
	// stand at the same time get no majority. If nobody is elected so, they draw lots between one and
	// two election timeouts, as ever. Where voting takes longer than these last, ticks become longer again.
	stride = 3 * time.Millisecond
	turn   = 5
)

// pacer decides how many ticks raft gets besides the beats. It has no clock of its own.
type pacer struct {
	Timing
	given   uint64    // ticks of the present silence that raft knows of, beats included
	strides uint64    // short ticks since the leader's process has ended; 0: they are over
	struck  time.Time // when that was
	waits   bool      // for its turn to stand for election
	due     time.Time // when it wanted to look again
	resumed time.Time // when it last looked much later than that
}

// next returns the ticks that are due, and when to look again at the latest.
func (p *pacer) next(now time.Time, o outlook) (ticks uint64, rest time.Duration) {
	if left := p.due.Sub(now); left > 0 && p.given > 0 && !o.orphaned {
		return 0, left // it was woken between two ticks
	}
	late := !p.due.IsZero() && now.Sub(p.due) > p.patience()/2
	if late && p.given == 0 && o.heard.After(p.resumed) {
		// This process did not run, which says nothing of the others. That holds once for each silence.
		p.resumed = now
	}
	ticks, rest = p.decide(now, o)
	p.due = now.Add(rest)
	return ticks, rest
}

func (p *pacer) decide(now time.Time, o outlook) (ticks uint64, rest time.Duration) {
	switch {
	case o.alone:
		p.given, p.strides = 0, 0
		return 0, restAlone
	case o.orphaned:
		p.given, p.strides, p.struck, p.waits = 1, 1, now, o.before > 0
		if p.waits { // one election timeout is over: it gives its vote to others
			return p.Election, time.Duration(turn*o.before) * min(stride, p.RTT)
		}
		return 2*p.Election - 1, min(stride, p.RTT)
	case p.strides > 0 && p.waits && !o.heard.After(p.struck):
		p.waits = false
		return p.Election - 1, min(stride, p.RTT)
	case p.strides > 0 && !o.heard.After(p.struck):
		if rest = stride << (p.strides / (2 * p.Election)); rest < p.RTT {
			p.strides++
			return 1, rest
		}
		p.strides = 0
	case !o.heard.IsZero():
		p.strides = 0
		if left := p.silence(now, o); left > 0 {
			p.given = 0
			return 0, left
		}
		if p.given == 0 {
			p.given = uint64(p.patience() / p.RTT)
			return p.given - p.given/p.perBeat(), p.RTT
		}
	}
	if p.given++; p.given%p.perBeat() == 0 {
		return 0, p.RTT // the beat counts
	}
	return 1, p.RTT
}

// silence is for how long those who are needed may go on to say nothing.
func (p *pacer) silence(now time.Time, o outlook) time.Duration {
	since := o.heard
	if p.resumed.After(since) {
		since = p.resumed
	}
	return since.Add(p.patience()).Sub(now)
}

// keepTime gives raft its ticks until ctx ends.
func (h *Host) keepTime(ctx context.Context) {
	count, runs := beatsOf(h.node)
	if !runs {
		return
	}
	pace := pacer{Timing: h.cfg.Timing}
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-timer.C:
		case <-h.leads.pulse.stir:
		case <-ctx.Done():
			return
		}
		now := time.Now()
		ticks, rest := pace.next(now, h.look(now))
		if ticks > 0 {
			tick := raftpb.Message{Type: raftpb.LocalTick, Hint: count.newest()}
			h.deliver(slices.Repeat([]raftpb.Message{tick}, int(ticks)))
		}
		timer.Reset(rest)
	}
}

// deliver gives raft messages from this replica to itself.
func (h *Host) deliver(messages []raftpb.Message) {
	for i := range messages {
		messages[i].ShardID, messages[i].From, messages[i].To = ShardID, uint64(h.id), uint64(h.id)
	}
	cfg := h.node.NodeHostConfig()
	h.factory.created.messages(raftpb.MessageBatch{BinVer: raftio.TransportBinVersion, DeploymentId: cfg.GetDeploymentID(), Requests: messages})
}
