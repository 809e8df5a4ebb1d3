package transport

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lni/dragonboat/v4/raftio"
	"github.com/lni/dragonboat/v4/raftpb"

	"kvorum/internal/kafka"
	"kvorum/quorum/raft/internal/membership"
	"kvorum/quorum/raft/internal/unstable"
)

// Config identifies the local replica and describes how it reaches its peers.
type Config struct {
	ClusterID string
	Self      membership.Replica
	// Address is this replica's configured Raft address. See Transport.Advertised.
	Address   string
	Addresses *Addresses
	// TLS is nil if TLS is disabled. Renewed returns the current TLS config for new connections, and is nil if the config never changes.
	TLS     *tls.Config
	Renewed func() *tls.Config
	// Heartbeat is the interval between the leader's heartbeats.
	Heartbeat time.Duration
	// StallTimeout is how long a peer may go without reading or acknowledging any bytes. Zero selects the default.
	StallTimeout time.Duration
	Logger       *slog.Logger
}

// Handler is the local replica as the Transport sees it. Its methods are called concurrently.
type Handler interface {
	// Exchange responds to a membership exchange.
	Exchange(request membership.Exchange) membership.Exchange
	// IsRemoved reports whether a peer has been permanently removed from the quorum.
	IsRemoved(peer membership.ReplicaID) bool
	// RemovalReported is called when a peer reports that the local replica has been removed.
	RemovalReported()
	// Misdirected is called when a controller of this cluster tries to send Raft messages to another replica of the local node.
	Misdirected(sender kafka.NodeID, address string)
	// Disconnected is called when a peer's inbound message connection closes.
	Disconnected(peer membership.ReplicaID)
	// Withdrawn reports whether all incoming Raft messages and snapshots must be dropped.
	Withdrawn() bool
	// Incoming returns the part of a validated batch that Raft receives. It may modify the batch. It is called only after Open.
	Incoming(sender membership.ReplicaID, batch raftpb.MessageBatch, now time.Time) raftpb.MessageBatch
	// BeforeSnapshot is called before the first chunk of a received snapshot is stored. It is called only after Open.
	BeforeSnapshot()
	// MaySend reports whether a message may be sent.
	MaySend(m *raftpb.Message, now time.Time) bool
	// Outgoing may modify messages right before they are written. It is called only after Open.
	Outgoing(messages []raftpb.Message)
	// Keepalive returns the message to send on a route on which Raft is silent. It is called only after Open.
	Keepalive(s Silence, now time.Time) (m raftpb.Message, due bool)
}

// Transport accepts connections from other controllers and dials them. From Listen to Close, it owns every accepted connection and the goroutine that
// reads from it. It carries only exchanges until Open is called.
type Transport struct {
	cfg              Config
	id               membership.ReplicaID
	handler          Handler
	handshakeTimeout time.Duration
	// bootID identifies this process, and processes tracks the peers' processes. See duplicate.go.
	bootID    string
	processes peerProcesses

	// open is true while Raft may send and receive messages.
	open atomic.Bool
	// brokerNodes is the set of nodes that are notified of commits immediately. If it is nil, all nodes are.
	brokerNodes atomic.Pointer[map[kafka.NodeID]bool]
	peerConns   sync.Map // ReplicaID → *peerConn; the routes' current connections
	lastContact contactTime

	messages raftio.MessageHandler
	chunks   raftio.ChunkHandler
	// delivering is read-locked while a frame is delivered to dragonboat. Once dragonboat has detached, no frame may be delivered, including one that is
	// already in progress.
	delivering sync.RWMutex
	detached   bool

	listener    net.Listener
	wait        sync.WaitGroup
	pending     atomic.Int32
	established atomic.Int32

	mu     sync.Mutex
	conns  map[net.Conn]struct{} // accepted connections
	closed bool
}

// contactTime is a time that is safe for concurrent use. It retains the monotonic reading, so a jump of the wall clock does not change its age.
type contactTime struct{ at atomic.Pointer[time.Time] }

func (c *contactTime) set(at time.Time) { c.at.Store(&at) }
func (c *contactTime) get() time.Time   { return *cmp.Or(c.at.Load(), &time.Time{}) }

