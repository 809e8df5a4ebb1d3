package listener

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

// conn is one client connection. It has this lifecycle:
//
//	opened ──(TLS)──(Authenticator)──▶ authenticated ──▶ closed (once, with a Reason)
//	   └──────── PLAINTEXT: starts here ────┘
//
// Until the connection is authenticated, frames are limited to MaxLoginBytes and only ApiVersions and SASL requests are served. Authentication must
// complete within AuthTimeout.
type conn struct {
	l          *Listener
	sock       net.Conn   // a *tls.Conn if under is not nil
	under      *tlsSocket // the socket underneath TLS; nil without TLS
	id         ConnID
	addr       netip.AddrPort
	opened     time.Time
	in         readBuffer
	dispatcher dispatcher
	inFlight   inFlight

	cancel context.CancelFunc // cancels the connection's requests

	session   session
	authTimer *time.Timer            // closes the connection after AuthTimeout; nil on PLAINTEXT
	mechanism atomic.Pointer[string] // authentication mechanism, once it is known
	bare      atomic.Bool            // the next frame is a raw SASL token without a request header
	refused   atomic.Pointer[error]  // authentication failure, which has been audited
	principal atomic.Pointer[protocol.Principal]
	clientID  atomic.Pointer[string] // from the latest request
	active    atomic.Int64           // nanoseconds from opened to the latest response; relative, because the wall clock can jump
	reason    atomic.Uint32          // close Reason; the first one is kept
	out       []byte                 // reusable encoding buffer, owned by the goroutine that writes
	before    prevRequest            // owned by the goroutine that holds the turn

	grant          atomic.Pointer[grant] // nil unless the session's credential can be revoked
	sessionEnded   atomic.Bool           // set by Review; re-authentication does not clear it
	sessionEndedAt time.Time             // guarded by Listener.mu

	// limited is true if the client has a quota. No frame is read ahead then, because a frame that waits while the connection is muted would hold budget
	// that other connections need.
	limited atomic.Bool

	joined sync.Once
	share  *share // nil until the first request after authentication

	stats statistics
}

// newConn returns a connection and the context for its requests.
func newConn(ctx context.Context, l *Listener, sock net.Conn) (*conn, context.Context) {
	if tcp, ok := sock.(*net.TCPConn); ok {
		sock = newSocket(tcp)
	}
	c := &conn{l: l, sock: sock, id: ConnID(lastConn.Add(1)), opened: time.Now(), dispatcher: newDispatcher()}
	c.in.at = c.opened
	if tcp, ok := sock.RemoteAddr().(*net.TCPAddr); ok {
		a := tcp.AddrPort()
		c.addr = netip.AddrPortFrom(a.Addr().Unmap(), a.Port())
	}
	ctx, c.cancel = context.WithCancel(ctx)
	if l.cfg.TLS != nil {
		c.under = &tlsSocket{Conn: sock}
		c.sock = tls.Server(c.under, l.cfg.TLS.Config())
	}
	switch {
	case l.cfg.Authenticate != nil:
		c.session.auth = l.cfg.Authenticate()
	case c.under == nil:
		c.principal.Store(&protocol.Anonymous)
	}
	return c, ctx
}

// serve runs the connection until it is closed.
func (c *conn) serve(ctx context.Context) {
	if c.l.cfg.Events.Opened != nil {
		c.l.cfg.Events.Opened(c.peer())
	}
	if c.handshakeTLS(ctx) {
		c.work(ctx)
		c.dispatcher.workers.Wait()
	}
	c.end(Closed) // if no reason is set yet, the listener is draining
	if c.share != nil {
		c.l.cfg.Budget.leave(c.share)
	}
	if c.l.cfg.Events.Closed != nil {
		c.l.cfg.Events.Closed(c.peer(), Reason(c.reason.Load()))
	}
}

// end closes the connection. Only the first reason is recorded.
func (c *conn) end(why Reason) {
	if !c.reason.CompareAndSwap(0, uint32(why)) {
		return
	}
	c.cancel()
	if c.under != nil {
		c.under.end()
	}
	_ = c.sock.Close() // unblocks the reader and the writer
}

// endLogged closes the connection and logs the reason. Routine closes are logged at debug level.
func (c *conn) endLogged(why Reason, err error) {
	if c.reason.Load() != 0 {
		return
	}
	rejected := c.refused.Load()
	if rejected != nil && why.ByPeer() { // many clients disconnect without acknowledging the failure
		why, err = AuthFailed, *rejected
	}
	c.end(why)
	if rejected == nil {
		c.l.cfg.Audit.authFailed(c, why, err)
	}
	if why == PeerClosed || why == Idle || why == SessionOver || why == Redirected {
		c.l.cfg.Log.Debug("connection closed", "client", c.addr, "conn", c.id, "reason", why.String())
		return
	}
	p := c.peer()
	c.l.report(c, why, err, "connection closed", "client", c.addr, "conn", c.id, "client_id", p.ClientID, "reason", why.String(), "error", err)
}

