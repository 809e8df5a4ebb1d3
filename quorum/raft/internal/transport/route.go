package transport

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lni/dragonboat/v4/raftpb"

	"kvorum/internal/backoff"
	"kvorum/quorum/raft/internal/membership"
)

const (
	// redialAfter is the minimum interval between dials to a replica. Dragonboat sends a message every few milliseconds.
	redialAfter = 50 * time.Millisecond
	// maxRedialAfter caps the exponential backoff for a replica that accepts each connection and then closes it quickly. Each dial costs both sides a
	// handshake, and the peer a log line. Election messages bypass the backoff: a replica that was restarted a few times or is behind a proxy looks the
	// same, and its vote may be the deciding one.
	maxRedialAfter = time.Second
	// logSuppressInterval is the minimum interval between log messages about an unreachable replica.
	logSuppressInterval = 10 * time.Second
)

// route is what dragonboat sees as its connection to a replica. It outlives the underlying TCP connections, and drops messages while it is
// disconnected, which Raft tolerates.
//
// Without route, dragonboat would detect a closed connection only by losing a message on it, possibly the one vote that a candidate needs, and would
// then back off from the replica for up to a second. In a rolling restart, the quorum would have no majority for that long if the next controller
// stopped right after the previous one returned.
type route struct {
	t   *Transport
	ctx context.Context // canceled when dragonboat stops, which aborts dials
	to  membership.Replica

	// mu serializes dragonboat's goroutine and the keepalive timer. It guards the fields below.
	mu sync.Mutex

	peerConn   *peerConn     // nil while disconnected
	tried      time.Time     // when the last dial finished
	pause      time.Duration // backoff after that dial, if longer than redialAfter
	dials      int           // consecutive dials that reached the replica, but produced no lasting connection
	lastLogged time.Time     // when the last failure was logged

	committed uint64 // highest commit index in any outgoing Replicate message

	keepalive *time.Timer         // nil before the first batch and after Close
	header    raftpb.MessageBatch // Raft's last batch, without its messages
	silence   Silence
}

// peerConn is one TCP connection of a route.
type peerConn struct {
	connection
	began time.Time
	ended chan struct{} // closed by watch when the connection closes
	// matchIndex is the last Raft index that the peer acknowledged while this replica was the leader.
	matchIndex atomic.Uint64
	// responseDue is true if a heartbeat was sent after Raft last received a heartbeat response from the peer. See heartbeats.go.
	responseDue atomic.Bool
}

// note updates matchIndex from the peer's replication responses.
func (l *peerConn) note(messages []raftpb.Message) {
	for i := range messages {
		if m := &messages[i]; m.Type == raftpb.ReplicateResp && !m.Reject && m.LogIndex > 0 {
			l.matchIndex.Store(m.LogIndex)
		}
	}
}

// up reports whether the connection is still open.
func (l *peerConn) up() bool {
	select {
	case <-l.ended:
		return false
	default:
		return true
	}
}

// watch blocks until the connection closes. The peer never sends data on it.
func (l *peerConn) watch() {
	defer close(l.ended)
	_, _ = l.conn.Read(make([]byte, 1))
}

// SendMessageBatch writes the batch in one frame. It omits messages that this replica is not eligible to send and commit notifications that can wait.
// It never returns an error, because dragonboat would react with its own backoff.
func (r *route) SendMessageBatch(batch raftpb.MessageBatch) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	batch = filter(batch, func(m *raftpb.Message) bool { return r.t.handler.MaySend(m, now) && !r.mayWait(m) })
	if len(batch.Requests) == 0 || !r.connected(now, slices.ContainsFunc(batch.Requests, isElectionMessage)) {
		return nil
	}
	r.t.handler.Outgoing(batch.Requests)
	r.peerConn.expectResponse(batch.Requests)
	r.postponeKeepalive(batch, now)
	r.write(batch)
	return nil
}

func (r *route) write(batch raftpb.MessageBatch) {
	if err := r.peerConn.send(&batch); err != nil {
		r.disconnect()
	}
}

// isElectionMessage reports whether m is a vote or pre-vote request or response.
func isElectionMessage(m raftpb.Message) bool {
	switch m.Type {
	case raftpb.RequestPreVote, raftpb.RequestPreVoteResp, raftpb.RequestVote, raftpb.RequestVoteResp:
		return true
	}
	return false
}

// connected reports whether the route has a connection. If it has none, connected dials unless the route is backing off.
func (r *route) connected(now time.Time, election bool) bool {
	if r.peerConn != nil {
		if r.peerConn.up() {
			return true
		}
		r.disconnect()
	}
	if since := now.Sub(r.tried); since < redialAfter || since < r.pause && !election {
		return false
	}
	conn, err := r.t.dialRaft(r.ctx, r.to, purposeMessages)
	r.recordDial(err)
	if errors.Is(err, ErrRemoved) {
		r.t.handler.RemovalReported()
	}
	if err != nil {
		r.logDialError(err)
		return false
	}
	_ = conn.SetReadDeadline(time.Time{}) // an error means that the connection is closed, which watch detects
	r.peerConn = &peerConn{connection: connection{conn: conn, stall: r.t.cfg.StallTimeout}, began: time.Now(), ended: make(chan struct{})}
	go r.peerConn.watch()
	r.t.peerConns.Store(r.to.ID(), r.peerConn)
	return true
}

// recordDial starts the backoff that follows a dial.
func (r *route) recordDial(err error) {
	if r.dials++; unreachable(err) {
		r.dials = 0
	}
	r.tried, r.pause = time.Now(), backoff.Schedule{Initial: redialAfter, Max: maxRedialAfter}.Delay(r.dials)
}

// logDialError logs why a replica is unreachable, at most once per logSuppressInterval.
func (r *route) logDialError(err error) {
	if !errors.Is(err, errStarting) && r.ctx.Err() == nil && time.Since(r.lastLogged) > logSuppressInterval {
		r.lastLogged = time.Now()
		r.t.cfg.Logger.Warn("raft: controller is unreachable", "controller", int32(r.to.NodeID), "error", err)
	}
}

// disconnect closes the connection.
func (r *route) disconnect() {
	r.t.peerConns.Delete(r.to.ID())
	r.peerConn.conn.Close()
	<-r.peerConn.ended
	if time.Since(r.peerConn.began) > maxRedialAfter {
		r.dials, r.pause = 0, 0
	}
	r.peerConn = nil
}

// unreachable reports whether err means that the peer is not listening or is still starting.
func unreachable(err error) bool {
	return errors.Is(err, errStarting) || IsDialError(err)
}

// Close closes the route.
func (r *route) Close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.keepalive != nil {
		r.keepalive.Stop()
		r.keepalive = nil
	}
	if r.peerConn != nil {
		r.disconnect()
	}
}
