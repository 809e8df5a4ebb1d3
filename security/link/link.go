// Package link implements connections from one node to another. A connection carries one Kafka request at a time, and returns the response or an
// error within the deadline of the caller's context.
package link

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/internal/resolver"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

// Dial connects to an endpoint. ctx applies only to establishing the connection. The caller owns the connection.
type Dial func(ctx context.Context, to kafka.Endpoint) (net.Conn, error)

// Plaintext is the Dial for listeners without TLS or SASL. It rejects other listeners, which would wait for a handshake until the timeout. Use
// Dialer.Dial for listeners of any protocol.
func Plaintext(ctx context.Context, to kafka.Endpoint) (net.Conn, error) {
	return dialPlaintext(ctx, to, resolver.System.DialResolved)
}

func dialPlaintext(ctx context.Context, to kafka.Endpoint, connect dialSocket) (net.Conn, error) {
	if to.Security != kafka.Plaintext {
		return nil, fmt.Errorf("listener %s uses %s, but this node has no security config for it", to.Listener, to.Security)
	}
	return connect(ctx, to.String())
}

// Options configures the connections to one kind of peer.
type Options struct {
	Dial Dial
	// ClientID is the client ID in this node's requests.
	ClientID string
	// Peer describes the remote node in errors: "controller" or "broker".
	Peer string
	// MaxResponse is the maximum response size in bytes. A larger response is rejected without being read.
	MaxResponse int
	// Negotiate sends ApiVersions when the connection is opened, as Apache Kafka brokers do. Each request then uses the highest version that both sides
	// support. Without Negotiate, a request is sent at the version set on it.
	Negotiate bool
	// Reuse lets the connection reuse its buffers. The byte slices in a response are then valid only until the next request.
	Reuse bool
	// Foreign is for a peer that may be Apache Kafka 2.0 or another implementation, and requires Negotiate. The connection uses version 0 of ApiVersions,
	// and negotiates before it authenticates, because the versions of SaslAuthenticate differ too. It validates each response before it decodes it, and
	// therefore carries only the APIs that protocol.Untrusted supports.
	Foreign bool
}

// ErrNoVersion means that the peer and this node have no version of a request in common. The connection remains usable.
var ErrNoVersion = errors.New("the peer and this node have no version of this request in common")

// Conn is a connection to another node. It is not safe for concurrent use.
type Conn struct {
	options     Options
	to          kafka.Endpoint
	socket      net.Conn
	versions    map[int16]versionRange // nil without Options.Negotiate
	correlation int32
	out, frame  []byte       // request and response buffers, kept only with Options.Reuse
	securedConn *securedConn // nil if the listener requires neither TLS nor SASL
	reauthAt    time.Time    // when to reauthenticate; zero means never
	// interrupts tracks the callback that interrupts an exchange when its context is done.
	interrupts sync.WaitGroup
}

// versionRange is the range of versions of one API that a peer supports.
type versionRange struct{ min, max int16 }

// Open connects to an endpoint. ctx applies only to opening the connection. The caller must close the connection.
func Open(ctx context.Context, to kafka.Endpoint, o Options) (*Conn, error) {
	socket, err := o.Dial(ctx, to)
	if err != nil {
		return nil, fmt.Errorf("connect to %s %s: %w", o.Peer, to, err)
	}
	remembered, _ := socket.(*rememberedConn)
	if remembered != nil {
		socket = remembered.Conn
	}
	c := &Conn{options: o, to: to, socket: socket}
	c.securedConn, _ = socket.(*securedConn)
	if c.securedConn != nil {
		err = c.setUpSecured(ctx)
	} else if o.Negotiate {
		if err = c.negotiate(ctx); peerClosed(err) {
			err = fmt.Errorf("%w (the peer closed the connection, so the listener may require TLS)", err)
		}
	}
	if err == nil && remembered != nil {
		err = remembered.dialer.verifyPeer(ctx, c)
	}
	if err != nil {
		_ = socket.Close()                   // err is more useful than a TLS error from Close
		if errors.Is(err, errUnidentified) { // the lookup may only have been slow
			o.Dial = remembered.dialer.dialResolved
			return Open(ctx, to, o)
		}
		return nil, err
	}
	return c, nil
}

// NewAPIVersionsRequest returns the ApiVersions request with which a node identifies itself.
func NewAPIVersionsRequest() *kmsg.ApiVersionsRequest {
	req := kmsg.NewPtrApiVersionsRequest()
	req.Version, req.ClientSoftwareName, req.ClientSoftwareVersion = 3, "kvorum", "4.3"
	return req
}

func (c *Conn) apiVersionsRequest() *kmsg.ApiVersionsRequest {
	if c.options.Foreign {
		return kmsg.NewPtrApiVersionsRequest()
	}
	return NewAPIVersionsRequest()
}

func (c *Conn) negotiate(ctx context.Context) error {
	body, err := c.exchange(ctx, c.apiVersionsRequest())
	if err != nil {
		return err
	}
	resp := body.(*kmsg.ApiVersionsResponse)
	if resp.ErrorCode != 0 {
		return fmt.Errorf("%s %s rejected ApiVersions: %w", c.options.Peer, c.to, errcode.Code(resp.ErrorCode).Err())
	}
	if !c.options.Negotiate {
		return nil
	}
	c.versions = make(map[int16]versionRange, len(resp.ApiKeys))
	for _, k := range resp.ApiKeys {
		c.versions[k.ApiKey] = versionRange{k.MinVersion, k.MaxVersion}
	}
	return nil
}

// To returns the remote endpoint of the connection.
func (c *Conn) To() kafka.Endpoint { return c.to }

