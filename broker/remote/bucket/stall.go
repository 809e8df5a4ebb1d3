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

var errTimeout = errors.New("the object store did not respond")

type operationKey struct{}

// operation is the state of one call of a Store method, which sends its requests one after the other.
type operation struct {
	cancel context.CancelCauseFunc
	// request is the method and URL of the latest request, and began is the time of its first attempt.
	request string
	began   time.Time
}

// stallable returns a context that stallTransport cancels if a request stalls. Canceling the whole call keeps the SDK from retrying the request.
func stallable(ctx context.Context) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	return context.WithValue(ctx, operationKey{}, &operation{cancel: cancel}), func() { cancel(nil) }
}

// elapsed returns the time since the first attempt of a request. A retry has the method and URL of the preceding attempt.
func (o *operation) elapsed(r *http.Request) time.Duration {
	if request := r.Method + " " + r.URL.String(); request != o.request {
		o.request, o.began = request, time.Now()
	}
	return time.Since(o.began)
}

// stallTransport fails a request that transfers nothing for the timeout. Only time spent waiting for the server counts, so a large transfer or a
// caller that reads slowly is not a stall. It also applies the optional timeouts of config.S3Store, which end when the response begins.
type stallTransport struct {
	next                                 http.RoundTripper
	timeout, callTimeout, attemptTimeout time.Duration
}

func (t stallTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	ctx, cancel := context.WithCancelCause(request.Context())
	e := &exchange{timeout: t.timeout, cancel: cancel}
	op, ok := ctx.Value(operationKey{}).(*operation)
	if !ok {
		op = &operation{cancel: cancel}
	}
	fail := func(err error) {
		op.cancel(err)
		cancel(err)
	}
	e.timer = time.AfterFunc(t.timeout, func() { fail(fmt.Errorf("%w for %v", errStalled, t.timeout)) })
	if t.callTimeout > 0 {
		defer time.AfterFunc(t.callTimeout-op.elapsed(request), func() {
			fail(fmt.Errorf("%w within s3.api.call.timeout, which is %v", errTimeout, t.callTimeout))
		}).Stop()
	}
	if t.attemptTimeout > 0 {
		defer time.AfterFunc(t.attemptTimeout, func() {
			cancel(fmt.Errorf("%w within s3.api.call.attempt.timeout, which is %v", errTimeout, t.attemptTimeout))
		}).Stop()
	}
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
