package listener

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"kvorum/protocol"
)

// TestSlowNetworkReceivesResponses checks that a response may take any amount of time as long as the reader makes progress.
func TestSlowNetworkReceivesResponses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		var reading sync.WaitGroup
		defer reading.Wait()
		defer far.Close()
		to := deadlineWriter{near, DefaultWriteTimeout}
		reading.Go(func() {
			for range 20 {
				time.Sleep(DefaultWriteTimeout - time.Second)
				_, _ = io.ReadFull(far, make([]byte, writeStep))
			}
		})
		start := time.Now()
		if n, err := to.Write(make([]byte, 20*writeStep)); err != nil || time.Since(start) < 19*(DefaultWriteTimeout-time.Second) {
			t.Errorf("wrote %d bytes in %v: %v", n, time.Since(start), err)
		}
		start = time.Now()
		if _, err := to.Write(make([]byte, writeStep)); !errors.Is(err, os.ErrDeadlineExceeded) || time.Since(start) != DefaultWriteTimeout {
			t.Errorf("without a reader: got %v after %v, want a timeout", err, time.Since(start))
		}
	})
}

// TestSlowNetworkSendsRequests checks that a request may take any amount of time as long as it makes progress, unless memory is low.
func TestSlowNetworkSendsRequests(t *testing.T) {
	for _, underPressure := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			near, far := net.Pipe()
			var sending sync.WaitGroup
			defer sending.Wait()
			defer far.Close()
			budget := NewBudget(MinBudget)
			if underPressure {
				held, err := budget.frames.acquire(context.Background(), budget.frames.max)
				if err != nil {
					t.Fatal(err)
				}
				defer held.release()
			}
			l := &Listener{cfg: Config{Budget: budget, FrameTimeout: DefaultFrameTimeout}, draining: make(chan struct{})}
			c := &conn{l: l, sock: near, opened: time.Now()}
			c.principal.Store(&protocol.Anonymous)
			const size = 5 * readStep
			sending.Go(func() {
				for range 2 * 5 {
					time.Sleep(DefaultFrameTimeout/3 - time.Second)
					_, _ = far.Write(make([]byte, readStep/2))
				}
			})
			body, err := c.readBytes(make([]byte, protocol.MinFrame), size)
			if underPressure {
				if !errors.Is(err, os.ErrDeadlineExceeded) {
					t.Errorf("under memory pressure: got %d bytes, %v; want a timeout", len(body), err)
				}
				return
			}
			if err != nil || len(body) != size {
				t.Errorf("got %d bytes, %v", len(body), err)
			}
		})
	}
}
