package clock

import (
	"context"
	"io"
	"sync"
	"time"
)

type idleTimeoutKey struct{}

type idleTimer struct {
	mu      sync.Mutex
	timer   *time.Timer
	timeout time.Duration
}

func (t *idleTimer) restart() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.timer.Stop() { // otherwise the timeout has already expired
		t.timer.Reset(t.timeout)
	}
}

// WithIdleTimeout returns a context with an idle timeout, for a transfer that may be large. The context is canceled with cause context.DeadlineExceeded
// if no data is transferred for d. Only transfers through a TrackProgress wrapper for this context, or for one derived from it, count as progress.
//
// The duration of a large transfer, such as a Fetch of many megabytes, depends on the network and is not known in advance. An overall deadline would
// be too short on a slow network, and the caller would retry the same request forever.
func WithIdleTimeout(parent context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(parent)
	timer := time.AfterFunc(d, func() { cancel(context.DeadlineExceeded) })
	return context.WithValue(ctx, idleTimeoutKey{}, &idleTimer{timer: timer, timeout: d}), func() {
		timer.Stop()
		cancel(context.Canceled)
	}
}

// ShortenIdleTimeout restarts the idle timeout of ctx with d, unless it is already that short. ctx must come from WithIdleTimeout.
func ShortenIdleTimeout(ctx context.Context, d time.Duration) {
	t := ctx.Value(idleTimeoutKey{}).(*idleTimer)
	t.mu.Lock()
	defer t.mu.Unlock()
	if d < t.timeout && t.timer.Stop() {
		t.timeout = d
		t.timer.Reset(d)
	}
}

// TrackProgress wraps rw so that every read and write resets the idle timeout of ctx (see WithIdleTimeout). It returns rw itself if ctx has no idle timeout.
func TrackProgress(ctx context.Context, rw io.ReadWriter) io.ReadWriter {
	timer, ok := ctx.Value(idleTimeoutKey{}).(*idleTimer)
	if !ok {
		return rw
	}
	return progressTracker{rw, timer}
}

type progressTracker struct {
	rw    io.ReadWriter
	timer *idleTimer
}

// maxWriteChunk limits the size of one write, because progress is only visible between writes.
const maxWriteChunk = 64 << 10

// Read implements io.Reader.
func (c progressTracker) Read(p []byte) (int, error) {
	n, err := c.rw.Read(p)
	if n > 0 {
		c.timer.restart()
	}
	return n, err
}

// Write implements io.Writer.
func (c progressTracker) Write(p []byte) (written int, err error) {
	for written < len(p) && err == nil {
		var n int
		n, err = c.rw.Write(p[written:min(len(p), written+maxWriteChunk)])
		written += n
		c.timer.restart()
	}
	return written, err
}
