package kvorumtest

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/listener"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

// Fault describes which client requests fail and how. Pass it to Cluster.Inject. Requests between the nodes of the cluster are never affected.
//
// If a request matches several faults, only the one that you injected first applies. The request first waits for Delay. Then DropRequest closes its
// connection, or Error is returned as the response, or the broker handles the request normally. DropAnswer closes the connection instead of sending
// the response. If you set none of these fields, the fault only counts matching requests.
type Fault struct {
	// Requests lists the APIs that the fault applies to. Leave it nil to match all APIs except GetTelemetrySubscriptions and
	// PushTelemetry, which clients send in the background at unpredictable times.
	Requests []kmsg.Key
	// Broker is the ID of the broker that the fault applies to. Leave it 0 to match all brokers.
	Broker int
	// Match further filters the requests. Leave it nil to match all of them. It is called for one request at a time. Your function must not retain or
	// modify the request, and must not use the Cluster. An incremental Fetch contains only the partitions that changed since the previous Fetch.
	Match func(kmsg.Request) bool
	// Times is the number of requests that the fault applies to. Leave it 0 to keep the fault active until you call Remove.
	Times int

	// Delay is how long the request waits before it is processed or failed. Later requests on the same connection are delayed as well.
	Delay time.Duration
	// DropRequest closes the connection before the broker handles the request.
	DropRequest bool
	// Error is returned to the client as the response. The broker does not handle the request.
	Error *kerr.Error
	// DropAnswer closes the connection after the broker has handled the request, so the client cannot tell whether the request succeeded.
	DropAnswer bool
}

// Injected is a handle to a Fault that you have injected. Use it to count the affected requests and to remove the fault.
type Injected struct {
	fault   Fault
	faults  *faults
	count   int           // guarded by faults.mu
	removed chan struct{} // closed by Remove
}

// Inject applies f to matching requests from now on, until f.Times requests have matched or you call Remove on the result.
func (c *Cluster) Inject(f Fault) *Injected {
	i := &Injected{fault: f, faults: &c.faults, removed: make(chan struct{})}
	c.faults.mu.Lock()
	defer c.faults.mu.Unlock()
	c.faults.all = append(c.faults.all, i)
	return i
}

// Remove deactivates the fault and releases the requests that it is currently delaying. You can call it more than once.
func (i *Injected) Remove() {
	i.faults.mu.Lock()
	defer i.faults.mu.Unlock()
	i.faults.forget(i)
	select {
	case <-i.removed:
	default:
		close(i.removed)
	}
}

// Count returns the number of requests that the fault has applied to so far.
func (i *Injected) Count() int {
	i.faults.mu.Lock()
	defer i.faults.mu.Unlock()
	return i.count
}

// faults holds the active faults of a cluster, oldest first.
type faults struct {
	mu  sync.Mutex
	all []*Injected
}

func (f *faults) forget(i *Injected) {
	f.all = slices.DeleteFunc(f.all, func(other *Injected) bool { return other == i })
}

// nodeClientID matches the client IDs that brokers and controllers use in requests to a broker.
var nodeClientID = regexp.MustCompile(`^(broker-\d+-|kvorum-controller$)`)

// errDropped makes the listener close the connection.
var errDropped = errors.New("kvorumtest: connection closed by an injected fault")

// interceptor returns the interceptor that applies faults to a broker's requests. Delays end when ctx is canceled, so that the broker can stop.
func (f *faults) interceptor(ctx context.Context, broker int) listener.Interceptor {
	return func(reqCtx context.Context, r *listener.Request, next listener.Handler) (listener.Response, error) {
		if r.ClientID != nil && nodeClientID.MatchString(*r.ClientID) {
			return next(reqCtx, r)
		}
		i := f.match(broker, r.Body)
		if i == nil {
			return next(reqCtx, r)
		}
		i.delay(ctx, reqCtx, r)
		return i.fault.apply(reqCtx, r, next)
	}
}

