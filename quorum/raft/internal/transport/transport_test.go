package transport

import (
	"crypto/tls"
	"crypto/x509/pkix"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lni/dragonboat/v4/raftpb"

	"kvorum/internal/kafka"
	"kvorum/internal/testkit/testcert"
	"kvorum/internal/testkit/testleak"
	"kvorum/quorum/raft/internal/membership"
)

func TestMain(m *testing.M) { testleak.Main(m) }

const (
	testClusterID = "AAAAAAAAAAAAAAAAAAAAAQ"
	testTimeout   = time.Minute
)

func testReplica(node int) membership.Replica {
	return membership.Replica{NodeID: kafka.NodeID(node), DirectoryID: kafka.DirectoryID{0: byte(node)}, Instance: 1}
}

// mutualTLS returns the TLS config for one controller.
func mutualTLS(t *testing.T, ca *testcert.Authority) *tls.Config {
	return &tls.Config{
		Certificates: []tls.Certificate{ca.Issue(t, pkix.Name{CommonName: "controller"}, time.Hour)},
		RootCAs:      ca.Pool(), ClientCAs: ca.Pool(), ClientAuth: tls.RequireAndVerifyClientCert,
	}
}

// testHandler is a Handler that passes every message except NoOP.
type testHandler struct{}

func (testHandler) Exchange(membership.Exchange) membership.Exchange {
	return membership.Exchange{Settled: true}
}
func (testHandler) IsRemoved(membership.ReplicaID) bool                       { return false }
func (testHandler) BeforeSnapshot()                                           {}
func (testHandler) RemovalReported()                                          {}
func (testHandler) Disconnected(membership.ReplicaID)                         {}
func (testHandler) Misdirected(kafka.NodeID, string)                          {}
func (testHandler) Withdrawn() bool                                           { return false }
func (testHandler) Keepalive(Silence, time.Time) (m raftpb.Message, due bool) { return m, false }

func (testHandler) MaySend(m *raftpb.Message, _ time.Time) bool { return m.Type != raftpb.NoOP }
func (testHandler) Outgoing([]raftpb.Message)                   {}
func (testHandler) Incoming(_ membership.ReplicaID, b raftpb.MessageBatch, _ time.Time) raftpb.MessageBatch {
	return b
}

// newTransport returns an open Transport that dials every peer at the given address.
func newTransport(node int, config *tls.Config, peer string) *Transport {
	t := New(Config{
		ClusterID: testClusterID, Self: testReplica(node), TLS: config, Logger: slog.New(slog.DiscardHandler),
		Addresses: NewAddresses(func(kafka.NodeID) (string, bool) { return peer, peer != "" }, config != nil),
	}, testHandler{})
	t.Open()
	return t
}

// routeTo makes other listen, and creates a route to it from node 2. received yields the term of each message that other delivers to Raft.
func routeTo(t *testing.T, other *Transport) (r *route, received <-chan uint64) {
	t.Helper()
	terms := make(chan uint64, 16)
	other.messages = func(batch raftpb.MessageBatch) {
		for _, m := range batch.Requests {
			terms <- m.Term
		}
	}
	if err := other.Listen("127.0.0.1:0"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(other.Close)
	conn, err := plugin{newTransport(2, other.cfg.TLS, other.listener.Addr().String())}.GetConnection(t.Context(), other.cfg.Self.Address())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(conn.Close)
	return conn.(*route), terms
}

// batchOf returns a valid batch from one replica to another.
func batchOf(to, from membership.Replica, messages ...raftpb.Message) raftpb.MessageBatch {
	for i := range messages {
		messages[i].ShardID, messages[i].From, messages[i].To = membership.ShardID, uint64(from.ID()), uint64(to.ID())
	}
	return raftpb.MessageBatch{SourceAddress: from.Address(), Requests: messages}
}

// checkDelivers connects the route, and checks that its message is the next one that Raft receives.
func (r *route) checkDelivers(t *testing.T, received <-chan uint64, term uint64) {
	t.Helper()
	for r.peerConn == nil { // the dial may fail on a busy machine
		r.sendVote(t, term)
	}
	if got := <-received; got != term {
		t.Errorf("got message %d, want %d", got, term)
	}
}

func TestHandlerFiltersOutgoingMessages(t *testing.T) {
	r, received := routeTo(t, newTransport(1, nil, ""))
	r.checkDelivers(t, received, 1)
	batch := batchOf(r.to, r.t.cfg.Self, []raftpb.Message{
		{Type: raftpb.Heartbeat, Term: 2}, {Type: raftpb.NoOP, Term: 3}, {Type: raftpb.NoOP, Term: 4}, {Type: raftpb.Heartbeat, Term: 5},
	}...)
	if err := r.SendMessageBatch(batch); err != nil {
		t.Fatal(err)
	}
	if first, second := <-received, <-received; first != 2 || second != 5 {
		t.Errorf("got messages %d and %d, want 2 and 5", first, second)
	}
}

// Successors are ordered by log length and then by connection age. Stopped controllers are excluded.
func TestSuccessorOrder(t *testing.T) {
	reached := &Transport{}
	var members []membership.Replica
	for i, end := range []uint64{80, 90, 80, 100} {
		r := testReplica(i + 1)
		l := &peerConn{ended: make(chan struct{}), began: time.Unix(int64(1000-i), 0)}
		l.note([]raftpb.Message{{Type: raftpb.ReplicateResp, LogIndex: end}, {Type: raftpb.ReplicateResp, LogIndex: 200, Reject: true}})
		if r.NodeID == 4 {
			close(l.ended)
		}
		reached.peerConns.Store(r.ID(), l)
		members = append(members, r)
	}
	members = append(members, testReplica(5)) // the local replica
	var got []kafka.NodeID
	for _, p := range reached.Connected(members...) {
		got = append(got, p.NodeID)
	}
	if !slices.Equal(got, []kafka.NodeID{2, 3, 1}) {
		t.Errorf("got successors %v", got)
	}
}

func TestPanicWhileStoringAChunkIsAnError(t *testing.T) {
	receiver := &Transport{handler: testHandler{}, chunks: func(raftpb.Chunk) bool { panic("no snapshot directory") }}
	if err := receiver.storeChunk(raftpb.Chunk{}); err == nil || !strings.Contains(err.Error(), "no snapshot directory") {
		t.Errorf("got %v, want the message of the panic", err)
	}
}
