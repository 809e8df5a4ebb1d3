package core

import (
	"bytes"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"

	"kvorum/broker/coordinator/group/core/kind"
)

// consumerType is the protocol type of consumers, whose metadata has a known format (ConsumerProtocol.PROTOCOL_TYPE).
const consumerType = "consumer"

// supports reports whether a member with these protocols may join the group. The member must use the group's protocol type and offer a protocol that
// all members support.
func (g *group) supports(protocolType string, protocols []protocol) bool {
	if g.phase == Empty {
		return protocolType != "" && len(protocols) > 0
	}
	if g.protocolType != protocolType {
		return false
	}
	if g.members.Len() == 0 {
		return len(protocols) > 0 // the last members have left while pending members are still joining
	}
	return slices.ContainsFunc(protocols, func(p protocol) bool { return g.allSupport(p.name) })
}

// allSupport reports whether every member supports a protocol.
func (g *group) allSupport(name string) bool { return g.known.Find(name) == g.members.Len() }

// countProtocols adjusts the number of supporting members of each protocol by the given amount.
func (g *group) countProtocols(protocols []protocol, by int) {
	for i, p := range protocols {
		if !slices.ContainsFunc(protocols[:i], func(earlier protocol) bool { return earlier.name == p.name }) {
			kind.Count(g.known, p.name, by)
		}
	}
}

// selectProtocol selects the group's protocol. Each member votes for the first of its protocols that all members support, and the protocol with the most
// votes wins. Ties are broken by name, so that a replay selects the same protocol.
func (g *group) selectProtocol() *string {
	votes := make(map[string]int)
	for _, m := range g.members.Scan {
		for _, p := range m.protocols {
			if g.allSupport(p.name) {
				votes[p.name]++
				break
			}
		}
	}
	var best *string
	for name, n := range votes {
		if best == nil || n > votes[*best] || n == votes[*best] && name < *best {
			best = &name
		}
	}
	return best
}

// metadata returns the metadata that the member sent for a protocol, or nil if there is none.
func (m *member) metadata(name *string) []byte {
	if name != nil {
		for _, p := range m.protocols {
			if p.name == *name {
				return p.metadata
			}
		}
	}
	return nil
}

// hasSameProtocols reports whether protocols equals the protocols that the member last joined with.
func (m *member) hasSameProtocols(protocols []protocol) bool {
	return slices.EqualFunc(protocols, m.protocols, func(a, b protocol) bool { return a.name == b.name && bytes.Equal(a.metadata, b.metadata) })
}

// computeSubscribedTopics computes the topics that the members subscribe to. The topics are unknown if the group does not use the consumer protocol
// type or if a subscription cannot be parsed (ClassicGroup.computeSubscribedTopics).
func (g *group) computeSubscribedTopics() {
	g.topics, g.topicsKnown = kind.NewTree[struct{}](), g.protocolType == consumerType
	for _, m := range g.members.Scan {
		if !g.topicsKnown || g.protocol == nil || !eachTopic(m.metadata(g.protocol), func(topic string) { g.topics.Set(topic, struct{}{}) }) {
			g.topics.Clear()
			g.topicsKnown = false
			return
		}
	}
}

// subscribed reports whether the group is subscribed to the topic. A group of consumers whose subscriptions are unknown is assumed to be subscribed
// to every topic.
func (g *group) subscribed(topic string) bool {
	if g.topicsKnown {
		return g.topics.Has(topic)
	}
	return g.protocolType == consumerType
}

// sameSubscription reports whether the first protocols of two consumer protocol lists name the same topics. It ignores the rest of the metadata, such
// as the owned partitions, which changes with every rebalance.
func sameSubscription(a, b []protocol) bool {
	if len(a) != len(b) || len(a) == 0 || a[0].name != b[0].name {
		return false
	}
	return bytes.Equal(topicsPart(a[0].metadata), topicsPart(b[0].metadata))
}

// topicsPart returns the topic list of a serialized ConsumerProtocolSubscription, or all of b if b is not a subscription.
func topicsPart(b []byte) []byte {
	end := 6
	if !eachTopic(b, func(topic string) { end += 2 + len(topic) }) {
		return b
	}
	return b[2:end]
}

// eachTopic calls f for each topic of a ConsumerProtocolSubscription. Every version starts with an int16 version and an array of strings. The number
// of iterations is bounded by len(b). eachTopic reports whether b is a valid subscription.
func eachTopic(b []byte, f func(string)) bool {
	r := kbin.Reader{Src: b}
	version, n := r.Int16(), r.Int32()
	if version < 0 || n < 0 {
		return false
	}
	for ; n > 0 && r.Ok(); n-- {
		if topic := r.String(); r.Ok() {
			f(topic)
		}
	}
	return r.Ok()
}
