package core

import (
	"bytes"
	"encoding/binary"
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
	for _, p := range protocols {
		if g.allSupport(p.name) {
			return true
		}
	}
	return false
}

// allSupport reports whether every member supports a protocol.
func (g *group) allSupport(name string) bool {
	n, _ := g.known.Get(name)
	return n == g.members.Len()
}

// countProtocols adjusts the number of supporting members of each protocol by the given amount.
func (g *group) countProtocols(protocols []protocol, by int) {
	for i, p := range protocols {
		if hasProtocol(protocols[:i], p.name) {
			continue
		}
		n, _ := g.known.Get(p.name)
		if n += by; n == 0 {
			g.known.Delete(p.name)
		} else {
			g.known.Set(p.name, n)
		}
	}
}

func hasProtocol(protocols []protocol, name string) bool {
	for _, p := range protocols {
		if p.name == name {
			return true
		}
	}
	return false
}

// selectProtocol selects the group's protocol. Each member votes for the first of its protocols that all members support, and the protocol with the most
// votes wins. Ties are broken by name, so that a replay selects the same protocol.
func (g *group) selectProtocol() *string {
	votes := make(map[string]int)
	g.members.Scan(func(_ string, m *member) bool {
		for _, p := range m.protocols {
			if g.allSupport(p.name) {
				votes[p.name]++
				break
			}
		}
		return true
	})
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
	if len(protocols) != len(m.protocols) {
		return false
	}
	for i, p := range protocols {
		if p.name != m.protocols[i].name || !bytes.Equal(p.metadata, m.protocols[i].metadata) {
			return false
		}
	}
	return true
}

// computeSubscribedTopics computes the topics that the members subscribe to. The topics are unknown if the group does not use the consumer protocol
// type or if a subscription cannot be parsed (ClassicGroup.computeSubscribedTopics).
func (g *group) computeSubscribedTopics() {
	g.topics, g.topicsKnown = newTree[struct{}](), g.protocolType == consumerType
	if !g.topicsKnown || g.members.Len() == 0 {
		return
	}
	g.members.Scan(func(_ string, m *member) bool {
		g.topicsKnown = g.protocol != nil && eachTopic(m.metadata(g.protocol), func(topic string) { g.topics.Set(topic, struct{}{}) })
		return g.topicsKnown
	})
	if !g.topicsKnown {
		g.topics = newTree[struct{}]()
	}
}

// subscribed reports whether the group is subscribed to the topic. A group of consumers whose subscriptions are unknown is assumed to be subscribed
// to every topic.
func (g *group) subscribed(topic string) bool {
	if g.topicsKnown {
		_, reads := g.topics.Get(topic)
		return reads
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
	if len(b) < 6 {
		return false
	}
	n := int32(binary.BigEndian.Uint32(b[2:]))
	if int16(binary.BigEndian.Uint16(b)) < 0 || n < 0 {
		return false
	}
	for b = b[6:]; n > 0; n-- {
		if len(b) < 2 {
			return false
		}
		length := int(int16(binary.BigEndian.Uint16(b)))
		if length < 0 || len(b) < 2+length {
			return false
		}
		f(string(b[2 : 2+length]))
		b = b[2+length:]
	}
	return true
}