// New returns a Transport that can dial peers but does not listen yet.
func New(cfg Config, handler Handler) *Transport {
	cfg.StallTimeout = cmp.Or(cfg.StallTimeout, writeTimeout)
	return &Transport{cfg: cfg, id: cfg.Self.ID(), handler: handler, handshakeTimeout: HandshakeTimeout, bootID: newBootID()}
}

// Open enables sending and receiving Raft messages. Dragonboat must have been started with Factory.
func (t *Transport) Open() { t.open.Store(true) }

// Advertised returns the address that this replica advertises to its peers, or "" if they could not dial the configured one.
func (t *Transport) Advertised() string {
	if address := t.cfg.Address; dialable(address) && len(address) <= maxAddress {
		return address
	}
	return ""
}

// LastContact returns the time at which the last Raft frame arrived.
func (t *Transport) LastContact() time.Time { return t.lastContact.get() }

// Deliver passes a batch to the local Raft node, without validation and without consulting the Handler.
func (t *Transport) Deliver(batch raftpb.MessageBatch) { t.messages(batch) }

// PeerStatus describes a replica to which this one has an open connection.
type PeerStatus struct {
	membership.Replica
	// MatchIndex is the last Raft index that the peer acknowledged while this replica was the leader.
	MatchIndex uint64
	since      time.Time
}

// Connected returns the given replicas that have an open connection, longest log first. Ties go to the replica that has been connected the longest.
func (t *Transport) Connected(replicas ...membership.Replica) (peers []PeerStatus) {
	for _, r := range replicas {
		if l := t.peerConn(r.ID()); l != nil && l.up() {
			peers = append(peers, PeerStatus{r, l.matchIndex.Load(), l.began})
		}
	}
	slices.SortStableFunc(peers, func(a, b PeerStatus) int {
		return cmp.Or(cmp.Compare(b.MatchIndex, a.MatchIndex), a.since.Compare(b.since))
	})
	return peers
}

// dialRaft dials a replica on dragonboat's behalf, which is allowed only after Open.
func (t *Transport) dialRaft(ctx context.Context, to membership.Replica, p purpose) (net.Conn, error) {
	if !t.open.Load() {
		return nil, errStarting
	}
	return t.dial(ctx, to.NodeID, to.ID(), p)
}

// peerConn returns the current connection to a replica, or nil if there is none.
func (t *Transport) peerConn(to membership.ReplicaID) *peerConn {
	l, _ := t.peerConns.Load(to)
	found, _ := l.(*peerConn)
	return found
}

// receive delivers one frame to dragonboat. Dragonboat trusts its input, so all possible validation happens here.
func (t *Transport) receive(sender membership.ReplicaID, p purpose, frame []byte) error {
	t.delivering.RLock()
	defer t.delivering.RUnlock()
	if t.detached {
		return net.ErrClosed
	}
	if t.handler.IsRemoved(sender) {
		return ErrRemoved // the sender redials and learns of its removal, which it may not know is committed
	}
	if t.handler.Withdrawn() {
		return nil
	}
	now := time.Now()
	t.lastContact.set(now)
	if p == purposeChunks {
		c, err := decodeChunk(frame, sender, t.id)
		if err != nil {
			return err
		}
		return t.storeChunk(c)
	}
	batch, err := decodeMessages(frame, sender, t.id)
	if err != nil {
		return err
	}
	l := t.peerConn(sender)
	if l != nil {
		l.note(batch.Requests)
	}
	batch = t.handler.Incoming(sender, batch, now)
	if batch.Requests = l.dropRepeatedResponses(batch.Requests); len(batch.Requests) > 0 {
		t.messages(batch)
	}
	return nil
}

// storeChunk passes a snapshot chunk to dragonboat, which panics if its snapshot directory is missing.
func (t *Transport) storeChunk(c raftpb.Chunk) (err error) {
	defer unstable.Catch(func(cause error, bug bool) {
		if bug {
			panic(cause)
		}
		err = fmt.Errorf("dragonboat cannot store the snapshot chunk: %w", cause)
	})
	if c.ChunkId == 0 {
		t.handler.BeforeSnapshot()
	}
	if !t.chunks(c) {
		return errors.New("dragonboat rejected the snapshot chunk")
	}
	return nil
}
