package transport

import (
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/lni/dragonboat/v4/raftpb"

	"kvorum/quorum/raft/internal/membership"
)

var errNotRaft = errors.New("invalid raft message")

// decodeMessages decodes and validates a batch of Raft messages from sender to self. The result does not share memory with b.
func decodeMessages(b []byte, sender, self membership.ReplicaID) (batch raftpb.MessageBatch, err error) {
	defer recoverDecode(&err)
	if err := batch.Unmarshal(b); err != nil {
		return batch, fmt.Errorf("%w: %w", errNotRaft, err)
	}
	for i := range batch.Requests {
		m := &batch.Requests[i]
		switch {
		case m.ShardID != membership.ShardID || m.From != uint64(sender) || m.To != uint64(self):
			return batch, fmt.Errorf("%w: %v from replica %016x to %016x of shard %d", errNotRaft, m.Type, m.From, m.To, m.ShardID)
		case !wireMessageTypes[m.Type]:
			return batch, fmt.Errorf("%w: type %v is not allowed between replicas", errNotRaft, m.Type)
		}
	}
	// Dragonboat stores the source as the sender's address.
	if r, err := membership.ParseAddress(batch.SourceAddress); err != nil || r.ID() != sender {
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
func decodeChunk(b []byte, sender, self membership.ReplicaID) (c raftpb.Chunk, err error) {
	defer recoverDecode(&err)
	if err := c.Unmarshal(b); err != nil {
		return c, fmt.Errorf("%w: %w", errNotRaft, err)
	}
	if c.ShardID != membership.ShardID || c.From != uint64(sender) || c.ReplicaID != uint64(self) {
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

// filter returns batch with only the messages for which keep returns true. It does not modify the caller's message slice.
func filter(batch raftpb.MessageBatch, keep func(*raftpb.Message) bool) raftpb.MessageBatch {
	for i := range batch.Requests {
		if keep(&batch.Requests[i]) {
			continue
		}
		kept := append([]raftpb.Message(nil), batch.Requests[:i]...)
		for _, m := range batch.Requests[i+1:] {
			if keep(&m) {
				kept = append(kept, m)
			}
		}
		batch.Requests = kept
		break
	}
	return batch
}