// SwapBuffer returns the buffer of the latest response, which then remains valid during later requests. Their responses use spare, which may be nil. It
// requires Options.Reuse.
func (c *Conn) SwapBuffer(spare []byte) []byte {
	latest := c.frame
	c.frame = spare
	return latest
}

// Close closes the connection. Requests are not buffered, so none is lost.
func (c *Conn) Close() { c.socket.Close() }

// Do sends a request and returns its response, which has the request's API and version. If ctx is done, Do is interrupted and returns the cause. For
// a response that may be large, use a context from clock.WithIdleTimeout. After any error other than ErrNoVersion, the connection is unusable.
func (c *Conn) Do(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return c.DoInterruptible(ctx, nil, req)
}

// DoInterruptible is like Do, for a request that the peer holds until the next request arrives. When interrupt is done, it sends ApiVersions as that next
// request and discards the response. Unlike the end of ctx, this keeps the connection usable. interrupt may be nil.
func (c *Conn) DoInterruptible(ctx, interrupt context.Context, req kmsg.Request) (kmsg.Response, error) {
	if !c.reauthAt.IsZero() && !time.Now().Before(c.reauthAt) {
		if err := c.startSession(ctx); err != nil {
			return nil, err
		}
	}
	// ApiVersions does not list kvorum's own requests, which have a single version.
	if c.versions != nil && protocol.Key(req.Key()) < protocol.FirstOwnKey {
		version, ok := c.HighestVersion(req)
		if !ok {
			return nil, c.failed(req, ErrNoVersion)
		}
		req.SetVersion(version)
	}
	return c.exchangeInterruptible(ctx, interrupt, req)
}

// HighestVersion returns the highest version of a request that both sides support. It requires Options.Negotiate.
func (c *Conn) HighestVersion(req kmsg.Request) (version int16, ok bool) {
	served, ok := c.versions[req.Key()]
	version = min(served.max, req.MaxVersion())
	if api, known := protocol.Lookup(protocol.Key(req.Key())); known {
		version = min(version, api.Max)
		ok = ok && (!c.options.Foreign || version >= api.Min)
	}
	return version, ok && version >= served.min
}

// failed wraps err with the name of the request and the peer.
func (c *Conn) failed(req kmsg.Request, err error) error {
	name := kmsg.NameForKey(req.Key())
	if key := protocol.Key(req.Key()); key >= protocol.FirstOwnKey {
		name = key.String()
	}
	return fmt.Errorf("%s to %s %s: %w", name, c.options.Peer, c.to, err)
}

// longAgo is a deadline in the past, which interrupts pending I/O on a socket.
var longAgo = time.Unix(1, 0)

func (c *Conn) exchange(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return c.exchangeInterruptible(ctx, nil, req)
}

func (c *Conn) exchangeInterruptible(ctx, interrupt context.Context, req kmsg.Request) (kmsg.Response, error) {
	if err := context.Cause(ctx); err != nil {
		return nil, c.failed(req, err)
	}
	c.interrupts.Add(1)
	unhook := context.AfterFunc(ctx, func() {
		defer c.interrupts.Done()
		c.socket.SetDeadline(longAgo) // fails only on a closed socket, which has no pending I/O
	})
	resp, err := c.roundTrip(interrupt, clock.TrackProgress(ctx, c.socket), req)
	if unhook() {
		c.interrupts.Done()
	} else {
		// The response may have arrived just as ctx ended. Clear the deadline so that it does not interrupt the next request.
		c.interrupts.Wait()
		if err == nil {
			err = c.socket.SetDeadline(time.Time{})
		}
	}
	if err != nil {
		if cause := context.Cause(ctx); cause != nil {
			err = cause
		}
		return nil, c.failed(req, err)
	}
	return resp, nil
}

func (c *Conn) roundTrip(interrupt context.Context, socket io.ReadWriter, req kmsg.Request) (kmsg.Response, error) {
	c.correlation++
	c.out = protocol.AppendRequest(c.out[:0], c.correlation, &c.options.ClientID, req)
	if c.out == nil {
		return nil, protocol.ErrFieldTooLong
	}
	if _, err := socket.Write(c.out); err != nil {
		return nil, err
	}
	if !c.options.Reuse {
		c.out = nil
	}
	if interrupt == nil {
		return c.receive(socket, req)
	}
	sent := make(chan error, 1)
	withdraw := context.AfterFunc(interrupt, func() {
		_, err := socket.Write(protocol.AppendRequest(nil, c.correlation+1, &c.options.ClientID, c.apiVersionsRequest()))
		sent <- err
	})
	resp, err := c.receive(socket, req)
	if withdraw() {
		return resp, err
	}
	if err := cmp.Or(err, <-sent); err != nil {
		return nil, err
	}
	c.correlation++
	_, err = protocol.ReadResponseFrame(socket, c.options.MaxResponse, nil, c.correlation, c.decoder(c.apiVersionsRequest().ResponseKind()))
	return resp, err
}

// decoder returns what decodes a frame into resp.
func (c *Conn) decoder(resp kmsg.Response) kmsg.Response {
	if c.options.Foreign {
		return protocol.Untrusted(resp)
	}
	return resp
}

// receive reads the response to the latest request.
func (c *Conn) receive(socket io.Reader, req kmsg.Request) (kmsg.Response, error) {
	resp := req.ResponseKind()
	frame, err := protocol.ReadResponseFrame(socket, c.options.MaxResponse, c.frame, c.correlation, c.decoder(resp))
	if c.options.Reuse {
		c.frame = frame
	}
	return resp, err
}