func (c *conn) peer() Peer {
	p := Peer{Conn: c.id, Addr: c.addr, Listener: c.l.cfg.Name}
	if id := c.clientID.Load(); id != nil {
		p.ClientID = *id
	}
	if current := c.principal.Load(); current != nil {
		p.Principal = *current
	}
	return p
}

// answer validates a frame, handles it and writes the response. It returns how long the connection must be muted afterwards.
func (c *conn) answer(x *exchange, f *frame) (mute time.Duration) {
	if Reason(c.reason.Load()) == Redirected {
		return 0 // the client sends this request again, so it must have no effect
	}
	if f.bare {
		c.answerToken(x, f)
		return 0
	}
	checked, err := protocol.Check(f.bytes)
	if err != nil {
		x.awaitAhead()
		if checked.Key == protocol.KeyAPIVersions && errcode.CodeOf(err) == errcode.UnsupportedVersion {
			c.write(protocol.AppendResponse(c.out[:0], checked.CorrelationID, protocol.APIVersionsFallback()))
			return 0
		}
		c.endLogged(BadRequest, err)
		return 0
	}
	if isLogin(checked.Key) {
		x.awaitAhead() // the re-authentication timeout starts once all earlier requests have their responses
	}
	handler, err := c.handler(&checked, f)
	switch {
	case err == errSessionExpired:
		x.closeAfterPending(SessionOver, err)
		return 0
	case err != nil:
		x.closeAfterPending(BadRequest, err)
		return 0
	}
	defer f.decoded.release()
	defer f.document.release()
	if !c.reserveDecoding(x, f, &checked) {
		return 0
	}
	return c.handle(x, f, &checked, handler)
}

// handler returns the handler for a request. It returns an error if the API is not bound on this listener or is not allowed before authentication,
// and the caller then closes the connection, as Apache Kafka does. A request is accepted if the session was valid when it arrived, however long it
// waited for earlier requests.
func (c *conn) handler(r *protocol.Checked, f *frame) (Handler, error) {
	if c.session.auth != nil {
		if login, err := c.admit(r.Key, f.at.Add(-f.unread), time.Now()); err != nil {
			return nil, err
		} else if login {
			return c.authenticate, nil
		}
	}
	switch {
	case c.session.begun && !c.session.open:
		return rejectDuringExchange, nil
	case r.Key == protocol.KeyAPIVersions:
		return c.apiVersions, nil
	case c.session.auth != nil && isLogin(r.Key):
		return rejectReauthentication, nil
	case isLogin(r.Key):
		return c.rejectSASL, nil
	}
	return c.l.cfg.Handlers.Lookup(r.Key, r.Version)
}

// handle decodes the request, calls the handler and writes the response. It returns the throttle time.
func (c *conn) handle(x *exchange, f *frame, checked *protocol.Checked, handler Handler) time.Duration {
	body, err := checked.Decode()
	if err != nil {
		x.closeAfterPending(BadRequest, err)
		return 0
	}
	r := &Request{Request: body, Client: c.addr, Listener: c.l.cfg.Name, Conn: c.id, Received: f.at, frame: f, quotas: c.l.cfg.Quotas, exchange: x}
	size := len(f.bytes) + 4
	if current := c.principal.Load(); current != nil {
		r.Principal = *current
	}
	c.clientID.Store(body.ClientID)
	before := c.before
	c.before.key = r.Key
	c.limited.Store(r.quotas.limited(r.Principal.Name, r.clientID()))
	x.awaitBlockers(r)
	r.began = time.Now()
	queued := r.began.Sub(later(f.at, before.unmuted)) - x.held
	c.inFlight.add(r)
	resp, err := c.callWithoutRepeats(x, r, handler, checked.Elements)
	ended := time.Now()
	if waitsByDesign[r.Key] {
		r.Parked(ended.Sub(r.began))
	}
	r.charge(size, ended)
	r.setThrottleTime(&resp)
	if resp.raw != nil && resp.raw.Size() > readAhead {
		x.handOffRead() // the client may send more requests before it has read this response
	}
	if f.reuse != nil {
		f.release() // the response does not refer to the records, and may have to wait for earlier responses
	}
	held := x.held
	x.awaitAhead()
	held = x.held - held
	if r.throttle <= 0 {
		x.markIdle()
	}
	written := 0
	if err == nil || resp.body != nil {
		written = c.respond(r, &resp)
	}
	c.inFlight.remove(r)
	defer resp.Release()
	if errors.Is(err, ErrRedirected) {
		c.endLogged(Redirected, err)
	} else if err != nil {
		c.l.cfg.Audit.auditWithoutResponse(r.requester(), r.Request, err)
		c.endLogged(c.failure(err), err)
		return 0
	}
	handled, wrote := ended.Sub(r.began), time.Since(ended)
	c.recordServed(x, r, before.key, ended.Add(wrote), &Served{
		Key: r.Key, Version: r.Version, RequestBytes: size, ResponseBytes: written,
		Behind: before.queueDelay(f) + x.held, Waited: queued, Handled: handled, Wrote: wrote - held, Throttled: r.throttle,
		Remote: min(r.remote, handled), Parked: min(r.parked, handled), Response: resp.Message(),
	})
	return r.throttle
}

