package transport

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"encoding/hex"
	"io"
	"net"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/lni/dragonboat/v4/raftpb"

	"kvorum/quorum/raft/internal/membership"
)

// helloTo returns the hello that other would send to n.
func helloTo(n, other *Transport, p purpose) hello {
	return hello{
		purpose: p, cluster: testClusterID,
		sender: other.cfg.Self.ID(), target: n.cfg.Self.ID(),
		senderNode: other.cfg.Self.NodeID, targetNode: n.cfg.Self.NodeID,
	}
}

// connect opens a raw connection.
func connect(t *testing.T, n *Transport) net.Conn {
	conn, err := net.Dial("tcp", n.listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(testTimeout))
	return conn
}

// frameOf returns a frame with a valid header.
func frameOf(payload []byte) []byte { return sealFrame(append(make([]byte, frameHeader), payload...)) }

// Invalid input from an unidentified peer closes only that peer's connection, and a declared length causes no allocation.
func TestInvalidInputClosesOnlyItsConnection(t *testing.T) {
	n := newTransport(1, nil, "")
	r, received := routeTo(t, n)
	other := newTransport(3, nil, "")
	good := frameOf(helloTo(n, other, purposeMessages).append(nil))
	changed := func(f func(*hello)) []byte {
		h := helloTo(n, other, purposeMessages)
		f(&h)
		return frameOf(h.append(nil))
	}
	huge := make([]byte, frameHeader)
	binary.BigEndian.PutUint32(huge, 1<<32-1)
	large := make([]byte, frameHeader)
	binary.BigEndian.PutUint32(large, maxMessageFrame)
	// This input crashes dragonboat's built-in transport: its magic number followed by a size of 1<<62.
	dragonboat, _ := hex.DecodeString("ae7d00644000000000000000000000000000000000000000")
	tests := []struct {
		name     string
		bytes    []byte
		wantText string // expected text of the rejection, if any
	}{
		{"nothing", nil, ""},
		{"garbage", []byte(strings.Repeat("GET / HTTP/1.1\r\n", 100)), ""},
		{"dragonboat's frame", dragonboat, ""},
		{"a declared length of 4 GiB", huge, ""},
		{"a hello as long as a message", large, ""},
		{"a wrong checksum", append(append([]byte{}, good[:5]...), good[6:]...), ""},
		{"wrong magic", frameOf([]byte("KAFKA and more bytes than a hello has, by a long way")), ""},
		{"a newer version", frameOf([]byte("KVRM\x00\x02")), ""},
		{"wrong cluster", changed(func(h *hello) { h.cluster = "another" }), "another"},
		{"wrong node", changed(func(h *hello) { h.targetNode = 7 }), "this is node 1"},
		{"wrong instance", changed(func(h *hello) { h.target++ }), "kvorum storage replace-controller"},
		{"own sender ID", changed(func(h *hello) { h.sender = n.cfg.Self.ID() }), "invalid sender replica ID"},
		{"zero sender ID", changed(func(h *hello) { h.sender = 0 }), "invalid sender replica ID"},
		{"a rejection", changed(func(h *hello) { h.purpose = purposeRefused }), "rejection"},
	}
	var before runtime.MemStats
	runtime.ReadMemStats(&before)
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			conn := connect(t, n)
			if _, err := conn.Write(test.bytes); err != nil {
				t.Fatal(err)
			}
			conn.(*net.TCPConn).CloseWrite()
			response, _ := io.ReadAll(conn)
			if test.wantText == "" {
				if len(response) > 0 {
					t.Errorf("invalid input got a response: %q", response)
				}
				return
			}
			h, err := decodeHello(response[frameHeader:])
			if err != nil || h.purpose != purposeRefused || !strings.Contains(h.text, test.wantText) {
				t.Errorf("got response %+v, %v", h, err)
			}
		})
	}
	// The same applies after a valid hello.
	local := messages(n.cfg.Self, other.cfg.Self, raftpb.Message{Type: raftpb.Election})
	for _, bad := range [][]byte{huge, large, frameOf([]byte("no message")), frameOf(local), frameOf(nil)} {
		conn := connect(t, n)
		conn.Write(good)
		if _, err := readFrame(conn, nil, maxHelloFrame); err != nil {
			t.Fatal(err)
		}
		conn.Write(bad)
		conn.(*net.TCPConn).CloseWrite()
		if rest, err := io.ReadAll(conn); len(rest) > 0 || err != nil && !strings.Contains(err.Error(), "reset") {
			t.Errorf("after %x: %q, %v", bad, rest, err)
		}
	}
	var after runtime.MemStats
	runtime.ReadMemStats(&after)
	if grown := after.TotalAlloc - before.TotalAlloc; grown > 64<<20 {
		t.Errorf("invalid input caused %d MiB of allocations", grown>>20)
	}
	r.checkDelivers(t, received, 7)
}

// messages encodes a batch from one controller to another.
func messages(to, from membership.Replica, m raftpb.Message) []byte {
	batch := batchOf(to, from, m)
	b := make([]byte, batch.SizeUpperLimit())
	n, err := batch.MarshalTo(b)
	if err != nil {
		panic(err)
	}
	return b[:n]
}

// Connections that never complete the handshake do not lock controllers out permanently.
func TestSilentConnections(t *testing.T) {
	t.Parallel()
	n := newTransport(1, nil, "")
	n.handshakeTimeout = 300 * time.Millisecond
	r, received := routeTo(t, n)
	for range maxPending + 20 {
		connect(t, n)
	}
	deadline := time.Now().Add(testTimeout)
	for {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		e, err := r.t.Exchange(ctx, n.cfg.Self.NodeID, membership.Exchange{Self: n.cfg.Self})
		cancel()
		if err == nil {
			if !e.Settled {
				t.Errorf("exchange %+v", e)
			}
			break
		}
		if time.Now().After(deadline) {
			t.Fatal(err)
		}
		time.Sleep(50 * time.Millisecond)
	}
	r.checkDelivers(t, received, 7)
}

// awaitBytes waits until data is available without reading it. For the race detector, a read would synchronize with everything that the peer did
// before writing.
func awaitBytes(conn net.Conn) {
	raw, err := conn.(*net.TCPConn).SyscallConn()
	if err != nil {
		return
	}
	looked := false
	_ = raw.Read(func(uintptr) bool {
		defer func() { looked = true }()
		return looked
	})
}

// TestDialEndsWithItsContext checks that canceling the context aborts a dial to a peer that accepts the connection but never responds.
func TestDialEndsWithItsContext(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var silent sync.WaitGroup
	defer silent.Wait()
	defer l.Close()
	silent.Go(func() {
		defer cancel()
		if conn, err := l.Accept(); err == nil {
			defer conn.Close()
			awaitBytes(conn) // the handshake has started
			cancel()
			_, _ = io.Copy(io.Discard, conn)
		}
	})
	n := newTransport(1, &tls.Config{MinVersion: tls.VersionTLS13}, l.Addr().String())
	if conn, err := n.dial(ctx, 2, 0, purposeExchange); err == nil {
		conn.Close()
		t.Error("the dial to an unresponsive peer succeeded")
	}
}
