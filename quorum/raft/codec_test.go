package raft

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"runtime"
	"testing"
	"testing/iotest"

	"github.com/lni/dragonboat/v4/raftpb"

	"kvorum/internal/kafka"
)

var sampleReplica = Replica{NodeID: 3, DirectoryID: testDirectory(3), Instance: 0xfedc}

// The replica ID depends on the instance and the directory ID, but not on the node ID.
func TestReplicaID(t *testing.T) {
	id := sampleReplica.ID()
	if id != 0x83046e7002908124 { // stored in every directory, so it must never change
		t.Errorf("id %x", uint64(id))
	}
	node, dir, instance := sampleReplica, sampleReplica, sampleReplica
	node.NodeID++
	dir.DirectoryID[3]++
	instance.Instance++
	if node.ID() != id || dir.ID() == id || instance.ID() == id {
		t.Errorf("ids %x, node %x, directory %x, instance %x", uint64(id), uint64(node.ID()), uint64(dir.ID()), uint64(instance.ID()))
	}
	r, err := parseAddress(sampleReplica.address())
	if err != nil || r != sampleReplica {
		t.Errorf("address %q was parsed as %v, %v", sampleReplica.address(), r, err)
	}
	for _, bad := range []string{"", "host:1", "kvorum/3/00/1", sampleReplica.address() + "0", "kvorum/-1" + sampleReplica.address()[8:]} {
		if _, err := parseAddress(bad); err == nil {
			t.Errorf("invalid address %q was accepted", bad)
		}
	}
}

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

func FuzzExchange(f *testing.F) {
	f.Add(exchange{self: sampleReplica, settled: true, replace: true, members: []Replica{{1, testDirectory(1), 5}, sampleReplica},
		origin: origin{kafka.EpochOffset{Offset: 4, Epoch: 5}, 6}}.append(nil))
	f.Add(exchange{self: sampleReplica, observe: true, why: "127.0.0.1:9193"}.append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		if e, err := decodeExchange(b); err == nil && !bytes.Equal(e.append(nil), b) {
			t.Errorf("%x was decoded as %+v", b, e)
		}
	})
}

// Every message that reaches dragonboat must be from the sender, for this replica, and of a type allowed on the wire. Decoding must never panic.
func FuzzMessages(f *testing.F) {
	self := Replica{1, testDirectory(1), 1}
	to, from := &testNode{cfg: Config{NodeID: 1, DirectoryID: testDirectory(1), Instance: 1}},
		&testNode{cfg: Config{NodeID: 3, DirectoryID: testDirectory(3), Instance: 0xfedc}}
	f.Add(messages(to, from, raftpb.Message{Type: raftpb.Replicate, Term: 3, LogIndex: 9,
		Entries: []raftpb.Entry{{Term: 3, Index: 10, Cmd: []byte("command")}}}))
	f.Add(messages(to, from, raftpb.Message{Type: raftpb.Heartbeat,
		Snapshot: raftpb.Snapshot{Membership: raftpb.Membership{Addresses: map[uint64]string{1: "a"}}}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		batch, err := decodeMessages(b, sampleReplica.ID(), self.ID())
		if err != nil {
			return
		}
		for _, m := range batch.Requests {
			if m.From != uint64(sampleReplica.ID()) || m.To != uint64(self.ID()) || m.ShardID != ShardID || m.Type == raftpb.InstallSnapshot {
				t.Errorf("invalid message %+v was accepted", m)
			}
		}
	})
}

func FuzzChunk(f *testing.F) {
	c := chunkSize{raftpb.Chunk{ShardID: ShardID, From: uint64(sampleReplica.ID()), ReplicaID: 5, Data: []byte("data"), ChunkCount: 3}}
	b := make([]byte, c.SizeUpperLimit())
	if _, err := c.MarshalTo(b); err != nil {
		f.Fatal(err)
	}
	f.Add(b)
	f.Fuzz(func(t *testing.T, b []byte) {
		c, err := decodeChunk(b, sampleReplica.ID(), 5)
		if err == nil && (c.From != uint64(sampleReplica.ID()) || c.ReplicaID != 5 || c.ShardID != ShardID) {
			t.Errorf("invalid chunk %+v was accepted", c)
		}
	})
}
