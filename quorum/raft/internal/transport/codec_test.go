package transport

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"runtime"
	"testing"
	"testing/iotest"

	"github.com/lni/dragonboat/v4/raftpb"

	"kvorum/quorum/raft/internal/membership"
)

func TestFrame(t *testing.T) {
	payload := bytes.Repeat([]byte("0123456789abcdef"), 200_000) // 3.2 MB, which takes several frameSteps
	frame := frameOf(payload)
	got, err := readFrame(iotest.HalfReader(bytes.NewReader(frame)), nil, len(payload))
	if err != nil || !bytes.Equal(got, payload) {
		t.Fatalf("%d bytes, %v", len(got), err)
	}
	if _, err := readFrame(bytes.NewReader(frame), nil, len(payload)-1); !errors.Is(err, errFrameLength) {
		t.Error(err)
	}
	if _, err := readFrame(bytes.NewReader(frame[:len(frame)-1]), nil, len(payload)); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Error(err)
	}
	if _, err := readFrame(bytes.NewReader(nil), nil, 10); err != io.EOF {
		t.Error(err)
	}
	frame[len(frame)-1]++
	if _, err := readFrame(bytes.NewReader(frame), nil, len(payload)); !errors.Is(err, errFrameChecksum) {
		t.Error(err)
	}
	// A peer that declares a large frame but sends few bytes must not cause a large allocation.
	large := make([]byte, frameHeader+100)
	binary.BigEndian.PutUint32(large, maxMessageFrame)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	const times = 20
	for range times {
		readFrame(bytes.NewReader(large), nil, maxMessageFrame)
	}
	runtime.ReadMemStats(&after)
	if per := (after.TotalAlloc - before.TotalAlloc) / times; per > 2*frameStep {
		t.Errorf("allocated %d bytes for a 100-byte payload", per)
	}
}

func FuzzFrame(f *testing.F) {
	f.Add(frameOf([]byte("payload")), 100)
	f.Add([]byte{0xff, 0xff, 0xff, 0xff, 0, 0, 0, 0, 1}, 1<<20)
	f.Fuzz(func(t *testing.T, b []byte, limit int) {
		limit = max(0, min(limit, 1<<20))
		payload, err := readFrame(bytes.NewReader(b), nil, limit)
		if err == nil && (len(payload) > limit || !bytes.Equal(frameOf(payload), b[:frameHeader+len(payload)])) {
			t.Errorf("payload %x of %x", payload, b)
		}
	})
}

func FuzzHello(f *testing.F) {
	f.Add(hello{purpose: purposeChunks, cluster: testClusterID, sender: 1, target: 2, senderNode: 3, targetNode: 4}.append(nil))
	f.Add(hello{cluster: "c", text: "go away"}.append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		if h, err := decodeHello(b); err == nil && !bytes.Equal(h.append(nil), b) {
			t.Errorf("%x was decoded as %+v", b, h)
		}
	})
}

// Every message that reaches dragonboat must be from the sender, for this replica, and of a type allowed on the wire. Decoding must never panic.
func FuzzMessages(f *testing.F) {
	to, from := testReplica(1), testReplica(3)
	f.Add(messages(to, from, raftpb.Message{Type: raftpb.Replicate, Term: 3, LogIndex: 9,
		Entries: []raftpb.Entry{{Term: 3, Index: 10, Cmd: []byte("command")}}}))
	f.Add(messages(to, from, raftpb.Message{Type: raftpb.Heartbeat,
		Snapshot: raftpb.Snapshot{Membership: raftpb.Membership{Addresses: map[uint64]string{1: "a"}}}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		batch, err := decodeMessages(b, from.ID(), to.ID())
		if err != nil {
			return
		}
		for _, m := range batch.Requests {
			if m.From != uint64(from.ID()) || m.To != uint64(to.ID()) || m.ShardID != membership.ShardID || m.Type == raftpb.InstallSnapshot {
				t.Errorf("invalid message %+v was accepted", m)
			}
		}
	})
}

func FuzzChunk(f *testing.F) {
	from := testReplica(3)
	c := chunkSize{raftpb.Chunk{ShardID: membership.ShardID, From: uint64(from.ID()), ReplicaID: 5, Data: []byte("data"), ChunkCount: 3}}
	b := make([]byte, c.SizeUpperLimit())
	if _, err := c.MarshalTo(b); err != nil {
		f.Fatal(err)
	}
	f.Add(b)
	f.Fuzz(func(t *testing.T, b []byte) {
		c, err := decodeChunk(b, from.ID(), 5)
		if err == nil && (c.From != uint64(from.ID()) || c.ReplicaID != 5 || c.ShardID != membership.ShardID) {
			t.Errorf("invalid chunk %+v was accepted", c)
		}
	})
}
