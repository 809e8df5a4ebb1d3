package transport

import (
	"bufio"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"syscall"
	"time"

	"kvorum/quorum/raft/internal/membership"
)

const (
	// maxPending limits the connections that have not completed the handshake. Controllers open only a few, so any excess comes from other clients, and
	// the handshake timeout is short.
	maxPending = 64
	// maxEstablished limits the connections that have completed the handshake. Dragonboat opens 4 per peer plus one for snapshots, and a restarted peer
	// leaves the same number behind for a while. The limit allows that for MaxControllers peers.
	maxEstablished = 10 * membership.MaxControllers
	// HandshakeTimeout limits the handshake, including TLS.
	HandshakeTimeout = 5 * time.Second
	// idleTimeout closes a connection that receives no data. Dragonboat closes its own idle connections after a minute.
	idleTimeout = 3 * time.Minute
	// writeTimeout closes a connection whose peer stops reading. See writeFrame.
	writeTimeout = 10 * time.Second
	dialTimeout  = 2 * time.Second
)

// Listen binds the address and starts accepting connections.
func (t *Transport) Listen(address string) error {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return fmt.Errorf("raft: listen: %w", err)
	}
	t.listener, t.conns = l, map[net.Conn]struct{}{}
	t.wait.Add(1)
	go t.accept()
	return nil
}

// Close closes all accepted connections and waits for their goroutines.
func (t *Transport) Close() {
	t.mu.Lock()
	if t.closed || t.listener == nil {
		t.closed = true
		t.mu.Unlock()
		return
	}
	t.closed = true
	t.listener.Close()
	for c := range t.conns {
		c.Close()
	}
	t.mu.Unlock()
	t.wait.Wait()
}

func (t *Transport) accept() {
	defer t.wait.Done()
	for {
		conn, err := t.listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // out of file descriptors; some may be released soon
			t.cfg.Logger.Error("raft: failed to accept a connection", "error", err)
			time.Sleep(100 * time.Millisecond)
			continue
		}
		if !t.track(conn) {
			conn.Close()
			continue
		}
		go func() {
			defer t.wait.Done()
			defer t.forget(conn)
			if err := t.serve(conn); err != nil && !errors.Is(err, net.ErrClosed) && !errors.Is(err, errStarting) {
				t.cfg.Logger.Warn("raft: connection closed", "remote", conn.RemoteAddr().String(), "error", err)
			}
		}()
	}
}

// track takes ownership of an accepted connection unless there are too many.
func (t *Transport) track(conn net.Conn) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed || t.pending.Load() >= maxPending {
		return false
	}
	t.pending.Add(1)
	t.conns[conn] = struct{}{}
	t.wait.Add(1)
	return true
}

// security returns the TLS config for a new connection, or nil if TLS is disabled.
func (t *Transport) security() *tls.Config {
	if t.cfg.Renewed != nil {
		return t.cfg.Renewed()
	}
	return t.cfg.TLS
}

func (t *Transport) forget(conn net.Conn) {
	conn.Close()
	t.mu.Lock()
	delete(t.conns, conn)
	t.mu.Unlock()
}

// serve handles an accepted connection until it closes.
func (t *Transport) serve(raw net.Conn) error {
	conn := raw
	h, err := func() (hello, error) {
		defer t.pending.Add(-1)
		if err := raw.SetDeadline(time.Now().Add(t.handshakeTimeout)); err != nil {
			return hello{}, err
		}
		if config := t.security(); config != nil {
			conn = tls.Server(raw, config)
		}
		return t.acceptHello(conn)
	}()
	if errors.Is(err, io.EOF) {
		return nil // A liveness check closes its connection without sending anything.
	}
	if err != nil {
		return err
	}
	if t.established.Add(1) > maxEstablished {
		t.established.Add(-1)
		return fmt.Errorf("controller connections exceed the limit of %d", maxEstablished)
	}
	defer t.established.Add(-1)
	if h.purpose == purposeExchange {
		return t.serveExchange(conn)
	}
	if address, _ := decodeHelloText(h.text); address != "" {
		t.cfg.Addresses.SetAdvertised(h.senderNode, address)
	}
	return t.serveRaft(conn, h)
}

// acceptHello reads the dialer's hello and responds. A hello for a different replica or cluster is rejected with a reason, so that the reason appears
// in the dialer's log.
func (t *Transport) acceptHello(conn net.Conn) (hello, error) {
	frame, err := readFrame(conn, nil, maxHelloFrame)
	if err != nil {
		return hello{}, fmt.Errorf("read hello: %w", err)
	}
	h, err := decodeHello(frame)
	if err != nil {
		return h, fmt.Errorf("read hello: %w", err)
	}
	reply := hello{
		purpose: h.purpose, cluster: t.cfg.ClusterID, sender: t.id, target: h.sender,
		senderNode: t.cfg.Self.NodeID, targetNode: h.senderNode,
	}
	reason := t.rejectReason(h)
	if reason != "" {
		reply.purpose, reply.text = purposeRefused, reason
	}
	if err := writeFrame(conn, reply.append(make([]byte, frameHeader, 256)), writeTimeout); err != nil {
		return h, fmt.Errorf("write hello response: %w", err)
	}
	if reason == rejectStarting {
		return h, errStarting
	}
	if reason != "" {
		return h, fmt.Errorf("rejected %s connection from node %d, replica %016x: %s", h.purpose, h.senderNode, uint64(h.sender), reason)
	}
	return h, nil
}

