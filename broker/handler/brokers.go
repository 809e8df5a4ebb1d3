package handler

import (
	"iter"
	"math/rand/v2"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
)

// endpoint returns a broker's endpoint for the listener name that the client is connected to. It returns false if the broker is not registered or has
// no listener with that name.
func (c *call) endpoint(id kafka.BrokerID) (kafka.Endpoint, bool) {
	return c.image.Broker(id).Endpoint(c.Listener)
}

// alive returns a broker and its endpoint for this client. It returns false if the broker is fenced or has no such endpoint.
func (c *call) alive(id kafka.BrokerID) (*image.Broker, kafka.Endpoint, bool) {
	b := c.image.Broker(id)
	e, ok := b.Endpoint(c.Listener)
	return b, e, ok && !b.Fenced
}

// nodeEndpoint is the endpoint of a leader that a response refers to (KIP-951). All of these types have the same fields.
type nodeEndpoint interface {
	kmsg.ProduceResponseBroker | kmsg.FetchResponseBroker | kmsg.ShareFetchResponseNodeEndpoint | kmsg.ShareAcknowledgeResponseNodeEndpoint
}

// withBroker appends a broker to the endpoints of a response, unless the broker is already listed or is not alive.
func withBroker[T nodeEndpoint](c *call, all []T, id kafka.BrokerID) []T {
	b, e, ok := c.alive(id)
	if !ok || slices.ContainsFunc(all, func(listed T) bool { return kmsg.FetchResponseBroker(listed).NodeID == int32(id) }) {
		return all
	}
	return append(all, T(kmsg.FetchResponseBroker{NodeID: int32(id), Host: e.Host, Port: int32(e.Port), Rack: b.Rack}))
}

// reachable iterates over the brokers that the client can connect to, in ID order. It includes fenced brokers only if fenced is true.
func (c *call) reachable(fenced bool) iter.Seq2[*image.Broker, kafka.Endpoint] {
	return func(yield func(*image.Broker, kafka.Endpoint) bool) {
		for b := range c.image.Brokers() {
			if e, ok := b.Endpoint(c.Listener); ok && (fenced || !b.Fenced) && !yield(b, e) {
				return
			}
		}
	}
}

// advertisedController returns the broker ID that clients are given as the controller, or -1 if all brokers are fenced. It picks a random unfenced
// broker, because every broker forwards requests to the active controller (KIP-590). A broker that cannot reach a controller returns its own ID,
// because it does not know which other brokers are alive.
func (c *call) advertisedController() int32 {
	if own := c.image.Broker(c.cfg.Self); own != nil && !own.Fenced && c.cfg.NoController != nil && c.cfg.NoController() {
		return int32(own.ID)
	}
	alive, chosen := 0, kafka.NoLeader
	for b := range c.image.Brokers() {
		if b.Fenced {
			continue
		}
		if alive++; rand.IntN(alive) == 0 {
			chosen = b.ID
		}
	}
	return int32(chosen)
}

// offline returns the replicas that are unavailable from this client's listener (KRaftMetadataCache.isReplicaOffline).
func (c *call) offline(p *image.Partition) []int32 {
	out := []int32{}
	for _, id := range p.Replicas {
		b := c.image.Broker(id)
		if _, ok := b.Endpoint(c.Listener); !ok || b.Fenced || !b.HasDirectory(p.Directory(id)) {
			out = append(out, int32(id))
		}
	}
	return out
}
