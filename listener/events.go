package listener

import (
	"errors"
	"io"
	"net/netip"
	"os"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol"
)

// Reason is why a connection was closed. It matters which side closed it. A peer that closed or reset its connections is gone, but a peer that this
// node disconnected may still be healthy.
type Reason uint8

// These are the close reasons. The peer initiates PeerClosed and PeerReset, and this node initiates all others.
const (
	PeerClosed    Reason = iota + 1 // FIN: the peer closed the connection or exited
	PeerReset                       // RST, or a broken pipe while writing
	PeerLost                        // network failure (keepalive timeout, host unreachable)
	Idle                            // no request for Config.IdleTimeout
	SlowFrame                       // timed out reading the rest of a frame
	SlowReader                      // the peer did not read a response in time
	AuthTimedOut                    // not authenticated within Config.AuthTimeout
	AuthFailed                      // the authenticator rejected the client
	BadRequest                      // invalid or unsupported frame, API, version or body
	HandlerFailed                   // a handler returned an error instead of a response
	Closed                          // the listener was closed
	TooMany                         // evicted to free capacity for other connections (Config.Slots)
	TooManyFromIP                   // per-IP connection limit reached (Slots.SetPerIP)
	TooFast                         // per-IP connection rate quota exceeded
	SessionOver                     // the session expired without re-authentication, or its credential is no longer valid
	Redirected                      // the client was sent to another node (ErrRedirected, Listener.Abort)
)

var reasons = [...]string{"", "peer-closed", "peer-reset", "peer-lost", "idle", "slow-frame", "slow-reader",
	"auth-timed-out", "auth-failed", "bad-request", "handler-failed", "closed", "too-many", "too-many-from-ip", "too-fast",
	"session-over", "redirected"}

// String returns the reason as a metric label.
func (r Reason) String() string { return reasons[r] }

// ByPeer reports whether the peer closed the connection, which proves that the remote process has released it.
func (r Reason) ByPeer() bool { return r == PeerClosed || r == PeerReset }

// Peer describes a connection to the event hooks. ClientID and Principal come from its latest request and are empty before the first one.
type Peer struct {
	Conn      ConnID
	Addr      netip.AddrPort
	Listener  string
	ClientID  string
	Principal protocol.Principal
}

// Served describes a completed request for metrics.
type Served struct {
	Key           protocol.Key
	Version       int16
	RequestBytes  int // including the length prefix
	ResponseBytes int
	// Behind is how long the request waited while earlier requests on its connection were handled. It is not part of any other duration, which matches
	// Apache Kafka, where a request is not read until its turn.
	Behind time.Duration
	// Waited is the time from the last byte of the frame, or from the request's turn, until the handler was called. Handled is the time in the handler,
	// and Wrote is the time spent writing the response.
	Waited, Handled, Wrote time.Duration
	// Remote is the part of Handled that the handler spent waiting for other nodes or clients. Parked is the part of Remote that the request itself
	// asked for, as in a long poll.
	Remote, Parked time.Duration
	// Throttled is how long quotas mute the connection after the request.
	Throttled time.Duration
	// Response is the response message. It is nil if there was no response, or if the handler returned a pre-encoded body without its message. Hooks
	// must not retain it.
	Response kmsg.Response
}

// Total returns the time from the request's turn to the last byte of the response.
func (s *Served) Total() time.Duration { return s.Waited + s.Handled + s.Wrote }

// Events holds optional hooks. They run on the connection's goroutine, so they must return quickly and must not call the listener.
type Events struct {
	Opened  func(Peer)
	Closed  func(Peer, Reason)
	Refused func(netip.AddrPort, Reason) // called for a connection that is rejected before it is opened
	Served  func(Served)
}

// ioReason maps a socket error to a Reason. It returns timeout if the listener's own deadline expired.
func ioReason(err error, timeout Reason) Reason {
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return timeout
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return PeerClosed
	case errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE):
		return PeerReset
	}
	return PeerLost
}
