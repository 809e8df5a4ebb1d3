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

// transport gives dragonboat the network. Dragonboat creates it, through
// transportFactory, and closes it; the network itself outlives it.
type transport struct {
	net      *network
	fit      *fitness
	pulse    *pulse
	messages raftio.MessageHandler
	chunks   raftio.ChunkHandler

	lines sync.Map // ReplicaID → *line: the connections of routes
	// heard says when the last frame of raft's came, in Unix nanoseconds.
	heard atomic.Int64
	// expelled is called when another controller says that the quorum has removed this one.
	expelled func()
	// called, of 1, gets what tells this replica to lead, besides raft.
	called chan<- raftpb.MessageBatch
	// guard is set before the first message enters or leaves.
	guard commitGuard

	// delivering is held for reading while dragonboat takes a frame: after Close
	// it must get none, not even one that is under way.
	delivering sync.RWMutex
	closed     bool
}

// commitGuard keeps replicas from disagreeing about committed entries (divergence.go).
type commitGuard interface {
	checkDivergence(received []raftpb.Message) (ok bool)
	limitCommits(outgoing []raftpb.Message)
}

// transportFactory is dragonboat's way to get a transport of our own.
type transportFactory struct {
	net      *network
	fit      *fitness
	pulse    *pulse
	expelled func()
	called   chan<- raftpb.MessageBatch
	created  *transport
}

// Create is called once, by NewNodeHost.
func (f *transportFactory) Create(_ config.NodeHostConfig, messages raftio.MessageHandler, chunks raftio.ChunkHandler) raftio.ITransport {
	f.created = &transport{net: f.net, fit: f.fit, pulse: f.pulse, messages: messages, chunks: chunks, expelled: f.expelled, called: f.called}
	return f.created
}

// Validate reports whether an address is one of ours.
func (f *transportFactory) Validate(address string) bool {
	_, err := parseAddress(address)
	return err == nil
}

// Name is the transport's name in dragonboat's log.
func (t *transport) Name() string { return "kvorum" }

// Start does nothing: the network listens already, and opens for raft when the
// host says so.
func (t *transport) Start() error { return nil }

// Close stops deliveries to dragonboat.
func (t *transport) Close() error {
	t.net.raft.Store(nil)
	t.delivering.Lock()
	t.closed = true
	t.delivering.Unlock()
	return nil
}

// open lets raft messages in and out.
func (t *transport) open(guard commitGuard) {
	t.guard = guard
	var r receiver = t
	t.net.raft.Store(&r)
}

// GetConnection returns the way to a replica for raft messages. Dragonboat closes it
// when it has not used it for a minute.
func (t *transport) GetConnection(ctx context.Context, address string) (raftio.IConnection, error) {
	to, err := parseAddress(address)
	if err != nil {
		return nil, err
	}
	return &route{t: t, ctx: ctx, to: to}, nil
}

// GetSnapshotConnection connects to a replica for the chunks of a snapshot.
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

// line is the connection of a route to a replica, nil if there is none.
func (t *transport) line(to ReplicaID) *line {
	l, _ := t.lines.Load(to)
	found, _ := l.(*line)
	return found
}

// limit is the largest frame that a purpose may have.
func (t *transport) limit(p purpose) int {
	if p == purposeChunks {
		return maxChunkFrame
	}
	return maxMessageFrame
}

