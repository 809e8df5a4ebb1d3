package core

import (
	"maps"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group/core/kind"
	"kvorum/protocol/rebalancelog"
)

// staticRejoinCause returns the reason why a stable group must rebalance when a static member rejoins, or nil if the current assignment is still valid. before
// is the member's previous instance, and wasLeader reports whether that instance was the group leader.
//
// Apache Kafka checks only the selected protocol. As a result, topics that the member added to its subscription during the restart are not consumed
// (KAFKA-12759). Partitions that were created while the leader was down are not consumed either, because the returning leader compares the topics
// with the metadata that it sees at startup and not with the assignment (KAFKA-13435).
func (t *step) staticRejoinCause(g *group, before, m *member, wasLeader bool) *rebalancelog.Cause {
	changed := m.cause(rebalancelog.Changed, "")
	switch {
	case !kind.Same(g.selectProtocol(), g.protocol):
		changed.Detail = "static member restarted"
		return &changed
	case g.protocolType != consumerType:
		return nil
	case !maps.Equal(topicsOf(before.metadata(g.protocol)), topicsOf(m.metadata(g.protocol))):
		return &changed
	}
	if topic := g.unassigned(t.env.Config.Topics); wasLeader && topic != "" {
		return &rebalancelog.Cause{Why: rebalancelog.Topics, Detail: topic + " has unassigned partitions"}
	}
	return nil
}

// topicsOf returns the topics of a ConsumerProtocolSubscription, as far as it can be parsed.
func topicsOf(subscription []byte) map[string]bool {
	topics := map[string]bool{}
	eachTopic(subscription, func(topic string) { topics[topic] = true })
	return topics
}

// unassigned returns a subscribed topic whose partitions the leader has not all assigned. It returns "" if there is no such topic or if the
// assignments cannot be parsed.
func (g *group) unassigned(topics *kind.Topics) string {
	if !g.topicsKnown {
		return ""
	}
	assigned := map[string]int{}
	for _, m := range g.all() {
		var decoded kmsg.ConsumerMemberAssignment
		if len(m.assignment) > 0 && decoded.ReadFrom(m.assignment) != nil {
			return ""
		}
		for _, t := range decoded.Topics {
			assigned[t.Topic] += len(t.Partitions)
		}
	}
	for _, topic := range g.topics.Keys() {
		if meta := topics.Named(topic); meta != nil && assigned[topic] < meta.PartitionCount() {
			return topic
		}
	}
	return ""
}
