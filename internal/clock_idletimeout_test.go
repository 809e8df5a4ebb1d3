package internal_test

import (
	"context"
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"kvorum/internal/clock"
)

// A transfer that makes progress may take any amount of time, but a stalled transfer times out.
func TestIdleTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		defer far.Close()
		ctx, cancel := clock.WithIdleTimeout(context.Background(), time.Second)
		defer cancel()
		inner, stop := context.WithCancel(ctx)
		defer stop()
		go func() {
			for range 10 {
				time.Sleep(900 * time.Millisecond)
				_, _ = far.Write([]byte("x"))
			}
		}()
		if n, err := io.ReadFull(clock.TrackProgress(inner, near), make([]byte, 10)); err != nil || ctx.Err() != nil {
			t.Fatalf("%d bytes in 9 s: %v, %v", n, err, context.Cause(ctx))
		}
		start := time.Now()
		<-inner.Done()
		if took := time.Since(start); took != time.Second || !errors.Is(context.Cause(inner), context.DeadlineExceeded) {
			t.Errorf("canceled after %v: %v", took, context.Cause(inner))
		}
		if clock.TrackProgress(context.Background(), near) != io.ReadWriter(near) {
			t.Error("connection was wrapped although the context has no idle timeout")
		}
	})
}