// receive hands one frame to dragonboat. Dragonboat trusts what it is given, so
// that everything that can be checked is checked here.
func (t *transport) receive(sender ReplicaID, p purpose, frame []byte) error {
	t.delivering.RLock()
	defer t.delivering.RUnlock()
	if t.closed {
		return net.ErrClosed
	}
	if t.net.expelled != nil && t.net.expelled(sender) {
		return errRemoved // it dials again, and is told: it may have the entry that removes it, and not know that it is committed
	}
	if t.fit.lost.Load() {
		return nil
	}
	now := time.Now()
	t.heard.Store(now.UnixNano())
	if p == purposeChunks {
		c, err := decodeChunk(frame, sender, t.net.id)
		if err != nil {
			return err
		}
		if !t.chunks(c) {
			return errors.New("dragonboat refuses the chunk")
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
	if l := t.line(sender); l != nil {
		l.note(batch.Requests)
	}
	t.pulse.hear(sender, batch.Requests, now)
	gate := t.fit.gate.Load()
	t.hand(filter(batch, func(m *raftpb.Message) bool { return t.fit.takes(m.Type) && gate.passes(m) }))
	return nil
}

// hand gives messages to raft, and keeps the one that it may pass over.
func (t *transport) hand(batch raftpb.MessageBatch) {
	if i := slices.IndexFunc(batch.Requests, func(m raftpb.Message) bool { return m.Type == raftpb.TimeoutNow }); i >= 0 {
		call := batch
		call.Requests = slices.Clone(batch.Requests[i : i+1])
		select {
		case t.called <- call:
		default: // the one before is repeated still
		}
	}
	t.messages(batch)
}

var errNotRaft = errors.New("not a message of raft")

// decodeMessages reads a batch of raft messages from sender to self. The result
// shares no memory with b.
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
		case !travels[m.Type]:
			return batch, fmt.Errorf("%w: %v never travels", errNotRaft, m.Type)
		}
	}
	// Dragonboat remembers the source as the sender's address.
	if r, err := parseAddress(batch.SourceAddress); err != nil || r.ID() != sender {
		return batch, fmt.Errorf("%w: source %q is not replica %016x", errNotRaft, batch.SourceAddress, uint64(sender))
	}
	return batch, nil
}

// travels are the messages that one replica sends to another; the others are
// only for use inside of one, and InstallSnapshot comes as chunks.
var travels = map[raftpb.MessageType]bool{
	raftpb.Ping: true, raftpb.Pong: true, raftpb.NoOP: true, raftpb.Propose: true,
	raftpb.Replicate: true, raftpb.ReplicateResp: true,
	raftpb.RequestVote: true, raftpb.RequestVoteResp: true,
	raftpb.RequestPreVote: true, raftpb.RequestPreVoteResp: true,
	raftpb.Heartbeat: true, raftpb.HeartbeatResp: true,
	raftpb.ReadIndex: true, raftpb.ReadIndexResp: true,
	raftpb.SnapshotReceived: true, raftpb.LeaderTransfer: true,
	raftpb.TimeoutNow: true, raftpb.RateLimit: true,
}

// decodeChunk reads one chunk of a snapshot from sender for self. The result
// shares no memory with b.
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

// recoverDecode turns a panic of dragonboat's decoders, which index without
// asking in places, into an error.
func recoverDecode(err *error) {
	if r := recover(); r != nil {
		*err = fmt.Errorf("%w: %v", errNotRaft, r)
	}
}

// connection is an outgoing one; one goroutine of dragonboat uses it.
type connection struct {
	conn  net.Conn
	stall time.Duration
	buf   []byte
}

// Close ends the connection.
func (c *connection) Close() { c.conn.Close() }

// marshaler is what dragonboat's messages have in common.
type marshaler interface {
	SizeUpperLimit() int
	MarshalTo([]byte) (int, error)
}

// SendChunk writes the chunk in one frame.
func (c *connection) SendChunk(chunk raftpb.Chunk) error { return c.send(&chunkSize{chunk}) }

// chunkSize gives a chunk the name of the method that batches have.
type chunkSize struct{ raftpb.Chunk }

// SizeUpperLimit is the chunk's encoded size.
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

// closedByPeer reports whether a connection ended between frames, as all do
// when a controller stops.
func closedByPeer(err error) bool {
	return err == io.EOF || errors.Is(err, net.ErrClosed) || errors.Is(err, syscall.ECONNRESET)
}
