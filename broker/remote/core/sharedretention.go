package core

import (
	"slices"

	"kvorum/broker/deletion"
)

// SharedRetention returns the retention that the leader may apply to the bucket. No controller confirms a broker's own defaults, so the longest default
// of all replicas applies. A default limit deletes nothing while no other replica responds. Apache Kafka reports no defaults, and
// accepts any retention.
func SharedRetention(own deletion.Policy, peers []Peer) deletion.Policy {
	for _, p := range peers {
		if p.Defaults != nil {
			own = own.SharedWith(*p.Defaults)
		}
	}
	if slices.ContainsFunc(peers, func(p Peer) bool { return p.Kvorum }) && !slices.ContainsFunc(peers, func(p Peer) bool { return p.Responded }) {
		own = own.SharedWith(deletion.Defaults{Ms: deletion.Unlimited, Bytes: deletion.Unlimited, Delete: true})
	}
	return own
}
