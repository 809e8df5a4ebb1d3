package listener

import (
	"context"
	"encoding/binary"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/clock"
	"kvorum/listener/quota"
	"kvorum/protocol"
)

// This file enforces client quotas like KafkaApis and RequestHandlerHelper. The listener records the bytes of Produce requests and the processing
// time of all requests. The Fetch handler records the bytes of its response (MaxFetchBytes, ThrottleFetch). The longest throttle time is reported in the
// response, and the connection is muted for that time, so none of its requests are handled.
//
// The processing time is the time in the handler minus the time spent waiting (Request.Waited, Request.Parked). Apache Kafka also adds network thread
// time. kvorum does not, because it cannot separate writing a response from waiting for the client to read it.

// keyFetch and keyShareFetch are the APIs whose pre-encoded response is known to start with the throttle time.
const (
	keyFetch      protocol.Key = 1
	keyShareFetch protocol.Key = 78
)

// MaxFetchBytes returns the maximum record bytes that the consumer's quota allows in one response, or math.MaxInt32 if it has no quota.
func (r *Request) MaxFetchBytes() int {
	limit, ok := r.quotas.maxPerWindow(quota.Fetch, r.Principal.Name, r.clientID())
	if !ok || limit > math.MaxInt32 {
		return math.MaxInt32
	}
	return int(limit)
}

// ThrottleFetch records the bytes that a consumer is about to receive and the time it took to find them. If it returns a positive duration, the
// consumer has exceeded one of the two quotas. The bytes are then not counted, and the handler must respond without records, as if none were
// available yet.
func (r *Request) ThrottleFetch(bytes int) time.Duration {
	now := time.Now()
	wait := max(r.quotas.record(quota.Fetch, r.Principal.Name, r.clientID(), float64(bytes), now), r.chargeTime(now))
	if wait > 0 {
		r.quotas.undo(quota.Fetch, r.Principal.Name, r.clientID(), float64(bytes), now)
	}
	r.Throttle(wait)
	return wait
}

// ChargeFetch records the bytes that a consumer receives and throttles it if they exceed its quota. It is for records that the consumer has already
// acquired, which cannot be withheld until a later fetch.
func (r *Request) ChargeFetch(bytes int) {
	r.Throttle(r.quotas.record(quota.Fetch, r.Principal.Name, r.clientID(), float64(bytes), time.Now()))
}

// Throttle mutes the connection for at least wait after the response, and reports that time to the client.
func (r *Request) Throttle(wait time.Duration) { r.throttle = max(r.throttle, wait) }

// Exempt exempts the request from the request quota. It is for inter-node requests, which must not be throttled (sendResponseExemptThrottle).
func (r *Request) Exempt() { r.exempt = true }

func (r *Request) clientID() string {
	if r.ClientID == nil {
		return ""
	}
	return *r.ClientID
}

// Delay delays the response to a failed authentication by d. It first releases the request's budget, so the caller must not read the request's byte
// slices afterwards.
func (r *Request) Delay(ctx context.Context, d time.Duration) {
	r.ReleaseFrame()
	if r.frame != nil {
		r.frame.decoded.release()
	}
	clock.Sleep(ctx, d)
}

// charge records the quota usage of a request after its handler has returned.
func (r *Request) charge(frameBytes int, now time.Time) {
	if r.quotas == nil {
		return
	}
	if r.Key == protocol.KeyProduce {
		r.Throttle(r.quotas.record(quota.Produce, r.Principal.Name, r.clientID(), float64(frameBytes), now))
		if produce, ok := r.Body.(*kmsg.ProduceRequest); ok && produce.Acks == 0 {
			return // there is no response to carry the throttle time
		}
	}
	r.Throttle(r.chargeTime(now))
}

// chargeTime records the handler's processing time up to now, at most once per request, and returns the resulting throttle time.
func (r *Request) chargeTime(now time.Time) time.Duration {
	if r.exempt || r.timed {
		return 0
	}
	r.timed = true
	busy := max(0, now.Sub(r.began)-r.remote)
	return r.quotas.record(quota.RequestTime, r.Principal.Name, r.clientID(), 100*busy.Seconds(), now)
}

// setThrottleTime stores the throttle time in the response if it has a field for it.
func (r *Request) setThrottleTime(resp *Response) {
	ms := int32(min(r.throttle.Milliseconds(), math.MaxInt32))
	if ms == 0 {
		return
	}
	switch body := resp.body.(type) {
	case nil:
		if resp.raw != nil && (r.Key == keyFetch || r.Key == keyShareFetch) && len(resp.raw.Bytes) >= 4 {
			binary.BigEndian.PutUint32(resp.raw.Bytes, uint32(ms))
		}
	case kmsg.SetThrottleResponse:
		body.SetThrottle(ms)
	}
}

// mute blocks request handling on the connection for the throttle time, but no longer than the idle timeout. It returns early if the connection
// closes, the client disconnects or the listener drains.
func (c *conn) mute(ctx context.Context, wait time.Duration) {
	if wait = min(wait, c.l.cfg.IdleTimeout); wait <= 0 {
		return
	}
	timer := time.NewTimer(wait)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	case <-c.dispatcher.peerClosed:
	case <-c.l.draining:
	}
}