// rejectStarting is the rejection sent for Raft connections until the local Raft node is running. This lasts only briefly, and peers keep retrying.
// Peers match the exact text, so it must not change.
const rejectStarting = "I am still starting"

var errStarting = errors.New("the controller is still starting")

// rejectRemoved is the leader's rejection of a controller that was removed while it was offline, which has no other way to find out. Peers match the
// exact text of both this and ErrRemoved, so neither may change.
const rejectRemoved = "the quorum has removed you"

// ErrRemoved means that a peer rejected this replica because it is no longer a member.
var ErrRemoved = errors.New("the quorum has removed this controller")

// rejectReason returns why a hello is rejected, or "" if it is accepted.
func (t *Transport) rejectReason(h hello) string {
	switch {
	case h.cluster != t.cfg.ClusterID:
		return fmt.Sprintf("cluster ID %q does not match this controller's cluster ID %q", h.cluster, t.cfg.ClusterID)
	case h.targetNode != t.cfg.Self.NodeID:
		return fmt.Sprintf("this is node %d, not node %d", t.cfg.Self.NodeID, h.targetNode)
	case h.purpose == purposeExchange:
		return ""
	case h.purpose == purposeRefused:
		return "a connection cannot start with a rejection"
	case h.target != t.id:
		address, _ := decodeHelloText(h.text)
		t.handler.Misdirected(h.senderNode, address)
		return fmt.Sprintf("this is replica %016x, not %016x: one of the two controllers was reformatted; if it lost its disk and does not rejoin by itself, "+
			"stop it and run `kvorum storage replace-controller`", uint64(t.id), uint64(h.target))
	case h.sender == t.id || h.sender == 0:
		return fmt.Sprintf("invalid sender replica ID %016x", uint64(h.sender))
	case t.handler.IsRemoved(h.sender):
		return rejectRemoved
	case t.processes.conflicts(h.sender, bootIDOf(h), time.Now()):
		return rejectDuplicate
	case !t.open.Load():
		return rejectStarting
	}
	return ""
}

func (t *Transport) serveExchange(conn net.Conn) error {
	if err := conn.SetDeadline(time.Now().Add(HandshakeTimeout)); err != nil {
		return err
	}
	frame, err := readFrame(conn, nil, maxExchangeFrame)
	if err != nil {
		return fmt.Errorf("read exchange: %w", err)
	}
	e, err := membership.DecodeExchange(frame)
	if err != nil {
		return err
	}
	return writeFrame(conn, t.handler.Exchange(e).Append(make([]byte, frameHeader, 256)), writeTimeout)
}

// keptFrame limits the buffer that a connection retains between frames.
const keptFrame = 1 << 20

// serveRaft receives a replica's frames and records the time of each.
func (t *Transport) serveRaft(conn net.Conn, h hello) error {
	if !t.open.Load() {
		return nil // this controller started shutting down after the handshake
	}
	limit := maxMessageFrame
	if h.purpose == purposeChunks {
		limit = maxChunkFrame
	}
	in := bufio.NewReader(idleTimeoutReader{conn, idleTimeout}) // buffered so that a heartbeat takes one system call
	var buf []byte
	var process *peerProcess
	defer func() {
		if process != nil {
			t.processes.leave(h.sender, process)
		}
	}()
	for {
		frame, err := readFrame(in, buf, limit)
		if err != nil {
			if h.purpose == purposeMessages {
				t.handler.Disconnected(h.sender)
			}
			if closedByPeer(err) {
				return nil
			}
			return fmt.Errorf("%s from node %d: %w", h.purpose, h.senderNode, err)
		}
		if process == nil { // A probe sends no frame, and must not displace the process that is connected.
			process = t.processes.enter(h.sender, bootIDOf(h))
		}
		process.lastContact.set(time.Now())
		if err := t.receive(h.sender, h.purpose, frame); err != nil {
			return fmt.Errorf("%s from node %d: %w", h.purpose, h.senderNode, err)
		}
		if buf = frame; cap(buf) > keptFrame {
			buf = nil
		}
	}
}

// closedByPeer reports whether a connection was closed between frames, as happens whenever a controller stops.
func closedByPeer(err error) bool {
	return err == io.EOF || errors.Is(err, net.ErrClosed) || errors.Is(err, syscall.ECONNRESET)
}
