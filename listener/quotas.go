package listener

import (
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/listener/quota"
)

// Quotas holds the client quotas that the listeners of a node share. It is safe for concurrent use, and clients without a quota never take its lock.
// A nil *Quotas enforces nothing.
type Quotas struct {
	limits atomic.Pointer[quota.Limits] // the current limits

	mu    sync.Mutex // held only briefly
	rates *quota.Quotas
}

// NewQuotas returns a Quotas with no limits.
func NewQuotas(w quota.Window) *Quotas {
	q := &Quotas{rates: quota.New(w)}
	q.limits.Store(&quota.Limits{})
	return q
}

// Publish replaces the limits. Recorded usage is kept.
func (q *Quotas) Publish(l *quota.Limits) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.rates.Publish(l)
	q.limits.Store(l)
}

// limited reports whether the client has any quota that can mute its connection.
func (q *Quotas) limited(user, client string) bool {
	return q != nil && q.limits.Load().HasAny(user, client)
}

// record calls quota.Quotas.Record under the lock if the client has a quota of this kind.
func (q *Quotas) record(kind quota.Kind, user, client string, value float64, now time.Time) time.Duration {
	if q == nil || !q.limits.Load().Has(kind, user, client) {
		return 0
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.rates.Record(kind, user, client, value, now)
}

// undo calls quota.Quotas.Undo under the lock if the client has a quota of this kind.
func (q *Quotas) undo(kind quota.Kind, user, client string, value float64, now time.Time) {
	if q == nil || !q.limits.Load().Has(kind, user, client) {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.rates.Undo(kind, user, client, value, now)
}

// maxPerWindow calls quota.Quotas.MaxPerWindow under the lock if the client has a quota of this kind.
func (q *Quotas) maxPerWindow(kind quota.Kind, user, client string) (limit float64, ok bool) {
	if q == nil || !q.limits.Load().Has(kind, user, client) {
		return 0, false
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.rates.MaxPerWindow(kind, user, client)
}

// connect calls quota.Quotas.Connect under the lock if the IP address has a quota.
func (q *Quotas) connect(ip netip.Addr, now time.Time) time.Duration {
	if q == nil || !q.limits.Load().HasIP(ip) {
		return 0
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.rates.Connect(ip, now)
}
