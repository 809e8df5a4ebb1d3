package quorum

import (
	"context"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/listener"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
	"kvorum/quorum/controller"
	"kvorum/quorum/core"
)

// origin identifies the sender of a request: a direct connection, or a client whose request was forwarded in an Envelope.
type origin struct {
	principal protocol.Principal
	client    netip.Addr
	listener  string
	conn      listener.ConnID // 0 for a forwarded request
	software  string          // the client library; empty for a forwarded request
	forwarded bool
	forwarder netip.Addr     // the broker that sent the Envelope
	denied    *errcode.Error // see core.Request.Denied
}

// caller converts an origin to the Caller that decisions receive.
func (c *Controller) caller(from origin) controller.Caller {
	caller := controller.Caller{
		Principal: from.principal.String(), Host: kafka.HostText(from.client), Allowed: c.allowed(from), Forwarded: from.forwarded, Software: from.software,
		// Unauthenticated clients may not send delegation token requests. For a forwarded request, the broker has already checked how its client
		// authenticated (ControllerApis.allowTokenRequests).
		MayUseTokens: (from.forwarded || from.principal != protocol.Anonymous) && !from.principal.TokenAuthenticated,
	}
	if from.forwarded {
		caller.Forwarder = kafka.HostText(from.forwarder)
	}
	return caller
}

// OwnHandler handles one of the requests in Config.Own. The caller has already been authorized according to the API table.
type OwnHandler func(context.Context, controller.Caller, *protocol.Request) kmsg.Response

// Handlers returns the handlers for all APIs that a controller serves (ControllerApis).
func (c *Controller) Handlers() *protocol.Handlers[listener.Handler] {
	h := protocol.NewHandlers[listener.Handler](protocol.Controller)
	for key := range core.APIs() {
		h.Bind(protocol.Key(key), c.serve(c.handleRequest))
	}
	for _, key := range directAPIs {
		h.Bind(protocol.Key(key.Int16()), c.serve(c.handleRequest))
	}
	for _, key := range c.ownKeys() {
		h.Bind(key, c.serve(c.handleRequest))
	}
	h.Bind(protocol.Key(kmsg.Envelope.Int16()), c.serve(func(ctx context.Context, from origin, r *protocol.Request) kmsg.Response {
		return c.envelope(ctx, from, h, r.Body.(*kmsg.EnvelopeRequest))
	}))
	return h
}

// ownKeys returns the APIs served in addition to Apache Kafka's APIs and the APIs that the core decides.
func (c *Controller) ownKeys() []protocol.Key {
	return append(slices.Collect(maps.Keys(c.cfg.Own)), protocol.KeyReadMetadataLog, protocol.KeyReportFaults, protocol.KeyDescribeBalancer,
		protocol.KeyDescribeGuardrails)
}

// directAPIs are the APIs that are served without a controller decision.
var directAPIs = []kmsg.Key{
	kmsg.Fetch, kmsg.FetchSnapshot, kmsg.DescribeQuorum, kmsg.DescribeCluster, kmsg.DescribeConfigs,
	kmsg.AddRaftVoter, kmsg.RemoveRaftVoter, kmsg.UpdateRaftVoter,
}

// serve returns a listener handler that authorizes the request according to the API table and then handles it.
func (c *Controller) serve(respond func(context.Context, origin, *protocol.Request) kmsg.Response) listener.Handler {
	return func(ctx context.Context, r *listener.Request) (listener.Response, error) {
		from := origin{principal: r.Principal, client: r.Client.Addr(), listener: r.Listener, conn: r.Conn}
		from.software, _ = r.Software()
		if err := c.authorize(ctx, from, r.API); err != nil {
			return listener.Reply(protocol.Failure(r.Request, err)), nil
		}
		start := time.Now()
		response := respond(ctx, from, r.Request)
		if r.Key == protocol.Key(kmsg.Fetch) {
			r.Parked(time.Since(start)) // nearly all of the time was spent waiting for records
		}
		if t, ok := response.(kmsg.ThrottleResponse); ok { // for a forwarded request, the broker throttles the client
			ms, _ := t.Throttle()
			r.Throttle(time.Duration(ms) * time.Millisecond)
		}
		return listener.Reply(response), nil
	}
}