// match returns the fault that applies to a request, or nil if none does.
func (f *faults) match(broker int, r kmsg.Request) *Injected {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, i := range f.all {
		if !i.fault.matches(broker, r) {
			continue
		}
		if i.fault.Error != nil && !sessionErrors[i.fault.Error.Code] && continuesSession(r) {
			return &Injected{fault: Fault{Error: kerr.FetchSessionIDNotFound}}
		}
		if i.count++; i.count == i.fault.Times {
			f.forget(i)
		}
		return i
	}
	return nil
}

func (f *Fault) matches(broker int, r kmsg.Request) bool {
	key := kmsg.Key(r.Key())
	telemetry := key == kmsg.GetTelemetrySubscriptions || key == kmsg.PushTelemetry
	return (f.Broker == 0 || f.Broker == broker) &&
		(f.Requests == nil && !telemetry || slices.Contains(f.Requests, key)) &&
		(f.Match == nil || f.Match(r))
}

func (i *Injected) delay(broker, reqCtx context.Context, r *listener.Request) {
	if i.fault.Delay <= 0 {
		return
	}
	r.Parked(i.fault.Delay) // do not count the delay as broker processing time
	timer := time.NewTimer(i.fault.Delay)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-i.removed:
	case <-broker.Done():
	case <-reqCtx.Done():
	}
}

func (f *Fault) apply(ctx context.Context, r *listener.Request, next listener.Handler) (resp listener.Response, err error) {
	switch {
	case f.DropRequest:
		return listener.Response{}, errDropped
	case f.Error != nil:
		resp, err = reject(r, f.Error)
	default:
		resp, err = next(ctx, r)
	}
	if err == nil && f.DropAnswer {
		resp.Release()
		return listener.Response{}, errDropped
	}
	return resp, err
}

// reject responds with an error, in the place where a broker would put it for this request type.
func reject(r *listener.Request, with *kerr.Error) (listener.Response, error) {
	switch req := r.Body.(type) {
	case *kmsg.ProduceRequest:
		if req.Acks == 0 {
			return listener.Response{}, errDropped // acks=0 has no response, so a broker also closes the connection
		}
	case *kmsg.FetchRequest:
		if !sessionErrors[with.Code] {
			return listener.Reply(rejectFetch(req, with.Code)), nil
		}
	}
	return listener.Reply(protocol.Failure(r.Request, errcode.Code(with.Code).Err())), nil
}

// sessionErrors holds the errors that a Fetch response carries at the top level. Clients read the partitions only if there is no top-level error.
var sessionErrors = map[int16]bool{
	kerr.FetchSessionIDNotFound.Code: true, kerr.InvalidFetchSessionEpoch.Code: true, kerr.FetchSessionTopicIDError.Code: true,
}

// continuesSession reports whether a request is an incremental Fetch, which lists only the changed partitions. An error cannot be set on the unlisted
// partitions, so the caller invalidates the session, and the client then lists all partitions.
func continuesSession(r kmsg.Request) bool {
	fetch, ok := r.(*kmsg.FetchRequest)
	return ok && fetch.SessionEpoch > 0
}

// rejectFetch returns a response with the error on every partition.
func rejectFetch(req *kmsg.FetchRequest, code int16) *kmsg.FetchResponse {
	resp := req.ResponseKind().(*kmsg.FetchResponse)
	for _, reqTopic := range req.Topics {
		topic := kmsg.NewFetchResponseTopic()
		topic.Topic, topic.TopicID = reqTopic.Topic, reqTopic.TopicID
		for _, partition := range reqTopic.Partitions {
			p := kmsg.NewFetchResponseTopicPartition()
			p.Partition, p.ErrorCode, p.HighWatermark = partition.Partition, code, -1
			p.RecordBatches = []byte{} // brokers never send null here
			topic.Partitions = append(topic.Partitions, p)
		}
		resp.Topics = append(resp.Topics, topic)
	}
	return resp
}
