// Package meter implements Kafka's RequestMetrics and socket-server-metrics for the listeners of a node. All listeners of a process report to one
// Meter through their event hooks, and Prometheus reads it on each scrape.
//
// Counting uses atomic additions and does not allocate. The number of series is bounded by the API table and Kafka's error codes, because no
// peer-supplied name becomes a label.
package meter

import (
	"sync"
	"sync/atomic"

	"kvorum/internal/histogram"
	"kvorum/listener"
	"kvorum/protocol"
)

// maxKey is greater than every Kafka API key, and maxOwn is the maximum number of kvorum-specific APIs.
const (
	maxKey = 128
	maxOwn = 32
)

// slot returns the index of an API key in Meter.apis. keyOf is its inverse.
func slot(k protocol.Key) int {
	if k >= protocol.FirstOwnKey {
		return maxKey + int(k-protocol.FirstOwnKey)
	}
	return int(k)
}

func keyOf(slot int) protocol.Key {
	if slot >= maxKey {
		return protocol.FirstOwnKey + protocol.Key(slot-maxKey)
	}
	return protocol.Key(slot)
}

// maxVersion is greater than every version in the API table.
const maxVersion = 24

// Meter collects request and connection metrics. Create it with New. It is safe for concurrent use.
type Meter struct {
	apis [maxKey + maxOwn]atomic.Pointer[api]
	mu   sync.Mutex // serializes the creation of apis entries

	opened  atomic.Uint64
	closed  [maxReason]atomic.Uint64
	refused [maxReason]atomic.Uint64
}

// maxReason is greater than every listener.Reason.
const maxReason = 32

// api holds the metrics of one API.
type api struct {
	versions                          [maxVersion]atomic.Uint64
	codes                             atomic.Pointer[codes]
	requestBytes, responseBytes       atomic.Uint64
	total, queue, local, remote, send histogram.Times
	throttle                          histogram.Times
}

// New returns an empty Meter.
func New() *Meter { return &Meter{} }

// Events returns the hooks to install in a listener.
func (m *Meter) Events() listener.Events {
	return listener.Events{
		Opened:  func(listener.Peer) { m.opened.Add(1) },
		Closed:  func(_ listener.Peer, why listener.Reason) { m.closed[why].Add(1) },
		Refused: m.recordRefused,
		Served:  m.served,
	}
}

func (m *Meter) served(s listener.Served) {
	a := m.api(s.Key)
	a.versions[s.Version].Add(1)
	a.requestBytes.Add(uint64(s.RequestBytes))
	a.responseBytes.Add(uint64(s.ResponseBytes))
	a.total.Observe(s.Total())
	a.queue.Observe(s.Waited)
	a.local.Observe(s.Handled - s.Remote)
	a.remote.Observe(s.Remote)
	a.send.Observe(s.Wrote)
	a.throttle.Observe(s.Throttled)
	if s.Response == nil {
		return
	}
	c := a.codes.Load()
	if c == nil { // concurrent callers build identical values, and only one is kept
		a.codes.CompareAndSwap(nil, newCodes(s.Response))
		c = a.codes.Load()
	}
	c.count(s.Response)
}

// api returns the metrics of an API, and creates them on first use.
func (m *Meter) api(k protocol.Key) *api {
	if a := m.apis[slot(k)].Load(); a != nil {
		return a
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	a := m.apis[slot(k)].Load()
	if a == nil {
		a = &api{}
		m.apis[slot(k)].Store(a)
	}
	return a
}
