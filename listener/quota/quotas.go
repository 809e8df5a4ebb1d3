// Package quota implements Kafka's client quotas. It limits produce bytes, fetch bytes, request time, partition mutations and new connections per
// user, client ID or IP address, and computes the throttle time when a limit is exceeded. The limits come from the metadata image. Package listener
// records the usage and mutes connections for the returned time.
//
// Rates are computed as in Apache Kafka (ClientQuotaManager, Rate, TokenBucket, ConnectionQuotas). The package never reads a clock.
//
//kvorum:pure
package quota

import (
	"crypto/sha256"
	"net/netip"
	"time"

	"kvorum/internal/clock"
)

// Quotas tracks the usage of all clients that have a quota. It is not safe for concurrent use. The active controller's event loop owns one, and
// listener.Quotas wraps one in a lock.
type Quotas struct {
	window Window
	limits *Limits

	steady clock.Steady // shields the rates from wall clock jumps
	owners map[owner]*usage
	swept  int // number of entries after the last sweep
}

// usage is the recorded usage of one owner.
type usage struct {
	rate   rate
	bucket bucket
}

// maxOwners limits the number of tracked rates, because a peer can invent client IDs if there is a default client ID quota. At 400 bytes each they
// use 6 MiB. Owners that have been idle for a whole window are evicted first, which has no effect on throttling. After that, arbitrary owners are
// evicted and their usage restarts from zero.
const maxOwners = 16 << 10

// maxClientBytes is the longest client ID that an entry retains. A client ID can have 32 KiB, so a longer one is replaced with its hash.
const maxClientBytes = 512

// New returns a Quotas with no limits.
func New(w Window) *Quotas {
	if w.Samples < 1 || w.Length < time.Millisecond {
		panic("quota: window needs at least one sample of at least 1ms")
	}
	return &Quotas{window: w, limits: &Limits{}, owners: map[owner]*usage{}}
}

// Publish replaces the limits. Recorded usage is kept.
func (q *Quotas) Publish(l *Limits) { q.limits = l }

// Record adds value to a client's usage and returns its throttle time, which is 0 if the client is within its quota or has none. For RequestTime,
// value is in percent of a second and the throttle time is capped at one sample length, as in Apache Kafka's ClientRequestQuotaManager.
func (q *Quotas) Record(kind Kind, user, client string, value float64, now time.Time) time.Duration {
	bound, o, ok := q.limits.find(kind, user, client)
	if !ok {
		return 0
	}
	nowMs := q.steady.Ms(now)
	u := q.usage(o, nowMs)
	u.rate.record(q.window, value, nowMs)
	wait := u.rate.throttle(q.window, bound, nowMs)
	if kind == RequestTime {
		wait = min(wait, q.window.Length)
	}
	return wait
}

// Undo subtracts a recorded value, for a Fetch response that exceeded the quota and is therefore not sent (unrecordQuotaSensor).
func (q *Quotas) Undo(kind Kind, user, client string, value float64, now time.Time) {
	if _, o, ok := q.limits.find(kind, user, client); ok {
		nowMs := q.steady.Ms(now)
		q.usage(o, nowMs).rate.record(q.window, -value, nowMs)
	}
}

// MaxPerWindow returns how much a client may use in one window without being throttled. ok is false if the client has no quota. Fetch responses are capped at
// this size, because a larger one could never be sent (getMaxValueInQuotaWindow).
func (q *Quotas) MaxPerWindow(kind Kind, user, client string) (limit float64, ok bool) {
	bound, _, ok := q.limits.find(kind, user, client)
	return bound * float64(q.window.Samples-1) * q.window.Length.Seconds(), ok
}

// Mutate charges the creation or deletion of partitions to the controller mutation quota (KIP-599). strict applies from CreateTopics v6, DeleteTopics
// v5 and CreatePartitions v3. In strict mode, if the client has no tokens, allowed is false and the caller responds with THROTTLING_QUOTA_EXCEEDED.
// Otherwise the tokens are spent. wait is the throttle time.
func (q *Quotas) Mutate(user, client string, partitions int, strict bool, now time.Time) (wait time.Duration, allowed bool) {
	bound, o, ok := q.limits.find(Mutations, user, client)
	if !ok {
		return 0, true
	}
	nowMs := q.steady.Ms(now)
	b := &q.usage(o, nowMs).bucket
	if wait := b.throttle(q.window, bound, nowMs); strict && wait > 0 {
		return wait, false
	}
	b.spend(q.window, bound, float64(partitions), nowMs)
	if strict {
		return 0, true
	}
	return b.throttle(q.window, bound, nowMs), true
}

// Connect records a new connection from ip. It returns 0 if the connection is within the quota. Otherwise it returns how long to hold the connection
// before closing it, at most one sample length.
func (q *Quotas) Connect(ip netip.Addr, now time.Time) time.Duration {
	bound, ok := q.limits.findIP(ip)
	if !ok {
		return 0
	}
	nowMs := q.steady.Ms(now)
	r := &q.usage(owner{ip: ip}, nowMs).rate
	r.record(q.window, 1, nowMs)
	wait := r.throttle(q.window, bound, nowMs)
	if wait > 0 {
		r.record(q.window, -1, nowMs) // rejected connections do not count
	}
	return min(wait, q.window.Length)
}

// usage returns the entry for an owner, and creates it if necessary.
func (q *Quotas) usage(o owner, nowMs int64) *usage {
	if len(o.client) > maxClientBytes {
		sum := sha256.Sum256([]byte(o.client))
		o.client = string(sum[:])
	}
	if u, ok := q.owners[o]; ok {
		return u
	}
	if len(q.owners) >= min(max(64, 2*q.swept), maxOwners) {
		q.sweep(nowMs)
	}
	u := &usage{}
	q.owners[o] = u
	return u
}

// sweep evicts idle owners, and then arbitrary owners until at most half of maxOwners remain. It scans every entry, so it must free enough that the
// next sweep is not due immediately.
func (q *Quotas) sweep(nowMs int64) {
	for o, u := range q.owners {
		if u.idle(q.window, nowMs) {
			delete(q.owners, o)
		}
	}
	for o := range q.owners {
		if len(q.owners) <= maxOwners/2 {
			break
		}
		delete(q.owners, o)
	}
	q.swept = len(q.owners)
}

// idle reports whether the entry can be evicted without affecting throttling.
func (u *usage) idle(w Window, nowMs int64) bool {
	return u.rate.idle(w, nowMs) && nowMs-u.bucket.updatedMs >= w.spanMs() && u.bucket.tokens >= 0
}

// Meter is a single rate with its own bound, such as the connection rate of a listener or the replication rate of a broker. The zero value is not
// usable. A Meter is not safe for concurrent use.
type Meter struct {
	Window Window
	Bound  float64 // per second
	steady clock.Steady
	rate   rate
}

// SimpleMeter returns a Meter whose window starts at the first event, so it allows no initial burst (SimpleRate in ReplicationQuotaManager).
func SimpleMeter(w Window) Meter { return Meter{Window: w, rate: rate{simple: true}} }

// Record adds value and returns the time until the rate is within the bound again, at most one sample length (ConnectionQuotas).
func (m *Meter) Record(value float64, now time.Time) time.Duration {
	m.rate.record(m.Window, value, m.steady.Ms(now))
	return m.Wait(now)
}

// Wait returns the time until the rate is within the bound, at most one sample length.
func (m *Meter) Wait(now time.Time) time.Duration {
	return min(m.rate.throttle(m.Window, m.Bound, m.steady.Ms(now)), m.Window.Length)
}
