package listener

import (
	"cmp"
	"errors"
	"net/netip"
	"slices"
	"time"

	"kvorum/protocol"
)

// A connection is unauthenticated while its TLS handshake or SASL exchange is in progress. It is cheap to open thousands of connections and never
// authenticate, so three limits apply. At most half of a listener's connections may be unauthenticated. Each must authenticate within AuthTimeout. If
// a new connection is waiting for a slot, unauthenticated connections older than authGracePeriod are evicted.

// authGracePeriod is how long an unauthenticated connection is safe from eviction. It allows five round trips around the world for TLS and SCRAM. It
// applies to every connection, because otherwise clients that reconnect together after an outage would keep evicting each other's handshakes.
const authGracePeriod = time.Second

var (
	errEvictedUnauthenticated = errors.New("client had not authenticated yet while other clients were waiting for a connection slot")
	errAuthTimeout            = errors.New("timed out waiting for the client to authenticate")
)

// maxUnauthenticated returns how many of a listener's connections may be unauthenticated.
func maxUnauthenticated(connections int) int { return (connections + 1) / 2 }

// trackUnauthenticated counts c and starts its authentication timer if c is unauthenticated. The caller must hold l.mu.
func (l *Listener) trackUnauthenticated(c *conn) {
	if c.principal.Load() != nil {
		return
	}
	l.unauthenticated++
	c.authTimer = time.AfterFunc(l.cfg.AuthTimeout, func() {
		if c.principal.Load() == nil {
			c.endLogged(AuthTimedOut, errAuthTimeout)
		}
	})
}

// setPrincipal records the authenticated principal of the connection.
func (c *conn) setPrincipal(p *protocol.Principal) {
	if c.principal.Swap(p) == nil {
		c.l.untrackUnauthenticated(c)
	}
	c.l.cfg.Audit.authSucceeded(c)
}

// untrackUnauthenticated is called when an unauthenticated connection authenticates or closes.
func (l *Listener) untrackUnauthenticated(c *conn) {
	c.authTimer.Stop()
	l.mu.Lock()
	full := l.unauthenticated >= maxUnauthenticated(l.limits.MaxConnections)
	l.unauthenticated--
	l.mu.Unlock()
	if full {
		l.cfg.Slots.notify()
	}
}

// evictUnauthenticated closes unauthenticated connections to free a slot for a new connection to l. It closes a quarter of those past the grace
// period, so that not every waiting connection has to scan them all. Connections from the IP addresses with the most candidates go first, and then
// the oldest. It returns the time until the next grace period expires, or 0 if a retry is pointless until something else changes.
func (s *Slots) evictUnauthenticated(l *Listener, now time.Time) (again time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	shared := s.reserved+len(s.conns) >= s.limit // if so, connections on other listeners are candidates too
	var candidates []*conn
	for c := range s.conns {
		if c.principal.Load() != nil || c.reason.Load() != 0 || c.l != l && !shared {
			continue
		}
		if left := authGracePeriod - now.Sub(c.opened); left <= 0 {
			candidates = append(candidates, c)
		} else if again == 0 || left < again {
			again = left
		}
	}
	from := map[netip.Addr]int{}
	for _, c := range candidates {
		from[c.addr.Addr()]++
	}
	slices.SortFunc(candidates, func(a, b *conn) int {
		return cmp.Or(cmp.Compare(from[b.addr.Addr()], from[a.addr.Addr()]), a.opened.Compare(b.opened))
	})
	for _, c := range candidates[:(len(candidates)+3)/4] {
		c.endLogged(TooMany, errEvictedUnauthenticated)
	}
	return again
}
