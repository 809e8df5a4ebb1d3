package listener

import (
	"context"
	"errors"
	"math"
	"net/netip"
	"slices"
	"sync"
	"time"

	"kvorum/config"
	"kvorum/listener/quota"
)

// errEvictedIdle is the close error for a healthy connection that is evicted to enforce max.connections.
var errEvictedIdle = errors.New("max.connections exceeded, and this connection was idle the longest")

// Slots enforces max.connections, max.connections.per.ip and max.connection.creation.rate across all listeners of a node's role, like
// ConnectionQuotas in Apache Kafka. A new connection waits for a free slot, except on the privileged listener. If privileged connections or a lowered
// limit push the total over the limit, the longest-idle connections on other listeners are closed. Create a Slots with NewSlots. It is safe for
// concurrent use.
type Slots struct {
	mu        sync.Mutex
	limit     int
	perIP     int
	overrides map[netip.Addr]int // per-IP overrides
	reserved  int                // slots reserved for connections that have not entered yet
	conns     map[*conn]struct{}
	fromIPs   map[netip.Addr]int // bounded by len(conns)
	rate      quota.Meter        // connection creation rate
	changed   chan struct{}      // closed to make waiters check again
}

// NewSlots returns a Slots with no limits.
func NewSlots() *Slots {
	return &Slots{
		limit: math.MaxInt, perIP: math.MaxInt,
		conns: make(map[*conn]struct{}), fromIPs: make(map[netip.Addr]int), changed: make(chan struct{}),
		rate: quota.Meter{Window: quota.DefaultWindow},
	}
}

// SlotsOf returns a Slots with the limits in c. It returns an error if a host in c cannot be resolved.
func SlotsOf(ctx context.Context, c *config.Connections) (*Slots, error) {
	addresses, err := Addresses(ctx, c.Hosts)
	if err != nil {
		return nil, err
	}
	s := NewSlots()
	s.SetMax(c.Max)
	s.SetPerIP(c.MaxPerIP)
	s.SetRate(c.Rate)
	s.SetAddresses(addresses)
	return s, nil
}

// SetMax sets the maximum number of connections (max.connections).
func (s *Slots) SetMax(connections int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.limit = connections
	s.trim()
	s.wake()
}

// SetPerIP sets the maximum number of connections per IP address (max.connections.per.ip). It does not close open connections.
func (s *Slots) SetPerIP(connections int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.perIP = connections
}

// SetAddresses sets the limits for individual addresses (max.connections.per.ip.overrides), which take precedence over SetPerIP. The caller must not
// modify the map afterwards.
func (s *Slots) SetAddresses(overrides map[netip.Addr]int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.overrides = overrides
}

// SetRate sets the number of connections accepted per second (max.connection.creation.rate). 0 means no limit.
func (s *Slots) SetRate(perSecond float64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rate.Bound = perSecond
}

// pause records a new connection and returns how long it must wait to stay within the connection rate. Connections on a privileged listener are
// neither recorded nor delayed.
func (s *Slots) pause(privileged bool, now time.Time) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if privileged || s.rate.Bound <= 0 {
		return 0
	}
	return s.rate.Record(1, now)
}

// uncount reverses the effect of pause on the rate.
func (s *Slots) uncount(privileged bool, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !privileged && s.rate.Bound > 0 {
		s.rate.Record(-1, now)
	}
}

// wake makes all waiters check again. The caller must hold mu.
func (s *Slots) wake() {
	close(s.changed)
	s.changed = make(chan struct{})
}

func (s *Slots) notify() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.wake()
}

// reserve reserves a slot for a new connection and returns nil. If no slot is free, it returns a channel to wait on.
func (s *Slots) reserve(privileged bool) (wait <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.reserved+len(s.conns) >= s.limit && !privileged {
		return s.changed
	}
	s.reserved++
	return nil
}

// unreserve frees a reserved slot whose connection was rejected.
func (s *Slots) unreserve() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reserved--
	s.wake()
}

// enter assigns a connection to its reserved slot. If the connection's IP address is at its limit, enter frees the slot and returns false.
func (s *Slots) enter(c *conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reserved--
	ip := c.addr.Addr()
	limit, ok := s.overrides[ip]
	if !ok {
		limit = s.perIP
	}
	if s.fromIPs[ip] >= limit {
		s.wake()
		return false
	}
	s.conns[c] = struct{}{}
	s.fromIPs[ip]++
	s.trim()
	return true
}

func (s *Slots) leave(c *conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.conns, c)
	ip := c.addr.Addr()
	if s.fromIPs[ip]--; s.fromIPs[ip] == 0 {
		delete(s.fromIPs, ip)
	}
	s.wake()
}

// trim closes connections until the total is within the limit, like Processor.closeExcessConnections. It skips privileged listeners and closes the
// longest-idle connections first. A connection that is closed but not yet removed counts as already evicted. The caller must hold mu.
func (s *Slots) trim() {
	excess := len(s.conns) - s.limit
	if excess <= 0 {
		return
	}
	var open []connActivity
	for c := range s.conns {
		if c.reason.Load() != 0 {
			excess--
		} else if !c.l.cfg.Privileged {
			open = append(open, connActivity{c, c.dispatcher.busy(), c.opened.Add(time.Duration(c.active.Load()))})
		}
	}
	slices.SortFunc(open, connActivity.compare)
	for _, u := range open[:min(max(excess, 0), len(open))] {
		u.conn.endLogged(TooMany, errEvictedIdle)
	}
}

// connActivity is a snapshot of a connection's activity.
type connActivity struct {
	conn *conn
	busy bool // a request is in flight
	last time.Time
}

// compare orders idle connections before busy ones, and then by the time of the last response, oldest first.
func (u connActivity) compare(other connActivity) int {
	if u.busy != other.busy {
		if other.busy {
			return -1
		}
		return 1
	}
	return u.last.Compare(other.last)
}

// awaitSlot blocks until a slot is available, and evicts unauthenticated connections to free one. It returns false if the listener is draining.
func (l *Listener) awaitSlot() bool {
	for logged := false; ; logged = true {
		wait := l.takeSlot()
		if wait == nil {
			return true
		}
		if !logged {
			l.mu.Lock()
			open, unauthenticated := len(l.conns), l.unauthenticated
			l.mu.Unlock()
			l.cfg.Log.Info("connection limit reached (max.connections or ulimit -n); new connections wait until others close or authenticate",
				"connections", open, "not_logged_in", unauthenticated)
		}
		var again <-chan time.Time
		if later := l.cfg.Slots.evictUnauthenticated(l, time.Now()); later > 0 {
			again = time.After(later)
		}
		select {
		case <-wait:
		case <-again:
		case <-l.draining:
			return false
		}
	}
}

// takeSlot calls Slots.reserve if the listener is within its own limits. It fetches the channel before it checks the limits, so that no change is
// missed.
func (l *Listener) takeSlot() (wait <-chan struct{}) {
	s := l.cfg.Slots
	s.mu.Lock()
	changed := s.changed
	s.mu.Unlock()
	l.mu.Lock()
	full := len(l.conns) >= l.limits.MaxConnections || l.unauthenticated >= maxUnauthenticated(l.limits.MaxConnections)
	l.mu.Unlock()
	if full {
		return changed
	}
	return s.reserve(l.cfg.Privileged)
}
