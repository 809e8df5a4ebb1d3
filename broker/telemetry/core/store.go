// Package core decides how a broker responds to GetTelemetrySubscriptions and PushTelemetry requests (KIP-714), following Apache Kafka's
// ClientMetricsManager. It retains the latest push of each client instance and aggregates the pushes for Prometheus. Package telemetry is its shell.
package core

import (
	"net/netip"
	"time"

	"kvorum/broker/telemetry/payload"
	"kvorum/config"
	"kvorum/internal/bounded/fair"
	"kvorum/internal/kafka"
	"kvorum/protocol/clients"
	"kvorum/protocol/errcode"
)

// Key identifies a client instance. A client can send any instance ID, so each principal has its own ID space. A principal therefore cannot
// overwrite, terminate or throttle the instance of another principal.
type Key struct {
	Principal string
	ID        kafka.UUID
}

// Client describes the sender of a request. The client chooses its ID and software, so they can contain any bytes.
type Client struct {
	ClientID, SoftwareName, SoftwareVersion string
	Address                                 netip.AddrPort
}

// Instance describes a client instance that has sent a telemetry request to this broker.
type Instance struct {
	Key Key
	// Client describes the latest request, with texts in the form of clients.Text.
	Client   Client
	Interval time.Duration
	// Subscribed reports whether a subscription requests metrics from the instance. Terminated reports whether the instance has sent its final push.
	Subscribed, Terminated bool
	// LastPush is the time of the retained push, or zero if there is none.
	LastRequest, LastPush time.Time
	// LastError is the result of the latest request.
	LastError errcode.Code
	Summary   payload.Summary
}

// instance is the state of one client instance.
type instance struct {
	Instance
	subscriptionID int32
	version        uint64 // the version of the subscriptions from which the assignment was computed
	// admittedAt is the time of the last request that was not throttled, or zero if the next request may arrive at any time.
	admittedAt time.Time
	// firstPush is true between a subscription response and the next push. Clients add jitter to that push, so it may arrive early.
	firstPush bool

	push          payload.Encoded
	contributions []contribution
	// gaugesUntil is when the gauges of the retained push no longer count toward the aggregates.
	gaugesUntil time.Time
}

// Limits bounds the memory of a Store.
type Limits struct {
	// PushBytes is the maximum size of a push (telemetry.max.bytes).
	PushBytes int
	// Instances and Bytes limit the retained instances and their total size.
	Instances, Bytes int
	// Series limits the aggregates that are labeled with a principal and a client ID. OverflowSeries limits the aggregates without those labels.
	Series, OverflowSeries int
}

// DefaultLimits returns the limits of a broker. The instance limit is the same as in Apache Kafka. The byte limit allows 13 KiB for each of 10,000
// clients, and a Java consumer of 30 partitions needs 9 KiB.
func DefaultLimits(pushBytes int) Limits {
	return Limits{PushBytes: pushBytes, Instances: 16_384, Bytes: 128 << 20, Series: 5_000, OverflowSeries: 1_000}
}

// Store holds the client instances of one broker. It is not safe for concurrent use, and the times passed to it must not decrease.
type Store struct {
	limits        Limits
	subscriptions []config.ClientSubscription
	version       uint64 // incremented when the subscriptions change
	instances     map[Key]*instance
	memory        fair.Ledger[*instance]
	aggregates    aggregates
	sweptAt       time.Time
	evictions     int64
}

// NewStore returns an empty store without subscriptions.
func NewStore(limits Limits) *Store {
	return &Store{limits: limits, version: 1, instances: map[Key]*instance{}, aggregates: newAggregates(limits)}
}

// SetSubscriptions replaces the subscriptions. Each instance is matched against them on its next request.
func (s *Store) SetSubscriptions(subscriptions []config.ClientSubscription) {
	s.subscriptions = subscriptions
	s.version++
}

// Get handles a GetTelemetrySubscriptions request. The caller must replace a zero instance ID with a random one.
func (s *Store) Get(now time.Time, key Key, c Client) (Assignment, errcode.Code) {
	in := s.touch(now, key, c)
	defer s.account(in)
	// After these two errors, clients request their subscription again immediately.
	if in.early(now) && in.LastError != errcode.UnknownSubscriptionID && in.LastError != errcode.UnsupportedCompressionType {
		in.LastError = errcode.ThrottlingQuotaExceeded
		return Assignment{}, in.LastError
	}
	in.admittedAt, in.firstPush, in.LastError = now, true, errcode.None
	return s.reassign(in, &c), errcode.None
}

// Push is a PushTelemetry request.
type Push struct {
	Key            Key
	Client         Client
	SubscriptionID int32
	Terminating    bool
	Payload        payload.Encoded
}

