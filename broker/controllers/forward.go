package controllers

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol"
	"kvorum/protocol/errcode"
	"kvorum/protocol/owntag"
	"kvorum/security/link"
)

const (
	// forwardConnections is the maximum number of forwarded requests in flight to the active controller.
	forwardConnections = 32
	// forwardTimeout is how long a forwarded request waits for an active controller before it fails. It is several times longer than a failover and
	// shorter than the request timeout of clients.
	forwardTimeout = 10 * time.Second
	// minForwardTimeout is the minimum wait, which applies even if no controller has responded for a long time, because a controller may have just come
	// back.
	minForwardTimeout = time.Second
)

// LocalController calls the controller in this process, which handles a client's request as if it had arrived in an Envelope. If that controller is not active,
// LocalController does nothing and returns nil.
type LocalController func(ctx context.Context, principal protocol.Principal, from netip.Addr, r *protocol.Request) kmsg.Response

// NewForwarding returns a Client that forwards the requests of the broker's clients. A request waits at most forwardTimeout for an active controller.
// The time since a controller last responded to this broker, which silence returns, counts toward that timeout. If own is not nil, it is tried first.
func NewForwarding(finder Finder, options link.Options, attempt time.Duration, silence func() time.Duration, own LocalController) *Client {
	c := NewClient(finder, options, forwardConnections, attempt)
	c.silence, c.own = silence, own
	return c
}

// noController is the error returned if no active controller is found in time.
type noController struct {
	broker string
	silent time.Duration
}

func (e *noController) Error() string {
	return fmt.Sprintf("no controller is active: broker %s has not received a response from a controller for %v", e.broker, e.silent.Round(time.Second))
}

// Forward sends a client's request to the active controller in an Envelope (KIP-590) and returns the response for the client, at the version of the
// request. Any error is a protocol error for the client, and is REQUEST_TIMED_OUT if ctx is done first. Forward sets r.ForwardID.
func (c *Client) Forward(ctx context.Context, principal protocol.Principal, from netip.Addr, r *protocol.Request) (kmsg.Response, error) {
	rand.Read(r.ForwardID[:])
	if c.own != nil {
		if result := c.own(ctx, principal, from, r); result != nil {
			return result, nil
		}
	}
	frame := protocol.AppendRequest(nil, r.CorrelationID, r.ClientID, r.Body)
	if frame == nil {
		return nil, errcode.New(errcode.InvalidRequest, "%v", protocol.ErrFieldTooLong)
	}
	env := kmsg.NewPtrEnvelopeRequest()
	env.RequestData = frame[4:]
	env.RequestPrincipal = protocol.AppendPrincipal(nil, principal)
	env.ClientHostAddress = from.AsSlice()
	env.UnknownTags.Set(owntag.ForwardID, r.ForwardID[:])
	body, err := c.do(ctx, env, r.Body, nil)
	if none, ok := errors.AsType[*noController](err); ok {
		return nil, errcode.New(errcode.RequestTimedOut, "%v", none)
	}
	if err != nil {
		return nil, errcode.New(errcode.RequestTimedOut, "cannot forward the request to the active controller: %v", err)
	}
	result := body.(*kmsg.EnvelopeResponse)
	switch code := errcode.Code(result.ErrorCode); code {
	case errcode.None:
	case errcode.UnsupportedVersion:
		return nil, errcode.New(errcode.UnsupportedVersion, "the active controller does not support version %d of %s", r.Version, r.API.Name)
	default:
		return nil, errcode.New(errcode.UnknownServerError, "the active controller rejected the forwarded %s request: %v", r.API.Name, code.Err())
	}
	resp := r.Response()
	if _, err := protocol.ReadResponse(result.ResponseData, resp); err != nil {
		return nil, errcode.New(errcode.UnknownServerError, "invalid response to the forwarded %s request: %v", r.API.Name, err)
	}
	return resp, nil
}
