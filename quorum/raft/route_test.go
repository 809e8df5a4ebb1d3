package raft

import (
	"crypto/tls"
	"net"
	"testing"
	"time"

	"github.com/lni/dragonboat/v4/raftpb"

	"kvorum/internal/kafka"
)

// termReceiver is a receiver that forwards the term of each message.
type termReceiver chan uint64

func (termReceiver) limit(purpose) int { return maxMessageFrame }

func (h termReceiver) receive(_ ReplicaID, _ purpose, frame []byte) error {
	var batch raftpb.MessageBatch
	if err := batch.Unmarshal(frame); err != nil {
		return err
	}
	for _, m := range batch.Requests {
		h <- m.Term
	}
	return nil
}

// Messages to a restarted controller are delivered, starting with the first one. Messages sent while the controller cannot receive them are dropped
// without an error.
func TestARouteOutlivesItsConnections(t *testing.T) {
	for name, config := range map[string]*tls.Config{"plain": nil, "TLS": newTestCA(t).config(t)} {
		t.Run(name, func(t *testing.T) { routeOutlivesItsConnections(t, config) })
	}
}

// routeTo creates a route between two controllers. The target forwards the messages that it receives.
func routeTo(t *testing.T, config *tls.Config, stall time.Duration) (r *route, other *network, received termReceiver) {
	t.Helper()
	c := newCluster(t, 2)
	from, to := c.nodes[0].cfg, c.nodes[1].cfg
	received = make(termReceiver, 1)
	var open receiver = received
	other = &network{cluster: testClusterID, self: to.replica(), id: to.replica().ID(), tls: config, logger: testLogger(t),
		handshakeTimeout: helloTimeout, stall: writeTimeout}
	other.raft.Store(&open)
	if err := other.listen("127.0.0.1:0"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(other.close)
	own := &network{cluster: testClusterID, self: from.replica(), id: from.replica().ID(), tls: config, stall: stall, logger: testLogger(t),
		resolve: func(kafka.NodeID) (string, bool) { return other.listener.Addr().String(), true }}
	own.raft.Store(&open)
	conn, err := (&transport{net: own, elig: &eligibility{}, guard: hostOf(own.self, to.replica())}).GetConnection(t.Context(), to.replica().address())
	if err != nil {
		t.Fatal(err)
	}
	r = conn.(*route)
	t.Cleanup(r.Close)
	return r, other, received
}

// sendVote sends one vote request, ignoring any redial backoff.
func (r *route) sendVote(t *testing.T, term uint64) {
	t.Helper()
	r.tried = time.Time{}
	if err := r.SendMessageBatch(raftpb.MessageBatch{Requests: []raftpb.Message{{Type: raftpb.RequestVote, Term: term}}}); err != nil {
		t.Fatal(err)
	}
}

// Election messages bypass the backoff for a controller that repeatedly closed its connections.
func TestAnElectionDoesNotWaitForTheNextDial(t *testing.T) {
	r, _, received := routeTo(t, nil, writeTimeout)
	r.tried, r.pause = time.Now().Add(-redialAfter), time.Hour
	for term, kind := range []raftpb.MessageType{raftpb.Heartbeat, raftpb.RequestPreVote} {
		if err := r.SendMessageBatch(raftpb.MessageBatch{Requests: []raftpb.Message{{Type: kind, Term: uint64(term)}}}); err != nil {
			t.Fatal(err)
		}
	}
	if r.pause == time.Hour {
		t.Fatal("a vote request waited for the backoff")
	}
	if r.peerConn != nil && <-received == 0 { // the dial may fail on a busy machine
		t.Error("a heartbeat bypassed the backoff")
	}
}

func TestRedialBackoff(t *testing.T) {
	const ms = time.Millisecond
	var pause time.Duration
	for i, step := range []struct {
		err  error
		want time.Duration
	}{
		{nil, 50 * ms}, {nil, 100 * ms}, {errRemoved, 200 * ms}, {nil, 400 * ms}, {nil, 800 * ms}, {nil, time.Second}, {nil, time.Second},
		{&net.OpError{Op: "dial"}, 0}, {errStarting, 0}, {nil, 50 * ms}, {nil, 100 * ms},
	} {
		if pause = pauseAfter(pause, step.err); pause != step.want {
			t.Errorf("dial %d (%v): got backoff %v, want %v", i, step.err, pause, step.want)
		}
	}
}

func routeOutlivesItsConnections(t *testing.T, config *tls.Config) {
	r, other, received := routeTo(t, config, writeTimeout)
	var open receiver = received
	for term := uint64(1); term <= 3; term++ {
		for r.peerConn == nil { // the dial may fail on a busy machine
			r.sendVote(t, term)
		}
		if got := <-received; got != term {
			t.Errorf("got message %d, want %d", got, term)
		}
		other.raft.Store(nil)
		other.mu.Lock()
		for accepted := range other.conns {
			accepted.Close()
		}
		other.mu.Unlock()
		<-r.peerConn.ended
		r.sendVote(t, 0)
		if r.peerConn != nil {
			t.Error("connected to a controller that is still starting")
		}
		other.raft.Store(&open)
	}
	if !unreachable(&net.OpError{Op: "dial"}) || unreachable(&net.OpError{Op: "read"}) {
		t.Error("unreachable misclassified a dial or read error")
	}
}
