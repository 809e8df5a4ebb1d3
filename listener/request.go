package listener

import (
	"context"
	"net/netip"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol"
)

// Handler handles one request. It runs on the connection's goroutine and may block for as long as it needs, for example in a long poll or while
// records commit. Other connections are not affected. Later requests on the same connection wait, just as Kafka mutes a channel with a request in
// flight, unless the handler calls Request.AllowPipelining.
//
// ctx is canceled when the connection closes, after Config.RequestTimeout, or by Listener.Abort. Cancellation does not mean that
// the request must be rolled back. A handler that blocks must call ctx.Done, because the listener watches for a disconnect only after that call.
// Request.ShortWaitContext avoids this cost for short waits.
//
// If a handler returns an error, the listener logs it and closes the connection. Errors meant for the client belong in the error codes of the
// response.
type Handler func(ctx context.Context, r *Request) (Response, error)

// Interceptor is called instead of a request's handler, next, and may or may not call it. Its result is treated as the handler's result.
type Interceptor func(ctx context.Context, r *Request, next Handler) (Response, error)

// ConnID identifies a connection within a process. IDs start at 1.
type ConnID uint64

// Request is a decoded request and its origin. The byte slices in Body point into the frame and are not copied. A handler may retain them, except for
// a Produce request. A Produce frame is reused as soon as the handler returns, so that high throughput does not create garbage at the same rate. A
// Produce response must therefore not refer to the request's bytes.
type Request struct {
	*protocol.Request
	Principal protocol.Principal
	Client    netip.AddrPort
	Listener  string // Config.Name
	Conn      ConnID
	Received  time.Time // when the last byte of the frame arrived

	auditAs  auditSubject // zero unless the handler replaced the rule in the API table
	exchange *exchange
	frame    *frame
	quotas   *Quotas   // nil means no quotas
	began    time.Time // when the handler was called
	throttle time.Duration
	exempt   bool
	timed    bool // already charged to the request quota
	audited  bool
	remote   time.Duration
	parked   time.Duration
}

// ReleaseFrame frees the frame's memory for other requests. A handler calls it before a long wait, and must not read the byte slices in Body
// afterwards.
func (r *Request) ReleaseFrame() {
	if r.frame != nil {
		r.frame.release()
	}
}

// ReleaseDocument frees the memory that was reserved for decoding the request's JSON document. A handler that sends documents to other nodes calls it
// first, on its own goroutine, because concurrent requests could otherwise hold all the memory that those documents wait for.
func (r *Request) ReleaseDocument() {
	if r.frame != nil {
		r.frame.document.release()
	}
}

// AllowPipelining allows later requests on the connection to start while this request waits. The caller's effects must already be ordered before theirs, as
// they are for records that are appended to the log but not yet replicated. The which function reports whether a given request may start. Responses
// are still written in order.
//
// AllowPipelining must be called on the handler's goroutine. It has no effect if the client has a quota, because the connection may have to be muted after
// this request, or while the memory for decoded requests is low.
func (r *Request) AllowPipelining(which func(next *Request) bool) {
	if r.exchange != nil {
		r.exchange.letNext(which)
	}
}

// briefWait is how long a request may wait without disconnect detection. It equals the default fetch.max.wait.ms of a consumer. Apache Kafka does not
// detect a disconnect during any wait.
const briefWait = 500 * time.Millisecond

// ShortWaitContext returns the context to use for a wait that ends on its own within maxWait. If the wait is short, no second goroutine has to read the
// connection, and the next request is read after the response.
func (r *Request) ShortWaitContext(ctx context.Context, maxWait time.Duration) context.Context {
	if x, ok := ctx.(*exchange); ok && maxWait <= briefWait {
		return x.Context
	}
	return ctx
}

// Interrupted returns a channel that receives one value when the client sends another request or the listener drains. A handler that waits for longer than
// the protocol specifies must respond then.
func (r *Request) Interrupted() <-chan struct{} {
	r.exchange.handOffRead()
	return r.exchange.conn.dispatcher.queued
}

// requester returns the sender of the request for the audit.
func (r *Request) requester() Requester {
	return Requester{Principal: r.Principal, Client: r.Client.Addr(), Listener: r.Listener}
}

// Waited records that the handler spent d waiting for replicas, the controller or other group members.
func (r *Request) Waited(d time.Duration) { r.remote += d }

// AuditedByController records that the active controller handled the entire request and audits it, so this node does not.
func (r *Request) AuditedByController() { r.audited = true }

// Parked is like Waited for a wait that the request itself asked for, such as a Fetch that waits for new records.
func (r *Request) Parked(d time.Duration) {
	r.remote += d
	r.parked += d
}

// Response is the result of a handler. It holds a message to encode, a pre-encoded body, or nothing.
type Response struct {
	body    kmsg.Response
	raw     *protocol.Body
	of      kmsg.Response // the message that raw was encoded from, for metrics
	release func()
	silent  bool
}

// Reply returns a Response that sends body, encoded with the version of the request.
func Reply(body kmsg.Response) Response { return Response{body: body} }

// RawReply returns a Response that sends a body that is already encoded for the version of the request. Large sources write directly to the
// connection, so a plaintext TCP connection sends them from the file without a copy. If release is not nil, it is called once, after the bytes have
// been written or the write has been abandoned. The body and its sources must not change until then. If a source fails or has the wrong length, the
// connection is closed, because the response is already partly sent.
func RawReply(body *protocol.Body, release func()) Response {
	return Response{raw: body, release: release}
}

// Of attaches the message that a raw body was encoded from, so that its error codes are counted.
func (r Response) Of(body kmsg.Response) Response {
	r.of = body
	return r
}

// Message returns the response message, or nil if it is unknown.
func (r *Response) Message() kmsg.Response {
	if r.body != nil {
		return r.body
	}
	return r.of
}

// NoReply returns a Response that sends nothing, as required for Produce with acks=0.
func NoReply() Response { return Response{silent: true} }

// Release frees the resources of a response that has been written or abandoned.
func (r *Response) Release() {
	if r.release != nil {
		r.release()
		r.release = nil
	}
}
