package transport

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"syscall"
	"time"

	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/internal/resolver"
	"kvorum/quorum/raft/internal/membership"
)

// dial connects to a node and verifies that it is the target replica. target is 0 for an exchange. The caller owns the connection.
func (t *Transport) dial(ctx context.Context, node kafka.NodeID, target membership.ReplicaID, p purpose) (net.Conn, error) {
	address, ok := t.cfg.Addresses.Of(node)
	if !ok {
		return nil, fmt.Errorf("no raft address is known for node %d", node)
	}
	conn, err := t.dialAt(ctx, address, node, target, p)
	if err == nil || errors.Is(err, errStarting) || errors.Is(err, ErrRemoved) {
		t.cfg.Addresses.found(node, address)
	} else {
		t.cfg.Addresses.missed(node)
	}
	return conn, err
}

func (t *Transport) dialAt(ctx context.Context, address string, node kafka.NodeID, target membership.ReplicaID, p purpose) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	// A remembered address needs no further check, because the hello names the cluster and the node.
	socket, _, err := resolver.System.Dial(ctx, net.Dialer{Control: tcpUserTimeout(t.cfg.StallTimeout)}, address)
	if err != nil {
		return nil, err
	}
	if err := socket.SetDeadline(time.Now().Add(HandshakeTimeout)); err != nil {
		socket.Close()
		return nil, err
	}
	defer context.AfterFunc(ctx, func() { socket.SetDeadline(time.Unix(1, 0)) })()
	conn := socket
	if config := t.security().Clone(); config != nil {
		config.ServerName, _, _ = net.SplitHostPort(address)
		conn = tls.Client(socket, config)
	}
	greeting := hello{purpose: p, cluster: t.cfg.ClusterID, sender: t.id, target: target, senderNode: t.cfg.Self.NodeID, targetNode: node}
	if p != purposeExchange {
		greeting.text = encodeHelloText(t.Advertised(), t.bootID)
	}
	if err := t.sendHello(conn, greeting); err != nil {
		conn.Close()
		return nil, fmt.Errorf("node %d at %s: %w", node, address, err)
	}
	return conn, nil
}

// sendHello sends a hello and validates the response.
func (t *Transport) sendHello(conn net.Conn, local hello) error {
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
		return ErrRemoved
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

// Exchange performs one exchange with a node. It times out even if ctx has no deadline.
func (t *Transport) Exchange(ctx context.Context, node kafka.NodeID, local membership.Exchange) (membership.Exchange, error) {
	conn, err := t.dial(ctx, node, 0, purposeExchange)
	if err != nil {
		return membership.Exchange{}, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.SetDeadline(time.Unix(1, 0)) })()
	if err := writeFrame(conn, local.Append(make([]byte, frameHeader, 256)), writeTimeout); err != nil {
		return membership.Exchange{}, fmt.Errorf("node %d: %w", node, err)
	}
	frame, err := readFrame(conn, nil, maxExchangeFrame)
	if err != nil {
		return membership.Exchange{}, fmt.Errorf("node %d: %w", node, err)
	}
	return membership.DecodeExchange(frame)
}

// IsDialError reports whether err is a failure to establish a connection.
func IsDialError(err error) bool {
	var failed *net.OpError
	return errors.As(err, &failed) && failed.Op == "dial"
}

// Probe returns nil if a replica is running and accepts Raft messages from this one.
func (t *Transport) Probe(ctx context.Context, r membership.Replica) error {
	conn, err := t.dial(ctx, r.NodeID, r.ID(), purposeMessages)
	if err == nil {
		conn.Close()
	}
	return err
}

// Responds reports whether a process of a replica responds at its node's address, even if it is still starting.
func (t *Transport) Responds(ctx context.Context, r membership.Replica) bool {
	err := t.Probe(ctx, r)
	return err == nil || errors.Is(err, errStarting)
}

const (
	// dialsToProve and pauseToProve control the retries. A dying process closes its sockets one at a time, so it may briefly still accept connections.
	dialsToProve = 20
	pauseToProve = 5 * time.Millisecond
	// proofTimeout limits all attempts together. An unresponsive machine does not prove that the process has exited.
	proofTimeout = 300 * time.Millisecond
)

// ProcessExited reports whether a replica's address refuses connections or is served by a newly started process, which cannot be the leader until it
// is elected again.
func (t *Transport) ProcessExited(ctx context.Context, r membership.Replica) bool {
	ctx, cancel := context.WithTimeout(ctx, proofTimeout)
	defer cancel()
	for range dialsToProve {
		address, ok := t.cfg.Addresses.Of(r.NodeID)
		if !ok {
			return false
		}
		conn, err := t.dialAt(ctx, address, r.NodeID, r.ID(), purposeMessages)
		if err == nil {
			conn.Close()
			return false
		}
		if errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, errStarting) {
			return true
		}
		if !clock.Sleep(ctx, pauseToProve) {
			return false
		}
	}
	return false
}
