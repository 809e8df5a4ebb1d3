package raft

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/lni/dragonboat/v4/raftpb"
)

const (
	// redialAfter is the least time between two dials to a replica: dragonboat has
	// something to say every few milliseconds.
	redialAfter = 50 * time.Millisecond
	// maxRedialAfter bounds the doubling of redialAfter for a replica that answers and
	// soon ends each connection: a dial costs both sides a handshake, and the other one
	// a line in its log. Elections do not wait for that: a replica that was restarted a few times,
	// or behind a proxy, looks the same, and its vote may be the one that is lacking.
	maxRedialAfter = time.Second
)

// route is what dragonboat takes for its connection to a replica. It lasts while TCP
// connections below it come and go, and loses what is sent while there is none, as
// raft expects of a network.
//
// Dragonboat itself would notice a connection that has ended by losing a message to it,
// such as the only vote that a candidate lacks, and would then leave the replica alone
// for up to a second. After a restart of one controller the others would be no majority
// for so long, if the next one stopped.
type route struct {
	t   *transport
	ctx context.Context // ends when dragonboat does: dials end with it
	to  Replica

	line  *line         // nil while there is none
	tried time.Time     // when the last dial was over
	pause time.Duration // after it, if that is more than redialAfter
	said  time.Time     // when the last failure was logged

	committed uint64 // the highest commit that a message of raft's was to tell
}

// line is a TCP connection of a route.
type line struct {
	connection
	began time.Time
	ended chan struct{} // closed by its goroutine when the other side has ended it
	// has is how far the other replica's log goes, as it has answered this one when it
	// led: a raft index.
	has atomic.Uint64
}

// note takes what the other replica says about its log.
func (l *line) note(messages []raftpb.Message) {
	for i := range messages {
		if m := &messages[i]; m.Type == raftpb.ReplicateResp && !m.Reject {
			l.has.Store(m.LogIndex)
		}
	}
}

// up reports whether the other side has not ended the connection.
func (l *line) up() bool {
	select {
	case <-l.ended:
		return false
	default:
		return true
	}
}

// watch waits for the end of the connection: the other side never says anything on it.
func (l *line) watch() {
	defer close(l.ended)
	_, _ = l.conn.Read(make([]byte, 1))
}

// SendMessageBatch writes the batch in one frame, without what this replica's disk does
// not let it say, and what may wait for the next one. It gives no error: dragonboat would draw its
// own conclusions.
func (r *route) SendMessageBatch(batch raftpb.MessageBatch) error {
	now := time.Now()
	gate := r.t.fit.gate.Load()
	batch = filter(batch, func(m *raftpb.Message) bool { return r.t.fit.sends(m.Type, now) && gate.passes(m) && !r.mayWait(m) })
	if len(batch.Requests) == 0 || !r.connected(now, slices.ContainsFunc(batch.Requests, elects)) {
		return nil
	}
	r.t.guard.limitCommits(batch.Requests)
	if err := r.line.send(&batch); err != nil {
		r.hangUp()
	}
	return nil
}

// elects reports whether a message asks for a vote, or answers that.
func elects(m raftpb.Message) bool {
	switch m.Type {
	case raftpb.RequestPreVote, raftpb.RequestPreVoteResp, raftpb.RequestVote, raftpb.RequestVoteResp:
		return true
	}
	return false
}

// connected dials if there is no connection, unless it is too early for that.
func (r *route) connected(now time.Time, election bool) bool {
	if r.line != nil {
		if r.line.up() {
			return true
		}
		r.hangUp()
	}
	if since := now.Sub(r.tried); since < redialAfter || since < r.pause && !election {
		return false
	}
	conn, err := r.t.dial(r.ctx, r.to, purposeMessages)
	r.tried, r.pause = time.Now(), pauseAfter(r.pause, err)
	if errors.Is(err, errRemoved) {
		r.t.expelled()
	}
	if err != nil {
		r.complain(err)
		return false
	}
	_ = conn.SetReadDeadline(time.Time{}) // an error is the connection's end, which watch sees
	r.line = &line{connection: connection{conn: conn, stall: r.t.net.stall}, began: time.Now(), ended: make(chan struct{})}
	go r.line.watch()
	r.t.lines.Store(r.to.ID(), r.line)
	return true
}

// pauseAfter is the pause after a dial, given the one before it.
func pauseAfter(before time.Duration, err error) time.Duration {
	if unreachable(err) {
		return 0
	}
	return max(redialAfter, min(2*before, maxRedialAfter))
}

// complain logs why a replica is not reached, once in quietFor.
func (r *route) complain(err error) {
	if !errors.Is(err, errStarting) && r.ctx.Err() == nil && time.Since(r.said) > quietFor {
		r.said = time.Now()
		r.t.net.logger.Warn("raft: a controller cannot be reached", "controller", int32(r.to.NodeID), "error", err)
	}
}

// hangUp ends the connection.
func (r *route) hangUp() {
	r.t.lines.Delete(r.to.ID())
	r.line.conn.Close()
	<-r.line.ended
	if time.Since(r.line.began) > maxRedialAfter {
		r.pause = 0
	}
	r.line = nil
}

// unreachable reports whether nobody listens, or somebody who will hear raft in a moment.
func unreachable(err error) bool {
	var op *net.OpError
	return errors.Is(err, errStarting) || errors.As(err, &op) && op.Op == "dial"
}

// Close ends the route.
func (r *route) Close() {
	if r.line != nil {
		r.hangUp()
	}
}
