package transport

import (
	"crypto/tls"
	"net"
	"testing"
	"time"

	"github.com/lni/dragonboat/v4/raftpb"

	"kvorum/internal/testkit/testcert"
)

// Messages to a restarted controller are delivered, starting with the first one. Messages sent while the controller cannot receive them are dropped
// without an error.
func TestARouteOutlivesItsConnections(t *testing.T) {
	for name, config := range map[string]*tls.Config{"plain": nil, "TLS": mutualTLS(t, testcert.New(t, "controllers"))} {
		t.Run(name, func(t *testing.T) { routeOutlivesItsConnections(t, config) })
	}
}

// sendVote sends one vote request, ignoring any redial backoff.
func (r *route) sendVote(t *testing.T, term uint64) {
	t.Helper()
	r.tried = time.Time{}
	if err := r.SendMessageBatch(batchOf(r.to, r.t.cfg.Self, raftpb.Message{Type: raftpb.RequestVote, Term: term})); err != nil {
		t.Fatal(err)
	}
}

// Election messages bypass the backoff for a controller that repeatedly closed its connections.
func TestAnElectionDoesNotWaitForTheNextDial(t *testing.T) {
	r, received := routeTo(t, newTransport(1, nil, ""))
	r.tried, r.pause = time.Now().Add(-redialAfter), time.Hour
	for term, kind := range []raftpb.MessageType{raftpb.Heartbeat, raftpb.RequestPreVote} {
		if err := r.SendMessageBatch(batchOf(r.to, r.t.cfg.Self, raftpb.Message{Type: kind, Term: uint64(term)})); err != nil {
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
	var r route
	for i, step := range []struct {
		err  error
		want time.Duration
	}{
		{nil, 50 * ms}, {nil, 100 * ms}, {ErrRemoved, 200 * ms}, {nil, 400 * ms}, {nil, 800 * ms}, {nil, time.Second}, {nil, time.Second},
		{&net.OpError{Op: "dial"}, 0}, {errStarting, 0}, {nil, 50 * ms}, {nil, 100 * ms},
	} {
		if r.recordDial(step.err); r.pause != step.want {
			t.Errorf("dial %d (%v): got backoff %v, want %v", i, step.err, r.pause, step.want)
		}
	}
}

func routeOutlivesItsConnections(t *testing.T, config *tls.Config) {
	other := newTransport(1, config, "")
	r, received := routeTo(t, other)
	for term := uint64(1); term <= 3; term++ {
		r.checkDelivers(t, received, term)
		other.open.Store(false)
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
		other.Open()
	}
	if !unreachable(&net.OpError{Op: "dial"}) || unreachable(&net.OpError{Op: "read"}) {
		t.Error("unreachable misclassified a dial or read error")
	}
}
