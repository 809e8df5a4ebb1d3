package transport

import (
	"context"
	"net"
	"time"

	"github.com/lni/dragonboat/v4/raftpb"

	"kvorum/quorum/raft/internal/membership"
)

// Keepalive returns a message that shows only that its sender is alive in a term. It commits and acknowledges nothing, so it needs no fsync, and every
// release treats it like a delayed copy of an old message. A follower's keepalive is not a heartbeat response, which would make the leader resend entries.
func Keepalive(from, to membership.ReplicaID, term uint64, fromLeader bool) raftpb.Message {
	m := raftpb.Message{Type: raftpb.ReplicateResp, ShardID: membership.ShardID, From: uint64(from), To: uint64(to), Term: term}
	if fromLeader {
		m.Type = raftpb.Heartbeat
	}
	return m
}

// Silence describes a route on which a heartbeat or its response is overdue.
type Silence struct {
	To membership.ReplicaID
	// RaftSent is the time of Raft's last message. Sent also counts keepalives.
	RaftSent, Sent time.Time
}

// postponeKeepalive records that Raft has sent a batch. The timer never fires while heartbeats flow, so an idle quorum pays nothing for it.
func (r *route) postponeKeepalive(batch raftpb.MessageBatch, now time.Time) {
	r.header, r.header.Requests = batch, nil
	r.silence = Silence{To: r.to.ID(), RaftSent: now, Sent: now}
	switch overdue := r.t.cfg.Heartbeat * 3 / 2; {
	case r.keepalive != nil:
		r.keepalive.Reset(overdue)
	case overdue > 0:
		r.keepalive = time.AfterFunc(overdue, r.sendKeepalive)
	}
}

func (r *route) sendKeepalive() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.keepalive == nil {
		return // The route was closed while this call waited for the lock.
	}
	now := time.Now()
	if m, due := r.t.handler.Keepalive(r.silence, now); due && r.connected(now, false) {
		batch := r.header
		batch.Requests, r.silence.Sent = []raftpb.Message{m}, now
		r.write(batch)
	}
	r.keepalive.Reset(r.t.cfg.Heartbeat / 2)
}

// DialHost opens a TCP connection to the address at which a peer is connected. It performs no handshake, so it needs only the peer's kernel.
func (t *Transport) DialHost(ctx context.Context, peer membership.ReplicaID) (*net.TCPConn, error) {
	l := t.peerConn(peer)
	if l == nil || !l.up() {
		return nil, net.ErrClosed
	}
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", l.conn.RemoteAddr().String())
	if err != nil {
		return nil, err
	}
	return conn.(*net.TCPConn), nil
}
