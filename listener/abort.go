package listener

import (
	"errors"
	"slices"
	"sync"
	"time"
)

// ErrRedirected is the error of a handler that closes the connection so that the client tries another node. If the handler also returns a Reply, the
// reply is sent first.
var ErrRedirected = errors.New("the client must connect to another node")

// Disposition is what Abort does with a request in flight.
type Disposition uint8

const (
	// Keep lets the request continue, unless its connection is closed because of another request.
	Keep Disposition = iota
	// Protect lets the request continue, and keeps its connection open.
	Protect
	// Cancel cancels the context of the request's handler.
	Cancel
	// CancelAndProtect is like Cancel, but keeps the connection open even if the handler is blocked.
	CancelAndProtect
)

// cancelGrace is how long a canceled handler has to respond before it counts as blocked.
const cancelGrace = 90 * time.Millisecond

// inFlight holds the requests of a connection from the call of their handlers until their responses are written. It has at most maxInFlight entries.
type inFlight struct {
	mu       sync.Mutex
	requests []inFlightRequest
}

type inFlightRequest struct {
	*Request
	canceledAt time.Time
}

func (f *inFlight) add(r *Request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.requests = append(f.requests, inFlightRequest{Request: r})
}

func (f *inFlight) remove(r *Request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.requests = slices.DeleteFunc(f.requests, func(e inFlightRequest) bool { return e.Request == r })
}

// cancel cancels the selected requests. It reports whether one of them is blocked and no request is protected.
func (f *inFlight) cancel(decide func(*Request) Disposition) (mayClose bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	blocked, protected := false, false
	for i := range f.requests {
		r := &f.requests[i]
		switch d := decide(r.Request); {
		case d == Protect:
			protected = true
		case d == CancelAndProtect:
			protected = true
			r.exchange.end()
		case d == Cancel && r.canceledAt.IsZero():
			r.canceledAt = time.Now()
			r.exchange.end()
		case d == Cancel:
			blocked = blocked || time.Since(r.canceledAt) >= cancelGrace
		}
	}
	return blocked && !protected
}

// Abort cancels the requests in flight that decide selects. A handler that is blocked in a system call or on a lock cannot respond. If closeBlocked is
// true, Abort therefore closes the connections of the requests that an earlier call has canceled in vain.
//
// decide runs concurrently with the request's handler. It must not block, and must read neither byte slices nor fields that the handler changes.
func (l *Listener) Abort(decide func(*Request) Disposition, closeBlocked bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for c := range l.conns {
		if c.reason.Load() == 0 && c.inFlight.cancel(decide) && closeBlocked {
			l.running.Go(c.endBlocked)
		}
	}
}

// endBlocked closes a connection whose handler is blocked. Close waits for a sendfile call that is reading from a stalled disk, but a shutdown does not.
func (c *conn) endBlocked() {
	if tcp, ok := c.sock.(interface{ CloseWrite() error }); ok && c.under == nil {
		_ = tcp.CloseWrite() // fails only if the connection is already closed
	}
	c.endLogged(Redirected, ErrRedirected)
}
