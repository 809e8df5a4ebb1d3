package raft

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/internal/kafka"
)

const (
	// maxPending limits the connections that have not completed the handshake. Controllers open only a few, so any excess comes from other clients, and
	// the handshake timeout is short.
	maxPending = 64
	// maxEstablished limits the connections that have completed the handshake. Dragonboat opens 4 per peer plus one for snapshots, and a restarted peer
	// leaves the same number behind for a while. The limit allows that for MaxControllers peers.
	maxEstablished = 10 * MaxControllers
	// helloTimeout limits the handshake, including TLS.
	helloTimeout = 5 * time.Second
	// idleTimeout closes a connection that receives no data. Dragonboat closes its own idle connections after a minute.
	idleTimeout = 3 * time.Minute
	// writeTimeout closes a connection whose peer stops reading. See writeFrame.
	writeTimeout = 10 * time.Second
	dialTimeout  = 2 * time.Second
)

// receiver handles the frames on a connection whose sender has been identified. An error closes the connection.
type receiver interface {
	receive(sender ReplicaID, p purpose, frame []byte) error
	// limit returns the maximum frame size for a purpose, in bytes.
	limit(p purpose) int
}

// network accepts connections from other controllers and dials them. From listen to close, it owns every accepted connection and the goroutine that
// reads from it.
type network struct {
	cluster string
	self    Replica
	id      ReplicaID
	tls     *tls.Config
	renewed func() *tls.Config // returns the current TLS config; nil if tls never changes
	resolve func(kafka.NodeID) (string, bool)
	// found is called when a node is reached at the resolved address, and missed when it is not. Both may be nil.
	found  func(kafka.NodeID, string)
	missed func(kafka.NodeID)
	// address is this replica's advertised address, or "" if it is unknown. It is sent in the hello of Raft connections. onAdvertised, which may be nil,
	// receives the addresses that peers send.
	address      string
	onAdvertised func(kafka.NodeID, string)
	// bootID identifies this process, and processes tracks the peers' processes. See duplicate.go.
	bootID    string
	processes peerProcesses
	// lost is called when a replica's inbound message connection closes. It may be nil.
	lost func(ReplicaID)
	// isRemoved reports whether a replica has been permanently removed from the quorum. It may be nil.
	isRemoved      func(ReplicaID) bool
	handleExchange func(exchange) exchange // must be safe for concurrent use
	logger         *slog.Logger
	// handshakeTimeout limits a peer's handshake. It defaults to helloTimeout.
	handshakeTimeout time.Duration
	// stall is how long a peer may go without reading or acknowledging any bytes. It defaults to writeTimeout.
	stall time.Duration

	// brokerNodes is the set of nodes that are notified of commits immediately. If it is nil, all nodes are.
	brokerNodes atomic.Pointer[map[kafka.NodeID]bool]
	// raft is nil until Raft may send and receive messages.
	raft atomic.Pointer[receiver]

	listener    net.Listener
	wait        sync.WaitGroup
	pending     atomic.Int32
	established atomic.Int32

	mu     sync.Mutex
	conns  map[net.Conn]struct{} // accepted connections
	closed bool
}

// listen binds the address and starts accepting connections.
func (n *network) listen(address string) error {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return fmt.Errorf("raft: listen: %w", err)
	}
	n.listener, n.conns = l, map[net.Conn]struct{}{}
	n.wait.Add(1)
	go n.accept()
	return nil
}

// close closes all accepted connections and waits for their goroutines.
func (n *network) close() {
	n.mu.Lock()
	if n.closed || n.listener == nil {
		n.closed = true
		n.mu.Unlock()
		return
	}
	n.closed = true
	n.listener.Close()
	for c := range n.conns {
		c.Close()
	}
	n.mu.Unlock()
	n.wait.Wait()
}

func (n *network) accept() {
	defer n.wait.Done()
	for {
		conn, err := n.listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // out of file descriptors; some may be released soon
			n.logger.Error("raft: failed to accept a connection", "error", err)
			time.Sleep(100 * time.Millisecond)
			continue
		}
		if !n.track(conn) {
			conn.Close()
			continue
		}
		go func() {
			defer n.wait.Done()
			defer n.forget(conn)
			if err := n.serve(conn); err != nil && !errors.Is(err, net.ErrClosed) && !errors.Is(err, errStarting) {
				n.logger.Warn("raft: connection closed", "remote", conn.RemoteAddr().String(), "error", err)
			}
		}()
	}
}

// track takes ownership of an accepted connection unless there are too many.
func (n *network) track(conn net.Conn) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closed || n.pending.Load() >= maxPending {
		return false
	}
	n.pending.Add(1)
	n.conns[conn] = struct{}{}
	n.wait.Add(1)
	return true
}

