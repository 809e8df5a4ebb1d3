package transport

import (
	"maps"
	"net"
	"slices"
	"sync"

	"kvorum/internal/kafka"
	"kvorum/quorum/raft/internal/membership"
)

// Addresses resolves the Raft addresses of the other controllers. There are three sources: the address that each controller advertises, the voter set
// in the metadata log, and the configuration. Any of them may be stale or reachable from only some nodes. The last address that worked is reused, and
// each failed dial moves on to the next source.
type Addresses struct {
	configured func(kafka.NodeID) (string, bool)
	// secure is true if TLS is enabled. Without TLS, only loopback addresses are dialed.
	secure bool

	mu                 sync.Mutex
	advertised, logged map[kafka.NodeID]string
	// last holds the last address that worked for each node, until a dial to it fails.
	last   map[kafka.NodeID]string
	misses map[kafka.NodeID]int
}

// maxAdvertised limits the number of advertised addresses that are stored. Only controllers can advertise an address, and a quorum has at most
// MaxControllers at a time.
const maxAdvertised = 4 * membership.MaxControllers

// NewAddresses returns a resolver that initially knows only the configured addresses. secure is true if TLS is enabled.
func NewAddresses(configured func(kafka.NodeID) (string, bool), secure bool) *Addresses {
	return &Addresses{
		configured: configured, secure: secure,
		advertised: map[kafka.NodeID]string{}, last: map[kafka.NodeID]string{}, misses: map[kafka.NodeID]int{},
	}
}

// Of returns the address to dial next for a node, or false if none is known.
func (a *Addresses) Of(node kafka.NodeID) (string, bool) {
	configured, ok := a.configured(node)
	if !ok {
		configured = ""
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if last := a.last[node]; last != "" {
		return last, true
	}
	var known []string
	for _, address := range []string{a.advertised[node], a.logged[node], configured} {
		if address != "" && !slices.Contains(known, address) {
			known = append(known, address)
		}
	}
	if len(known) == 0 {
		return "", false
	}
	return known[a.misses[node]%len(known)], true
}

// Others returns the addresses of the nodes in the voter set and of members, excluding self.
func (a *Addresses) Others(self kafka.NodeID, members []membership.Replica) map[kafka.NodeID]string {
	a.mu.Lock()
	nodes := slices.Collect(maps.Keys(a.logged))
	a.mu.Unlock()
	for _, r := range members {
		nodes = append(nodes, r.NodeID)
	}
	all := map[kafka.NodeID]string{}
	for _, node := range nodes {
		if address, ok := a.Of(node); ok && node != self {
			all[node] = address
		}
	}
	return all
}

// found records the address at which a node responded.
func (a *Addresses) found(node kafka.NodeID, address string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.last[node] = address
}

// missed records a failed dial to a node.
func (a *Addresses) missed(node kafka.NodeID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.last[node] != "" {
		delete(a.last, node)
		a.misses[node] = 0
		return
	}
	a.misses[node]++
}

// SetAdvertised records the address that a controller advertises for itself.
func (a *Addresses) SetAdvertised(node kafka.NodeID, address string) {
	if !dialable(address) || !a.secure && !Loopback(address) {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.advertised[node] != address && (a.advertised[node] != "" || len(a.advertised) < maxAdvertised) {
		a.advertised[node], a.misses[node] = address, 0
	}
}

// SetLogged records the addresses from the voter set, by node ID.
func (a *Addresses) SetLogged(logged map[kafka.NodeID]string) {
	logged = maps.Clone(logged)
	maps.DeleteFunc(logged, func(_ kafka.NodeID, address string) bool {
		return !dialable(address) || !a.secure && !Loopback(address)
	})
	a.mu.Lock()
	defer a.mu.Unlock()
	a.logged = logged
}

// dialable reports whether another machine can dial an address, which requires a host and a port.
func dialable(address string) bool {
	host, port, err := net.SplitHostPort(address)
	return err == nil && host != "" && port != "" && port != "0"
}

// Loopback reports whether an address is local to this machine. It does not use DNS, because a name that resolves to loopback now may resolve
// elsewhere later.
func Loopback(address string) bool {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return false
	}
	if host == "localhost" {
		return true
	}
	ip := net.ParseIP(host)
	return ip != nil && ip.IsLoopback()
}
