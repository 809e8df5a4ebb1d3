package conn

import (
	"context"
	"errors"
	"io"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/failure"
)

// hedgeDelay is how long an attempt may take before the next one starts alongside it.
const hedgeDelay = 250 * time.Millisecond

// Hedge makes overlapping attempts at a read-only request. An attempt starts when an earlier one fails or is slow. A slow attempt keeps running, so
// hedging never fails a request that would have succeeded.
type Hedge[T any] struct {
	Attempts int
	Send     func(ctx context.Context, attempt int) (T, error)
	// Retriable reports whether another attempt can succeed after an error. If it is nil, all errors are retriable.
	Retriable func(error) bool

	progressing func() bool // if it is set and returns true, a slow attempt does not start another one
	drop        func(T)     // if it is set, it releases the results that Run does not return
}

// Run returns the first successful result. If there is none, it returns the first error that is not retriable, or else the error of the first attempt.
func (h Hedge[T]) Run(ctx context.Context) (T, error) {
	ctx, cancel := context.WithCancel(ctx)
	type result struct {
		attempt int
		got     T
		err     error
	}
	results, started, running, exhausted := make(chan result), 0, 0, false
	defer func() {
		for cancel(); running > 0; running-- {
			if r := <-results; r.err == nil && h.drop != nil {
				h.drop(r.got)
			}
		}
	}()
	next := func() {
		if attempt := started; attempt < h.Attempts && !exhausted {
			started, running = started+1, running+1
			go func() {
				got, err := h.Send(ctx, attempt)
				results <- result{attempt, got, err}
			}()
		}
	}
	var failed result
	for next(); running > 0; {
		select {
		case <-time.After(hedgeDelay):
			if h.progressing == nil || !h.progressing() {
				next()
			}
		case r := <-results:
			running--
			if r.err == nil {
				return r.got, nil
			}
			final := h.Retriable != nil && !h.Retriable(r.err)
			if !exhausted && (final || r.attempt == 0) {
				failed = r
			}
			if final && r.attempt == 0 {
				return failed.got, failed.err
			}
			exhausted = exhausted || final
			next()
		}
	}
	return failed.got, failed.err
}

// closedByPeer reports whether err means that the other side closed the connection.
func closedByPeer(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}

// nodeFailed reports whether err is specific to the node that was used, so that another node may succeed.
func nodeFailed(err error) bool {
	return dialFailed(err) || closedByPeer(err) || timedOut(err) || errors.Is(err, kerr.RequestTimedOut) || errors.As(err, new(*failure.NoController))
}

// Forward sends a read-only request that brokers forward to the active controller. An isolated broker holds such a request, so Forward hedges it
// through the peers of the bootstrap broker, if Connect has verified that broker.
func Forward[T any](ctx context.Context, c *Cluster, send func(context.Context, kmsg.Requestor) (T, error)) (T, error) {
	return Hedge[T]{Attempts: 1 + len(c.Access.peers), Retriable: nodeFailed, Send: func(ctx context.Context, attempt int) (T, error) {
		if attempt == 0 {
			return send(ctx, c.Client)
		}
		node := NewNode(c.Access.peers[attempt-1], c.Access.ConnectOptions()...)
		defer node.Close()
		if node.err != nil {
			return *new(T), node.err
		}
		return send(ctx, node.client.SeedBrokers()[0])
	}}.Run(ctx)
}