// security returns the TLS config for a new connection, or nil if TLS is disabled.
func (n *network) security() *tls.Config {
	if n.renewed != nil {
		return n.renewed()
	}
	return n.tls
}

func (n *network) forget(conn net.Conn) {
	conn.Close()
	n.mu.Lock()
	delete(n.conns, conn)
	n.mu.Unlock()
}

// serve handles an accepted connection until it closes.
func (n *network) serve(raw net.Conn) error {
	conn := raw
	h, err := func() (hello, error) {
		defer n.pending.Add(-1)
		if err := raw.SetDeadline(time.Now().Add(n.handshakeTimeout)); err != nil {
			return hello{}, err
		}
		if config := n.security(); config != nil {
			conn = tls.Server(raw, config)
		}
		return n.acceptHello(conn)
	}()
	if err != nil {
		return err
	}
	if n.established.Add(1) > maxEstablished {
		n.established.Add(-1)
		return fmt.Errorf("controller connections exceed the limit of %d", maxEstablished)
	}
	defer n.established.Add(-1)
	if h.purpose == purposeExchange {
		return n.serveExchange(conn)
	}
	address, bootID := decodeHelloText(h.text)
	if n.onAdvertised != nil && address != "" {
		n.onAdvertised(h.senderNode, address)
	}
	is := n.processes.enter(h.sender, bootID)
	defer n.processes.leave(h.sender, is)
	return n.serveRaft(conn, h, &is.lastContact)
}

// acceptHello reads the dialer's hello and responds. A hello for a different replica or cluster is rejected with a reason, so that the reason appears
// in the dialer's log.
func (n *network) acceptHello(conn net.Conn) (hello, error) {
	frame, err := readFrame(conn, nil, maxHelloFrame)
	if err != nil {
		return hello{}, fmt.Errorf("read hello: %w", err)
	}
	h, err := decodeHello(frame)
	if err != nil {
		return h, fmt.Errorf("read hello: %w", err)
	}
	reply := hello{
		purpose: h.purpose, cluster: n.cluster, sender: n.id, target: h.sender,
		senderNode: n.self.NodeID, targetNode: h.senderNode,
	}
	reason := n.rejectReason(h)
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
// exact text of both this and errRemoved, so neither may change.
const rejectRemoved = "the quorum has removed you"

var errRemoved = errors.New("the quorum has removed this controller")

// rejectReason returns why a hello is rejected, or "" if it is accepted.
func (n *network) rejectReason(h hello) string {
	switch {
	case h.cluster != n.cluster:
		return fmt.Sprintf("cluster ID %q does not match this controller's cluster ID %q", h.cluster, n.cluster)
	case h.targetNode != n.self.NodeID:
		return fmt.Sprintf("this is node %d, not node %d", n.self.NodeID, h.targetNode)
	case h.purpose == purposeExchange:
		return ""
	case h.purpose == purposeRefused:
		return "a connection cannot start with a rejection"
	case h.target != n.id:
		return fmt.Sprintf("this is replica %016x, not %016x: one of the two controllers was reformatted; if it lost its disk, stop it and run `kvorum storage "+
			"replace-controller`", uint64(n.id), uint64(h.target))
	case h.sender == n.id || h.sender == 0:
		return fmt.Sprintf("invalid sender replica ID %016x", uint64(h.sender))
	case n.isRemoved != nil && n.isRemoved(h.sender):
		return rejectRemoved
	case n.processes.conflicts(h.sender, bootIDOf(h), time.Now()):
		return rejectDuplicate
	case n.raft.Load() == nil:
		return rejectStarting
	}
	return ""
}

func (n *network) serveExchange(conn net.Conn) error {
	if err := conn.SetDeadline(time.Now().Add(helloTimeout)); err != nil {
		return err
	}
	frame, err := readFrame(conn, nil, maxExchangeFrame)
	if err != nil {
		return fmt.Errorf("read exchange: %w", err)
	}
	e, err := decodeExchange(frame)
	if err != nil {
		return err
	}
	return writeFrame(conn, n.handleExchange(e).append(make([]byte, frameHeader, 256)), writeTimeout)
}

// keptFrame limits the buffer that a connection retains between frames.
const keptFrame = 1 << 20

// serveRaft receives a replica's frames and records the time of each.
func (n *network) serveRaft(conn net.Conn, h hello, lastContact *atomic.Int64) error {
	open := n.raft.Load()
	if open == nil {
		return nil // this controller started shutting down after the handshake
	}
	r := *open
	in := bufio.NewReader(idleTimeoutReader{conn, idleTimeout}) // buffered so that a heartbeat takes one system call
	var buf []byte
	for {
		frame, err := readFrame(in, buf, r.limit(h.purpose))
		if err != nil {
			if n.lost != nil && h.purpose == purposeMessages {
				n.lost(h.sender)
			}
			if closedByPeer(err) {
				return nil
			}
			return fmt.Errorf("%s from node %d: %w", h.purpose, h.senderNode, err)
		}
		lastContact.Store(time.Now().UnixNano())
		if err := r.receive(h.sender, h.purpose, frame); err != nil {
			return fmt.Errorf("%s from node %d: %w", h.purpose, h.senderNode, err)
		}
		if buf = frame; cap(buf) > keptFrame {
			buf = nil
		}
	}
}

// dial connects to a node and verifies that it is the target replica. target is 0 for an exchange. The caller owns the connection.
func (n *network) dial(ctx context.Context, node kafka.NodeID, target ReplicaID, p purpose) (net.Conn, error) {
	address, ok := n.resolve(node)
	if !ok {
		return nil, fmt.Errorf("no raft address is known for node %d", node)
	}
	conn, err := n.dialAt(ctx, address, node, target, p)
	switch exists := err == nil || errors.Is(err, errStarting) || errors.Is(err, errRemoved); {
	case exists && n.found != nil:
		n.found(node, address)
	case !exists && n.missed != nil:
		n.missed(node)
	}
	return conn, err
}

func (n *network) dialAt(ctx context.Context, address string, node kafka.NodeID, target ReplicaID, p purpose) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	d := net.Dialer{Control: tcpUserTimeout(n.stall)}
	socket, err := d.DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	if err := socket.SetDeadline(time.Now().Add(helloTimeout)); err != nil {
		socket.Close()
		return nil, err
	}
	defer context.AfterFunc(ctx, func() { socket.SetDeadline(time.Unix(1, 0)) })()
	conn := socket
	if config := n.security().Clone(); config != nil {
		config.ServerName, _, _ = net.SplitHostPort(address)
		conn = tls.Client(socket, config)
	}
	greeting := hello{purpose: p, cluster: n.cluster, sender: n.id, target: target, senderNode: n.self.NodeID, targetNode: node}
	if p != purposeExchange {
		greeting.text = encodeHelloText(n.address, n.bootID)
	}
	if err := n.sendHello(conn, greeting); err != nil {
		conn.Close()
		return nil, fmt.Errorf("node %d at %s: %w", node, address, err)
	}
	return conn, nil
}

