//go:build linux

package site

import "kvorum/integration/kit/network"

// LinksTo returns the links from the node to the others.
func (n *Node) LinksTo(others ...*Node) (links []network.Link) {
	for _, other := range others {
		if other != n {
			links = append(links, network.Link{From: n.machine, To: other.machine})
		}
	}
	return links
}

// AllLinks returns the links from the node to all other nodes, and to the clients, the name server and the bucket.
func (n *Node) AllLinks() []network.Link {
	return append(n.LinksTo(n.Cluster.Site.Nodes()...), network.Link{From: n.machine, To: network.Outside})
}

// BothWays adds the opposite direction of each link.
func BothWays(links []network.Link) (both []network.Link) {
	for _, l := range links {
		both = append(both, l, network.Link{From: l.To, To: l.From})
	}
	return both
}

// Cut silently drops all packets on the links.
func (s *Site) Cut(links []network.Link) (restore func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range links {
		s.cuts[l]++
	}
	s.network.CutLinks(links...)
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		var restored []network.Link
		for _, l := range links {
			if s.cuts[l]--; s.cuts[l] == 0 {
				restored = append(restored, l)
			}
		}
		s.network.RestoreLinks(restored...)
	}
}

// Impair replaces the packet loss and the delay of the links.
func (s *Site) Impair(impairment network.Impairment, links []network.Link) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.relay.Impair(impairment, links...)
}

// ResetNetwork takes the links that were impaired off the relay, which costs CPU time. No cut may be in effect.
func (s *Site) ResetNetwork() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.network.Heal()
}
