package bucket

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"
)

var errStalled = errors.New("the object store made no progress")

type cancelKey struct{}

// stallable returns a context that stallTransport cancels if a request stalls. Canceling the whole call keeps the S3 client from retrying the request.
func stallable(ctx context.Context) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	return context.WithValue(ctx, cancelKey{}, cancel), func() { cancel(nil) }
}

// stallTransport fails a request that transfers nothing for the timeout. Only time spent waiting for the server counts, so a large transfer or a
// caller that reads slowly is not a stall.
type stallTransport struct {
	next    http.RoundTripper
	timeout time.Duration
}

func (t stallTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	ctx, cancel := context.WithCancelCause(request.Context())
	e := &exchange{timeout: t.timeout, cancel: cancel}
	e.timer = time.AfterFunc(t.timeout, func() {
		err := fmt.Errorf("%w for %v", errStalled, t.timeout)
		if cancelCall, ok := ctx.Value(cancelKey{}).(context.CancelCauseFunc); ok {
			cancelCall(err)
		}
		cancel(err)
	})
	request = request.WithContext(ctx)
	if request.Body != nil && request.Body != http.NoBody {
		request.Body = requestBody{request.Body, e}
	}
	response, err := t.next.RoundTrip(request)
	e.mu.Lock()
	e.responded = true
	e.timer.Stop()
	e.mu.Unlock()
	if err != nil {
		e.finish()
		return nil, err
	}
	response.Body = responseBody{response.Body, e}
	return response, nil
}

// exchange is the state of one request and its response.
type exchange struct {
	timeout time.Duration
	timer   *time.Timer
	cancel  context.CancelCauseFunc

	// net/http can read the request body after RoundTrip returns. Such a read must neither restart the timer nor touch a buffer that is being reused.
	mu                  sync.Mutex
	responded, finished bool
}

func (e *exchange) finish() {
	e.cancel(nil)
	e.mu.Lock()
	defer e.mu.Unlock()
	e.finished = true
}

type requestBody struct {
	io.ReadCloser
	*exchange
}

func (b requestBody) Read(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.finished {
		return 0, http.ErrBodyReadAfterClose
	}
	if !b.responded {
		b.timer.Reset(b.timeout)
	}
	return b.ReadCloser.Read(p)
}

type responseBody struct {
	io.ReadCloser
	*exchange
}

func (b responseBody) Read(p []byte) (int, error) {
	b.timer.Reset(b.timeout)
	defer b.timer.Stop()
	return b.ReadCloser.Read(p)
}

func (b responseBody) Close() error {
	defer b.finish()
	return b.ReadCloser.Close()
}