// sendHello sends a hello and validates the response.
func (n *network) sendHello(conn net.Conn, local hello) error {
	if err := writeFrame(conn, local.append(make([]byte, frameHeader, 256)), writeTimeout); err != nil {
		return err
	}
	frame, err := readFrame(conn, nil, maxHelloFrame)
	if err != nil {
		return fmt.Errorf("read hello response: %w", err)
	}
	h, err := decodeHello(frame)
	switch {
	case err != nil:
		return err
	case h.purpose == purposeRefused && h.text == rejectStarting:
		return errStarting
	case h.purpose == purposeRefused && h.text == rejectRemoved:
		return errRemoved
	case h.purpose == purposeRefused && h.text == rejectDuplicate:
		return errDuplicateProcess
	case h.purpose == purposeRefused:
		return fmt.Errorf("handshake refused: %q", h.text)
	case h.cluster != local.cluster:
		return fmt.Errorf("peer belongs to cluster %q instead of %q", h.cluster, local.cluster)
	case h.senderNode != local.targetNode:
		return fmt.Errorf("peer identifies as node %d", h.senderNode)
	case local.target != 0 && h.sender != local.target:
		return fmt.Errorf("peer is replica %016x instead of %016x", uint64(h.sender), uint64(local.target))
	case h.purpose != local.purpose:
		return fmt.Errorf("peer responded with connection type %s instead of %s", h.purpose, local.purpose)
	}
	return nil
}

// sendExchange performs one exchange with a node.
func (n *network) sendExchange(ctx context.Context, node kafka.NodeID, local exchange) (exchange, error) {
	conn, err := n.dial(ctx, node, 0, purposeExchange)
	if err != nil {
		return exchange{}, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.SetDeadline(time.Unix(1, 0)) })()
	if err := writeFrame(conn, local.append(make([]byte, frameHeader, 256)), writeTimeout); err != nil {
		return exchange{}, fmt.Errorf("node %d: %w", node, err)
	}
	frame, err := readFrame(conn, nil, maxExchangeFrame)
	if err != nil {
		return exchange{}, fmt.Errorf("node %d: %w", node, err)
	}
	return decodeExchange(frame)
}
