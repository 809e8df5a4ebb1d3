package control

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
)

// Target reports whether a broker receives control requests, which requires that it is in ZooKeeper mode and not fenced.
func Target(b *image.Broker) bool { return b.IsMigratingZkBroker && !b.Fenced }

// live lists the brokers that clients and other brokers may be directed to, sorted by ID. These are the unfenced brokers, plus fenced brokers in
// ZooKeeper mode that lead a partition. A broker that has just registered is briefly fenced but still serves requests, while a broker that is really
// down leads no partitions.
type live []*image.Broker

// liveIn returns the live brokers in an image. It scans the partitions only if a broker in ZooKeeper mode is fenced.
func liveIn(im *image.Image) live {
	var l live
	var leads map[kafka.BrokerID]bool
	for b := range im.Brokers() {
		if b.Fenced && b.IsMigratingZkBroker && leads == nil {
			leads = leaders(im)
		}
		if !b.Fenced || b.IsMigratingZkBroker && leads[b.ID] {
			l = append(l, b)
		}
	}
	return l
}

// leaders returns the brokers that lead at least one partition.
func leaders(im *image.Image) map[kafka.BrokerID]bool {
	out := map[kafka.BrokerID]bool{}
	for t := range im.Topics() {
		for _, p := range t.Partitions() {
			out[p.Leader] = true
		}
	}
	return out
}

func (l live) has(id kafka.BrokerID) bool {
	_, ok := slices.BinarySearchFunc(l, id, func(b *image.Broker, id kafka.BrokerID) int { return cmp.Compare(b.ID, id) })
	return ok
}

// same reports whether clients see the same brokers at the same addresses and racks.
func (l live) same(other live) bool {
	return slices.EqualFunc(l, other, func(a, b *image.Broker) bool {
		return a == b || a.ID == b.ID && sameRack(a.Rack, b.Rack) && slices.EqualFunc(a.Endpoints, b.Endpoints, sameEndpoint)
	})
}

func sameEndpoint(a, b image.Endpoint) bool {
	return a.Name == b.Name && a.Host == b.Host && a.Port == b.Port && a.SecurityProtocol == b.SecurityProtocol
}

func sameRack(a, b *string) bool { return a == b || a != nil && b != nil && *a == *b }

// brokers returns the live brokers for an UpdateMetadata request.
func (l live) brokers() []kmsg.UpdateMetadataRequestLiveBroker {
	out := make([]kmsg.UpdateMetadataRequestLiveBroker, 0, len(l))
	for _, b := range l {
		w := kmsg.NewUpdateMetadataRequestLiveBroker()
		w.ID, w.Rack = int32(b.ID), b.Rack
		for _, e := range b.Endpoints {
			p := kmsg.NewUpdateMetadataRequestLiveBrokerEndpoint()
			p.Host, p.Port, p.ListenerName, p.SecurityProtocol = e.Host, int32(e.Port), e.Name, e.SecurityProtocol
			w.Endpoints = append(w.Endpoints, p)
		}
		out = append(out, w)
	}
	return out
}

// leaders returns the live leaders for a LeaderAndIsr request, from which followers fetch.
func (l live) leaders(h Header, leads map[kafka.BrokerID]bool) []kmsg.LeaderAndISRRequestLiveLeader {
	var out []kmsg.LeaderAndISRRequestLiveLeader
	for _, b := range l {
		e, ok := b.Endpoint(h.Listener)
		if !leads[b.ID] || !ok {
			continue
		}
		w := kmsg.NewLeaderAndISRRequestLiveLeader()
		w.BrokerID, w.Host, w.Port = int32(b.ID), e.Host, int32(e.Port)
		out = append(out, w)
	}
	return out
}
