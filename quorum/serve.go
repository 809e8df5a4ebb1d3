package quorum

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/listener"
	"kvorum/protocol"
	"kvorum/quorum/controller"
	"kvorum/quorum/core"
)

// origin is who sent a request: a connection, or a client behind an Envelope.
type origin struct {
	principal protocol.Principal
	client    netip.Addr
	listener  string
	conn      listener.ConnID // 0 for a client behind an Envelope
	forwarded bool
	forwarder netip.Addr // the broker of that Envelope
}

// caller is who asks, as decisions see it.
func (c *Controller) caller(from origin) controller.Caller {
	caller := controller.Caller{
		Principal: from.principal.String(), Host: kafka.HostText(from.client), Allowed: c.allowed(from), Forwarded: from.forwarded,
		// Who has not said who he is may not ask for tokens; a broker has checked how its
		// client logged in (ControllerApis.allowTokenRequests).
		MayUseTokens: (from.forwarded || from.principal != protocol.Anonymous) && !from.principal.TokenAuthenticated,
	}
	if from.forwarded {
		caller.Forwarder = kafka.HostText(from.forwarder)
	}
	return caller
}

// OwnAnswer answers one of the requests in Config.Own. Who asks has been authorized by the
// table's rule.
type OwnAnswer func(context.Context, *protocol.Request) kmsg.Response

// Handlers binds everything that a controller serves (ControllerApis).
func (c *Controller) Handlers() *protocol.Handlers[listener.Handler] {
	h := protocol.NewHandlers[listener.Handler](protocol.Controller)
	for key := range core.APIs() {
		h.Bind(protocol.Key(key), c.serve(c.answer))
	}
	for _, key := range directAPIs {
		h.Bind(protocol.Key(key.Int16()), c.serve(c.answer))
	}
	for _, key := range c.ownKeys() {
		h.Bind(key, c.serve(c.answer))
	}
	h.Bind(protocol.Key(kmsg.Envelope.Int16()), c.serve(func(ctx context.Context, from origin, r *protocol.Request) kmsg.Response {
		return c.envelope(ctx, from, h, r.Body.(*kmsg.EnvelopeRequest))
	}))
	return h
}

// ownKeys are the requests that are served in addition to Kafka's and to the ones that the core decides.
func (c *Controller) ownKeys() []protocol.Key {
	return append(slices.Collect(maps.Keys(c.cfg.Own)), protocol.KeyReadMetadataLog)
}

// directAPIs are answered without a decision.
var directAPIs = []kmsg.Key{
	kmsg.Fetch, kmsg.FetchSnapshot, kmsg.DescribeQuorum, kmsg.DescribeCluster, kmsg.DescribeConfigs,
	kmsg.AddRaftVoter, kmsg.RemoveRaftVoter, kmsg.UpdateRaftVoter,
}

// serve makes a listener's handler: it checks the table's authorization and
// answers.
func (c *Controller) serve(answer func(context.Context, origin, *protocol.Request) kmsg.Response) listener.Handler {
	return func(ctx context.Context, r *listener.Request) (listener.Response, error) {
		from := origin{principal: r.Principal, client: r.Client.Addr(), listener: r.Listener, conn: r.Conn}
		if err := c.authorize(ctx, from, r.API); err != nil {
			return listener.Reply(protocol.Failure(r.Request, err)), nil
		}
		began := time.Now()
		response := answer(ctx, from, r.Request)
		if r.Key == protocol.Key(kmsg.Fetch) {
			r.Parked(time.Since(began)) // until there are records: the rest is quick
		}
		if t, ok := response.(kmsg.ThrottleResponse); ok { // who is behind an Envelope is silenced by its broker
			ms, _ := t.Throttle()
			r.Throttle(time.Duration(ms) * time.Millisecond)
		}
		return listener.Reply(response), nil
	}
}

// answer answers a request that may be answered.
func (c *Controller) answer(ctx context.Context, from origin, r *protocol.Request) kmsg.Response {
	if own, ok := c.cfg.Own[r.Key]; ok {
		return own(ctx, r)
	}
	if r.Key == protocol.KeyReadMetadataLog {
		return c.readMetadataLog(ctx, r)
	}
	switch req := r.Body.(type) {
	case *kmsg.FetchRequest:
		return c.fetch(ctx, from.listener, req)
	case *kmsg.FetchSnapshotRequest:
		return c.fetchSnapshot(from.listener, req)
	case *kmsg.DescribeClusterRequest:
		return c.describeCluster(from, req)
	case *kmsg.DescribeConfigsRequest:
		return c.describeConfigs(from, req)
	}
	switch r.Body.(type) {
	case *kmsg.BrokerRegistrationRequest, *kmsg.BrokerHeartbeatRequest:
		if from.conn != 0 {
			c.watched.Store(from.conn, struct{}{}) // before the loop can know it
		}
	}
	response := c.submit(ctx, from, r, timeoutOf(r.Body))
	if told, ok := response.(*kmsg.DescribeQuorumResponse); ok {
		now := time.Now()
		core.ByWallClock(told, now.UnixMilli()-c.steady.Ms(now))
		protocol.ListOwnRequests(&r.Body.(*kmsg.DescribeQuorumRequest).UnknownTags, &told.UnknownTags, slices.Values(c.ownKeys()))
	}
	return response
}

// timeoutOf is how long the client of a request waits for its answer.
func timeoutOf(req kmsg.Request) time.Duration {
	if r, ok := req.(kmsg.TimeoutRequest); ok {
		return time.Duration(r.Timeout()) * time.Millisecond
	}
	return 0
}

// envelope answers a request that a broker forwards for its client. The broker
// has not authorised it: that is done here, for the client (KIP-590).
func (c *Controller) envelope(ctx context.Context, from origin, h *protocol.Handlers[listener.Handler],
	env *kmsg.EnvelopeRequest) kmsg.Response {
	inner, err := protocol.OpenEnvelope(env, func(k protocol.Key, version int16) error {
		_, err := h.Lookup(k, version)
		return err
	})
	if err != nil {
		return protocol.FailEnvelope(err)
	}
	client := origin{principal: inner.Principal, client: inner.Client, listener: from.listener, forwarded: true, forwarder: from.client}
	return protocol.SealEnvelope(inner.Request, c.answerForwarded(ctx, client, inner.Request))
}

// answerForwarded answers a request that a broker forwards for its client.
func (c *Controller) answerForwarded(ctx context.Context, client origin, r *protocol.Request) (answer kmsg.Response) {
	if err := c.authorize(ctx, client, r.API); err != nil {
		answer = protocol.Failure(r, err)
	} else {
		answer = c.answer(ctx, client, r)
	}
	c.cfg.Audit.Answered(listener.Asker{Principal: client.principal, Client: client.client, Listener: client.listener,
		Forwarder: client.forwarder}, r, answer)
	return answer
}

// Forwarded answers a request of a client of the broker in the same process, as if it had come
// in an Envelope from the address at. It returns nil if this controller is not the one to ask:
// then nothing was done.
func (c *Controller) Forwarded(ctx context.Context, who protocol.Principal, from, at netip.Addr, r *protocol.Request) kmsg.Response {
	if !core.Decides(int16(r.Key)) || !c.State().Active {
		return nil
	}
	client := origin{principal: who, client: from, listener: c.cfg.Core.Endpoints[0].Name, forwarded: true, forwarder: at}
	answer := c.answerForwarded(ctx, client, r)
	if protocol.SaysNotController(answer) {
		return nil
	}
	return answer
}
