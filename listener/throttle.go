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

// Client quotas, as KafkaApis and RequestHandlerHelper enforce them: the bytes of
// a Produce request and the time that any request took are recorded here, those
// of a Fetch response by its handler (FetchMost, ThrottleFetch). The longest time
// of silence goes into the response and the connection is muted for it: nothing
// more of it is handled.
//
// The time of a request is that of its handler without what it waited for others
// (Request.Waited, Request.Parked). Apache adds that of its network threads; here
// nobody can tell the writing of a response from the wait for its reader.

// keyFetch and keyShareFetch are the requests whose encoded body is known to begin with
// the throttle time.
const (
	keyFetch      protocol.Key = 1
	keyShareFetch protocol.Key = 78
)

// FetchMost is the most bytes of records that a response to a consumer may have
// by its quota, math.MaxInt32 where it has none.
func (r *Request) FetchMost() int {
	most, ok := r.quotas.most(quota.Fetch, r.Principal.Name, r.clientID())
	if !ok || most > math.MaxInt32 {
		return math.MaxInt32
	}
	return int(most)
}

// ThrottleFetch records that a consumer is about to get so many bytes, and the time
// that it took to find them. If it returns a time, the consumer has had too much of
// either: the handler must answer without records, as if there were none yet, and the
// bytes do not count.
func (r *Request) ThrottleFetch(bytes int) time.Duration {
	now := time.Now()
	wait := max(r.quotas.record(quota.Fetch, r.Principal.Name, r.clientID(), float64(bytes), now), r.chargeTime(now))
	if wait > 0 {
		r.quotas.undo(quota.Fetch, r.Principal.Name, r.clientID(), float64(bytes), now)
	}
	r.Throttle(wait)
	return wait
}

// ChargeFetch records that a consumer gets so many bytes, and mutes it for as long as that was
// too much. It is for records that are its own already, so that it cannot be told to come again.
func (r *Request) ChargeFetch(bytes int) {
	r.Throttle(r.quotas.record(quota.Fetch, r.Principal.Name, r.clientID(), float64(bytes), time.Now()))
}

// Throttle mutes the connection for at least so long once the request is
// answered, and tells the client so.
func (r *Request) Throttle(wait time.Duration) { r.throttle = max(r.throttle, wait) }

// Exempt frees a request from the request quota: those of other nodes, which
// must not be slowed (sendResponseExemptThrottle).
func (r *Request) Exempt() { r.exempt = true }

func (r *Request) clientID() string {
	if r.ClientID == nil {
		return ""
	}
	return *r.ClientID
}

// Delay has a client wait for its answer that could not log in. The request holds no budget
// meanwhile, and its byte strings are not to be read any more.
func (r *Request) Delay(ctx context.Context, d time.Duration) {
	r.ReleaseFrame()
	if r.frame != nil {
		r.frame.decoded.release()
	}
	clock.Rest(ctx, d)
}

// charge records what a request has used whose handler has returned.
func (r *Request) charge(frameBytes int, now time.Time) {
	if r.quotas == nil {
		return
	}
	if r.Key == protocol.KeyProduce {
		r.Throttle(r.quotas.record(quota.Produce, r.Principal.Name, r.clientID(), float64(frameBytes), now))
		if produce, ok := r.Body.(*kmsg.ProduceRequest); ok && produce.Acks == 0 {
			return // there is no response to say it in
		}
	}
	r.Throttle(r.chargeTime(now))
}

// chargeTime records the time that the handler was at work until now, once, and
// returns how long the client must be silent for it.
func (r *Request) chargeTime(now time.Time) time.Duration {
	if r.exempt || r.timed {
		return 0
	}
	r.timed = true
	busy := max(0, now.Sub(r.began)-r.remote)
	return r.quotas.record(quota.RequestTime, r.Principal.Name, r.clientID(), 100*busy.Seconds(), now)
}

// announce puts the throttle time into a response that has a place for it.
func (r *Request) announce(resp *Response) {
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

// mute lets nothing more of the connection be handled for the time that its
// client must be silent, at most for as long as a connection may be idle. It ends
// with the connection, when the client has left, and when the listener drains.
func (c *conn) mute(ctx context.Context, wait time.Duration) {
	if wait = min(wait, c.l.cfg.IdleTimeout); wait <= 0 {
		return
	}
	timer := time.NewTimer(wait)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	case <-c.turns.left:
	case <-c.l.draining:
	}
}