// recordServed reports a completed request to the connection's statistics, the slow request log, the audit and the metrics. before is the API key of
// the preceding request.
func (c *conn) recordServed(x *exchange, r *Request, before protocol.Key, completed time.Time, served *Served) {
	c.stats.record(completed.Sub(c.opened), served)
	c.logIfSlow(r, served, before)
	if served.Behind > served.Total() && x.answered == nil {
		c.before.key = before // the next request was delayed by that earlier request too
	}
	if !r.audited {
		c.l.cfg.Audit.record(r.requester(), r.Request, served.Response, r.auditAs)
	}
	if c.l.cfg.Events.Served != nil {
		c.l.cfg.Events.Served(*served)
	}
}

// call runs the handler with a deadline of RequestTimeout.
func (c *conn) call(x *exchange, r *Request, handler Handler) (Response, error) {
	x.deadline = time.Now().Add(c.l.cfg.RequestTimeout)
	defer x.end()
	if c.l.cfg.Intercept != nil {
		return c.l.cfg.Intercept(x, r, handler)
	}
	return handler(x, r)
}

// respond encodes and writes the response. It returns the size of the response frame.
func (c *conn) respond(r *Request, resp *Response) int {
	switch {
	case resp.silent:
		return 0
	case resp.body != nil:
		if resp.body.Key() != int16(r.Key) {
			panic("listener: handler for " + r.Key.String() + " returned a response for " + protocol.Key(resp.body.Key()).String())
		}
		resp.body.SetVersion(r.Version)
		frame := protocol.AppendResponse(c.out[:0], r.CorrelationID, resp.body)
		if frame == nil {
			c.endLogged(HandlerFailed, fmt.Errorf("%s response: %w", r.Key, protocol.ErrFieldTooLong))
			return 0
		}
		return c.write(frame)
	}
	if resp.raw == nil {
		panic("listener: handler for " + r.Key.String() + " returned no response")
	}
	return c.writeBody(r, resp.raw)
}

// apiVersions handles ApiVersions in the listener itself. The cluster and node that the client expects are checked only after it has authenticated.
func (c *conn) apiVersions(_ context.Context, r *Request) (Response, error) {
	req, features := r.Body.(*kmsg.ApiVersionsRequest), c.l.cfg.Features()
	if c.session.auth != nil && !c.session.open {
		features.ClusterID = ""
	}
	if features.Misrouted(req) { // the client rebootstraps, and loops forever if it is misrouted
		c.l.report(c, BadRequest, errWrongNode, "client reached a different node than it expected; check the proxies and port mappings in between",
			"client", c.addr, "means_cluster", truncateName(*req.ClusterID), "means_node", req.NodeID, "cluster", features.ClusterID, "node", features.NodeID)
	}
	resp := c.l.cfg.Handlers.APIVersions(req, features)
	c.stats.setSoftware(req, resp)
	return Reply(resp), nil
}

var errWrongNode = errcode.New(errcode.RebootstrapRequired, "client expected a different node")

// answerToken passes a raw SASL token to the authenticator and writes a raw token in response. As in Apache Kafka, a failed authentication gets no
// response.
func (c *conn) answerToken(x *exchange, f *frame) {
	if c.session.open {
		c.endLogged(BadRequest, errcode.New(errcode.IllegalSASLState, "client sent a SASL token after authentication had completed"))
		return
	}
	body := kmsg.NewPtrSASLAuthenticateRequest()
	body.SASLAuthBytes = f.bytes
	r := &Request{
		Client: c.addr, Listener: c.l.cfg.Name, Conn: c.id, Received: f.at,
		Request: &protocol.Request{Header: protocol.Header{Key: protocol.KeySASLAuthenticate}, Body: body}, frame: f,
	}
	resp, err := c.call(x, r, c.authenticate)
	if err != nil {
		c.endLogged(AuthFailed, err)
		return
	}
	token := resp.body.(*kmsg.SASLAuthenticateResponse).SASLAuthBytes
	if m := c.mechanism.Load(); len(token) == 0 && m != nil && *m == "GSSAPI" {
		return // a Kerberos exchange ends with the client's message
	}
	c.write(append(binary.BigEndian.AppendUint32(c.out[:0], uint32(len(token))), token...))
}
