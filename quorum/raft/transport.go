package raft

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/raftio"
	"github.com/lni/dragonboat/v4/raftpb"
)

// transport implements dragonboat's transport interface on top of network. Dragonboat creates it through transportFactory and closes it. The network
// outlives it.
type transport struct {
	net      *network
	elig     *eligibility
	leads    *leadership
	messages raftio.MessageHandler
	chunks   raftio.ChunkHandler

	peerConns sync.Map // ReplicaID → *peerConn; the routes' current connections
	// lastContact is when the last Raft frame arrived, in Unix nanoseconds.
	lastContact atomic.Int64
	// onRemoved is called when another controller reports that this one has been removed from the quorum.
	onRemoved func()
	// timeoutNow, of capacity 1, receives a copy of each TimeoutNow message delivered to Raft.
	timeoutNow chan<- raftpb.MessageBatch
	// guard is set before the first message is sent or received.
	guard commitGuard

	// delivering is read-locked while a frame is delivered to dragonboat. No frame may be delivered after Close, including one that is already in
	// progress.
	delivering sync.RWMutex
	closed     bool
}

// commitGuard keeps replicas from disagreeing about committed entries (divergence.go).
type commitGuard interface {
	checkDivergence(received []raftpb.Message) (ok bool)
	limitCommits(outgoing []raftpb.Message)
}

// transportFactory supplies the custom transport to dragonboat.
type transportFactory struct {
	net        *network
	elig       *eligibility
	leads      *leadership
	onRemoved  func()
	timeoutNow chan<- raftpb.MessageBatch
	created    *transport
}

// Create is called once, by NewNodeHost.
func (f *transportFactory) Create(_ config.NodeHostConfig, messages raftio.MessageHandler, chunks raftio.ChunkHandler) raftio.ITransport {
	f.created = &transport{net: f.net, elig: f.elig, leads: f.leads, messages: messages, chunks: chunks, onRemoved: f.onRemoved, timeoutNow: f.timeoutNow}
	return f.created
}

// Validate reports whether address is a valid replica address.
func (f *transportFactory) Validate(address string) bool {
	_, err := parseAddress(address)
	return err == nil
}

// Name returns the transport's name for dragonboat's log.
func (t *transport) Name() string { return "kvorum" }

// Start does nothing. The network is already listening, and the host enables Raft traffic by calling open.
func (t *transport) Start() error { return nil }

// Close stops deliveries to dragonboat.
func (t *transport) Close() error {
	t.net.raft.Store(nil)
	t.delivering.Lock()
	t.closed = true
	t.delivering.Unlock()
	return nil
}

// open enables sending and receiving Raft messages.
func (t *transport) open(guard commitGuard) {
	t.guard = guard
	var r receiver = t
	t.net.raft.Store(&r)
}

// GetConnection returns the route for Raft messages to a replica. Dragonboat closes it after a minute of inactivity.
func (t *transport) GetConnection(ctx context.Context, address string) (raftio.IConnection, error) {
	to, err := parseAddress(address)
	if err != nil {
		return nil, err
	}
	return &route{t: t, ctx: ctx, to: to}, nil
}

// GetSnapshotConnection connects to a replica to send snapshot chunks.
func (t *transport) GetSnapshotConnection(ctx context.Context, address string) (raftio.ISnapshotConnection, error) {
	to, err := parseAddress(address)
	if err != nil {
		return nil, err
	}
	conn, err := t.dial(ctx, to, purposeChunks)
	if err != nil {
		return nil, err
	}
	return &connection{conn: conn, stall: t.net.stall}, nil
}

func (t *transport) dial(ctx context.Context, to Replica, p purpose) (net.Conn, error) {
	if t.net.raft.Load() == nil {
		return nil, errStarting
	}
	return t.net.dial(ctx, to.NodeID, to.ID(), p)
}

// peerConn returns the current connection to a replica, or nil if there is none.
func (t *transport) peerConn(to ReplicaID) *peerConn {
	l, _ := t.peerConns.Load(to)
	found, _ := l.(*peerConn)
	return found
}

// limit returns the maximum frame size for a purpose.
func (t *transport) limit(p purpose) int {
	if p == purposeChunks {
		return maxChunkFrame
	}
	return maxMessageFrame
}

// receive delivers one frame to dragonboat. Dragonboat trusts its input, so all possible validation happens here.
func (t *transport) receive(sender ReplicaID, p purpose, frame []byte) error {
	t.delivering.RLock()
	defer t.delivering.RUnlock()
	if t.closed {
		return net.ErrClosed
	}
	if t.net.isRemoved != nil && t.net.isRemoved(sender) {
		return errRemoved // the sender redials and learns of its removal, which it may not know is committed
	}
	if t.elig.lost.Load() {
		return nil
	}
	now := time.Now()
	t.lastContact.Store(now.UnixNano())
	if p == purposeChunks {
		c, err := decodeChunk(frame, sender, t.net.id)
		if err != nil {
			return err
		}
		if !t.chunks(c) {
			return errors.New("dragonboat rejected the snapshot chunk")
		}
		return nil
	}
	batch, err := decodeMessages(frame, sender, t.net.id)
	if err != nil {
		return err
	}
	if !t.guard.checkDivergence(batch.Requests) {
		return nil
	}
	if l := t.peerConn(sender); l != nil {
		l.note(batch.Requests)
	}
	t.leads.recordHeartbeats(batch.Requests)
	t.leads.tickState.recordMessages(sender, batch.Requests, now)
	gate := t.elig.gate.Load()
	t.dispatch(filter(batch, func(m *raftpb.Message) bool { return t.elig.mayReceive(m.Type) && gate.passes(m) }))
	return nil
}