// Admit checks a push before it is decoded (ClientMetricsManager.validatePushRequest). If it returns no error, the caller decodes the payload and
// then calls Record or Reject.
func (s *Store) Admit(now time.Time, p *Push) errcode.Code {
	if p.Key.ID.IsZero() || p.Key.ID == (kafka.UUID{15: 1}) { // Uuid.RESERVED
		return errcode.InvalidRequest
	}
	in := s.touch(now, p.Key, p.Client)
	in.LastError = s.validate(now, in, p)
	in.Terminated = in.Terminated || p.Terminating
	s.account(in)
	return in.LastError
}

func (s *Store) validate(now time.Time, in *instance, p *Push) errcode.Code {
	if in.Terminated {
		return errcode.InvalidRequest
	}
	if in.early(now) && !in.firstPush && !p.Terminating {
		return errcode.ThrottlingQuotaExceeded
	}
	in.admittedAt, in.firstPush = now, false
	switch {
	case p.SubscriptionID != in.subscriptionID:
		return errcode.UnknownSubscriptionID
	case !p.Payload.Codec.Valid():
		return errcode.UnsupportedCompressionType
	case len(p.Payload.Data) > s.limits.PushBytes:
		return errcode.TelemetryTooLarge
	}
	return errcode.None
}

// early reports whether less than an interval has passed since the last admitted request. It tolerates 2 % of the interval, because a client whose
// clock runs slightly fast would otherwise lose every second push.
func (in *instance) early(now time.Time) bool {
	return !in.admittedAt.IsZero() && now.Sub(in.admittedAt) < in.Interval-in.Interval/50
}

// Record retains an admitted push, whose payload must not be modified afterwards, and adds its totals to the aggregates. It reports whether a
// subscription requested metrics from the instance. If none did, the push is discarded.
func (s *Store) Record(now time.Time, p *Push, totals []payload.Total) bool {
	in := s.touch(now, p.Key, p.Client) // The instance may have been evicted while the payload was decoded.
	defer s.account(in)
	if !in.Subscribed {
		return false
	}
	in.Terminated = in.Terminated || p.Terminating
	in.push, in.LastPush, in.Summary = p.Payload, now, in.Summary.Next(totals)
	in.contributions = s.aggregates.add(now, Owner(in.Key, &in.Client), groupOf(in), totals, in.contributions)
	in.gaugesUntil = now.Add(2*in.Interval + gaugeGrace)
	return true
}

// Reject records that an admitted push could not be decoded. The previous push is retained.
func (s *Store) Reject(key Key, code errcode.Code) {
	if in := s.instances[key]; in != nil {
		in.LastError = code
	}
}

// touch returns the instance that sent a request, with a current assignment. The caller must pass it to account afterwards.
func (s *Store) touch(now time.Time, key Key, c Client) *instance {
	s.expire(now)
	in := s.instances[key]
	if in == nil {
		in = &instance{Instance: Instance{Key: key}}
		s.instances[key] = in
	}
	if in.version != s.version {
		s.reassign(in, &c)
		in.admittedAt = time.Time{}
	}
	c.ClientID, c.SoftwareName, c.SoftwareVersion = clients.Text(c.ClientID), clients.Text(c.SoftwareName), clients.Text(c.SoftwareVersion)
	in.Client, in.LastRequest = c, now
	return in
}

func (s *Store) reassign(in *instance, c *Client) Assignment {
	a := assign(s.subscriptions, in.Key.ID, c)
	in.version, in.subscriptionID, in.Interval, in.Subscribed = s.version, a.ID, a.Interval, len(a.Metrics) > 0
	return a
}

// Instances returns the retained instances in no particular order.
func (s *Store) Instances(now time.Time) []Instance {
	s.expire(now)
	all := make([]Instance, 0, len(s.instances))
	for _, in := range s.instances {
		all = append(all, in.Instance)
	}
	return all
}

// LastPush returns the retained push of an instance, which must not be modified, and reports whether there is one.
func (s *Store) LastPush(now time.Time, key Key) (payload.Encoded, bool) {
	s.expire(now)
	if in := s.instances[key]; in != nil && !in.LastPush.IsZero() {
		return in.push, true
	}
	return payload.Encoded{}, false
}

// Stats describes the contents of a Store.
type Stats struct {
	Instances, Bytes, Series int
	// Evictions counts the instances that were removed to stay within the limits.
	Evictions int64
	// Overflowed and Dropped count the metrics in pushes that were added to an overflow series, and that were not added to any series.
	Overflowed, Dropped int64
}

// Stats returns the current statistics.
func (s *Store) Stats(now time.Time) Stats {
	s.expire(now)
	a := &s.aggregates
	return Stats{
		Instances: len(s.instances), Bytes: s.memory.Used(), Series: len(a.labeled.byKey) + len(a.overflow.byKey), Evictions: s.evictions,
		Overflowed: a.overflowed, Dropped: a.dropped,
	}
}
