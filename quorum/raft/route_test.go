package raft

import (
	"crypto/tls"
	"net"
	"testing"
	"time"

	"github.com/lni/dragonboat/v4/raftpb"

	"kvorum/internal/kafka"
)

// arrived is a receiver that passes on what arrives.
type arrived chan uint64

func (arrived) limit(purpose) int { return maxMessageFrame }

func (h arrived) receive(_ ReplicaID, _ purpose, frame []byte) error {
	var batch raftpb.MessageBatch
	if err := batch.Unmarshal(frame); err != nil {
		return err
	}
	for _, m := range batch.Requests {
		h <- m.Term
	}
	return nil
}

// What dragonboat says to a controller that was restarted arrives, from the first message
// on; what it says while that one cannot hear it is lost without an error.
func TestARouteOutlivesItsConnections(t *testing.T) {
	for name, config := range map[string]*tls.Config{"plain": nil, "TLS": newAuthority(t).config(t)} {
		t.Run(name, func(t *testing.T) { routeOutlivesItsConnections(t, config) })
	}
}

// routeTo begins a route from one controller to another, which passes on what it hears.
func routeTo(t *testing.T, config *tls.Config, stall time.Duration) (r *route, other *network, heard arrived) {
	t.Helper()
	c := newCluster(t, 2)
	from, to := c.nodes[0].cfg, c.nodes[1].cfg
	heard = make(arrived, 1)
	var open receiver = heard
	other = &network{cluster: testClusterID, self: to.replica(), id: to.replica().ID(), tls: config, logger: testLogger(t),
		patience: helloTimeout, stall: writeTimeout}
	other.raft.Store(&open)
	if err := other.listen("127.0.0.1:0"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(other.close)
	own := &network{cluster: testClusterID, self: from.replica(), id: from.replica().ID(), tls: config, stall: stall, logger: testLogger(t),
		resolve: func(kafka.NodeID) (string, bool) { return other.listener.Addr().String(), true }}
	own.raft.Store(&open)
	conn, err := (&transport{net: own, fit: &fitness{}, guard: hostOf(own.self, to.replica())}).GetConnection(t.Context(), to.replica().address())
	if err != nil {
		t.Fatal(err)
	}
	r = conn.(*route)
	t.Cleanup(r.Close)
	return r, other, heard
}

// say sends one message, as if the last dial were long ago.
func (r *route) say(t *testing.T, term uint64) {
	t.Helper()
	r.tried = time.Time{}
	if err := r.SendMessageBatch(raftpb.MessageBatch{Requests: []raftpb.Message{{Type: raftpb.RequestVote, Term: term}}}); err != nil {
		t.Fatal(err)
	}
}

// A controller whose connections have ended soon, one after the other, hears of an election all the same.
func TestAnElectionDoesNotWaitForTheNextDial(t *testing.T) {
	r, _, heard := routeTo(t, nil, writeTimeout)
	r.tried, r.pause = time.Now().Add(-redialAfter), time.Hour
	for term, kind := range []raftpb.MessageType{raftpb.Heartbeat, raftpb.RequestPreVote} {
		if err := r.SendMessageBatch(raftpb.MessageBatch{Requests: []raftpb.Message{{Type: kind, Term: uint64(term)}}}); err != nil {
			t.Fatal(err)
		}
	}
	if r.pause == time.Hour {
		t.Fatal("a request for a vote waits for the end of the pause")
	}
	if r.line != nil && <-heard == 0 { // a dial may fail where the machine is too busy for it
		t.Error("a heartbeat does not wait for the end of the pause")
	}
}

func TestDialsArePutOffWhileAReplicaEndsEachConnection(t *testing.T) {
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
			t.Errorf("dial %d (%v) is followed by a pause of %v, want %v", i, step.err, pause, step.want)
		}
	}
}

func routeOutlivesItsConnections(t *testing.T, config *tls.Config) {
	r, other, heard := routeTo(t, config, writeTimeout)
	var open receiver = heard
	for term := uint64(1); term <= 3; term++ {
		for r.line == nil { // a dial may fail where the machine is too busy for it
			r.say(t, term)
		}
		if got := <-heard; got != term {
			t.Errorf("message %d arrives instead of %d", got, term)
		}
		other.raft.Store(nil)
		other.mu.Lock()
		for accepted := range other.conns {
			accepted.Close()
		}
		other.mu.Unlock()
		<-r.line.ended
		r.say(t, 0)
		if r.line != nil {
			t.Error("there is a connection to a controller that is still starting")
		}
		other.raft.Store(&open)
	}
	if !unreachable(&net.OpError{Op: "dial"}) || unreachable(&net.OpError{Op: "read"}) {
		t.Error("a dead port is a refusal, or the other way round")
	}
}