// handleRequest handles an authorized request.
func (c *Controller) handleRequest(ctx context.Context, from origin, r *protocol.Request) kmsg.Response {
	if own, ok := c.cfg.Own[r.Key]; ok {
		return own(ctx, c.caller(from), r)
	}
	if r.Key == protocol.KeyDescribeGuardrails {
		return c.describeGuardrails(ctx, from, r)
	}
	if r.Key == protocol.KeyReadMetadataLog {
		return c.readMetadataLog(ctx, r)
	}
	if r.Key == protocol.KeyConfirmMetadata {
		return c.confirmMetadata(ctx, from, r)
	}
	if r.Key == protocol.KeyDescribeBalancer {
		return c.describeBalancer(r)
	}
	switch req := r.Body.(type) {
	case *kmsg.FetchRequest:
		return c.guardLease(ctx, req, c.fetch(ctx, from.listener, req).(*kmsg.FetchResponse))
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
			c.watched.Store(from.conn, struct{}{}) // must happen before the loop sees the connection
		}
	}
	if n := resourcesIn(r); n > maxResources {
		return protocol.Failure(r, errcode.New(errcode.PolicyViolation, "The request lists %d resources, but the limit is %d. Split it.", n, maxResources))
	}
	response := c.submit(ctx, from, r, timeoutOf(r.Body))
	if described, ok := response.(*kmsg.DescribeQuorumResponse); ok {
		core.ToWallClock(described, c.wallAheadMs(time.Now()))
		served := c.ownKeys()
		for key := range core.APIs() {
			served = append(served, protocol.Key(key))
		}
		protocol.ListOwnRequests(&r.Body.(*kmsg.DescribeQuorumRequest).UnknownTags, &described.UnknownTags, slices.Values(served))
	}
	return response
}

// maxResources limits the time for which a client without ACLs can occupy the loop. It is ten times the number of records that a request can write.
const maxResources = 100_000

// resourcesIn returns the number of resources that the loop would authorize individually.
func resourcesIn(r *protocol.Request) (n int) {
	if r.API.Rule(protocol.Controller).Reason == "" {
		return 0
	}
	for _, field := range reflect.ValueOf(r.Body).Elem().Fields() {
		if field.Kind() == reflect.Slice && field.Type().Elem().Kind() != reflect.Uint8 {
			n += field.Len()
		}
	}
	return n
}

// timeoutOf returns the client's timeout for a request, or 0 if the request has none.
func timeoutOf(req kmsg.Request) time.Duration {
	if r, ok := req.(kmsg.TimeoutRequest); ok {
		return time.Duration(r.Timeout()) * time.Millisecond
	}
	return 0
}

// envelope handles a request that a broker forwards for a client. The broker has not authorized the request, so the controller authorizes the client
// (KIP-590).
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
	return protocol.SealEnvelope(inner.Request, c.handleForwarded(ctx, client, inner.Request))
}

// handleForwarded authorizes, handles and audits a request that a broker forwards for a client.
func (c *Controller) handleForwarded(ctx context.Context, client origin, r *protocol.Request) (resp kmsg.Response) {
	switch err := c.authorize(ctx, client, r.API); {
	case err == nil:
		resp = c.handleRequest(ctx, client, r)
	case r.ForwardID != protocol.ForwardID{} && core.Decides(int16(r.Key)):
		client.denied = err
		resp = c.submit(ctx, client, r, timeoutOf(r.Body))
	default:
		resp = protocol.Failure(r, err)
	}
	c.cfg.Audit.Record(listener.Requester{Principal: client.principal, Client: client.client, Listener: client.listener,
		Forwarder: client.forwarder}, r, resp)
	return resp
}

// maxLocalEnvelope is the size of the largest request that a broker sends in an Envelope to the active controller in its own process. Both share one
// memory budget, so the Envelope of a large request could wait for the memory that the request itself holds.
const maxLocalEnvelope = 8 << 10

// skipsEnvelope reports whether Forwarded handles a request.
func (c *Controller) skipsEnvelope(r *protocol.Request) bool {
	if core.Decides(int16(r.Key)) {
		return true
	}
	served := slices.Contains(directAPIs, kmsg.Key(r.Key)) || slices.Contains(c.ownKeys(), r.Key)
	return served && len(r.Body.AppendTo(nil)) > maxLocalEnvelope
}

// Forwarded handles a request from a client of the broker in the same process, as if it had arrived in an Envelope from the address at. It returns
// nil, without side effects, if this controller cannot handle the request.
func (c *Controller) Forwarded(ctx context.Context, user protocol.Principal, from, at netip.Addr, r *protocol.Request) kmsg.Response {
	if !c.State().Active || !c.skipsEnvelope(r) {
		return nil
	}
	client := origin{principal: user, client: from, listener: c.cfg.Core.Endpoints[0].Name, forwarded: true, forwarder: at}
	resp := c.handleForwarded(ctx, client, r)
	if protocol.HasNotController(resp) {
		return nil
	}
	return resp
}