// dispatch delivers messages to Raft. It also queues any TimeoutNow for redelivery, because Raft may ignore it.
func (t *transport) dispatch(batch raftpb.MessageBatch) {
	if i := slices.IndexFunc(batch.Requests, func(m raftpb.Message) bool { return m.Type == raftpb.TimeoutNow }); i >= 0 {
		call := batch
		call.Requests = slices.Clone(batch.Requests[i : i+1])
		select {
		case t.timeoutNow <- call:
		default: // the previous TimeoutNow is still queued for redelivery
		}
	}
	t.messages(batch)
}

var errNotRaft = errors.New("invalid raft message")

// decodeMessages decodes and validates a batch of Raft messages from sender to self. The result does not share memory with b.
func decodeMessages(b []byte, sender, self ReplicaID) (batch raftpb.MessageBatch, err error) {
	defer recoverDecode(&err)
	if err := batch.Unmarshal(b); err != nil {
		return batch, fmt.Errorf("%w: %w", errNotRaft, err)
	}
	for i := range batch.Requests {
		m := &batch.Requests[i]
		switch {
		case m.ShardID != ShardID || m.From != uint64(sender) || m.To != uint64(self):
			return batch, fmt.Errorf("%w: %v from replica %016x to %016x of shard %d", errNotRaft, m.Type, m.From, m.To, m.ShardID)
		case !wireMessageTypes[m.Type]:
			return batch, fmt.Errorf("%w: type %v is not allowed between replicas", errNotRaft, m.Type)
		}
	}
	// Dragonboat stores the source as the sender's address.
	if r, err := parseAddress(batch.SourceAddress); err != nil || r.ID() != sender {
		return batch, fmt.Errorf("%w: source %q is not replica %016x", errNotRaft, batch.SourceAddress, uint64(sender))
	}
	return batch, nil
}

// wireMessageTypes is the set of message types that replicas send to each other. All other types are local to a replica, except for InstallSnapshot,
// which arrives as chunks.
var wireMessageTypes = map[raftpb.MessageType]bool{
	raftpb.Ping: true, raftpb.Pong: true, raftpb.NoOP: true, raftpb.Propose: true,
	raftpb.Replicate: true, raftpb.ReplicateResp: true,
	raftpb.RequestVote: true, raftpb.RequestVoteResp: true,
	raftpb.RequestPreVote: true, raftpb.RequestPreVoteResp: true,
	raftpb.Heartbeat: true, raftpb.HeartbeatResp: true,
	raftpb.ReadIndex: true, raftpb.ReadIndexResp: true,
	raftpb.SnapshotReceived: true, raftpb.LeaderTransfer: true,
	raftpb.TimeoutNow: true, raftpb.RateLimit: true,
}

// decodeChunk decodes and validates one snapshot chunk from sender to self. The result does not share memory with b.
func decodeChunk(b []byte, sender, self ReplicaID) (c raftpb.Chunk, err error) {
	defer recoverDecode(&err)
	if err := c.Unmarshal(b); err != nil {
		return c, fmt.Errorf("%w: %w", errNotRaft, err)
	}
	if c.ShardID != ShardID || c.From != uint64(sender) || c.ReplicaID != uint64(self) {
		return c, fmt.Errorf("%w: chunk from replica %016x for %016x of shard %d", errNotRaft, c.From, c.ReplicaID, c.ShardID)
	}
	return c, nil
}

// recoverDecode converts a panic in dragonboat's decoders, which lack some bounds checks, to an error.
func recoverDecode(err *error) {
	if r := recover(); r != nil {
		*err = fmt.Errorf("%w: %v", errNotRaft, r)
	}
}

// connection is an outgoing connection. It is used by a single dragonboat goroutine.
type connection struct {
	conn  net.Conn
	stall time.Duration
	buf   []byte
}

// Close closes the connection.
func (c *connection) Close() { c.conn.Close() }

// marshaler is the encoding interface shared by dragonboat's message types.
type marshaler interface {
	SizeUpperLimit() int
	MarshalTo([]byte) (int, error)
}

// SendChunk writes the chunk in one frame.
func (c *connection) SendChunk(chunk raftpb.Chunk) error { return c.send(&chunkSize{chunk}) }

// chunkSize adapts a chunk to the marshaler interface.
type chunkSize struct{ raftpb.Chunk }

// SizeUpperLimit returns the chunk's encoded size.
func (c *chunkSize) SizeUpperLimit() int { return c.Size() }

func (c *connection) send(m marshaler) error {
	size := frameHeader + m.SizeUpperLimit()
	if cap(c.buf) < size {
		c.buf = make([]byte, size)
	}
	frame := c.buf[:size]
	n, err := m.MarshalTo(frame[frameHeader:])
	if err != nil {
		return fmt.Errorf("encode a message: %w", err)
	}
	if cap(c.buf) > keptFrame {
		c.buf = nil
	}
	return writeFrame(c.conn, frame[:frameHeader+n], c.stall)
}

// closedByPeer reports whether a connection was closed between frames, as happens whenever a controller stops.
func closedByPeer(err error) bool {
	return err == io.EOF || errors.Is(err, net.ErrClosed) || errors.Is(err, syscall.ECONNRESET)
}
