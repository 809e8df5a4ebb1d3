package consumer

import (
	"encoding/binary"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group/core/assignor"
	"kvorum/broker/coordinator/group/core/kind"
	"kvorum/protocol/errcode"
)

// Upgraded converts a classic group member into a consumer group member whose epoch is the given generation. assigned is the assignment from the
// group leader, and protocol selects the metadata to use. The returned target equals the member's assignment (ConsumerGroup.fromClassicGroup).
func Upgraded(m *Member, generation int32, protocol string, assigned []byte, topics *kind.Topics) (*Member, []assignor.Topic, error) {
	i := slices.IndexFunc(m.Classic.Protocols, func(p Protocol) bool { return p.Name == protocol })
	var reported kmsg.ConsumerMemberMetadata
	var decoded kmsg.ConsumerMemberAssignment // stays empty if the member has joined but has no assignment yet
	switch {
	case i < 0, reported.ReadFrom(m.Classic.Protocols[i].Metadata) != nil, len(assigned) > 0 && decoded.ReadFrom(assigned) != nil:
		return nil, nil, errcode.New(errcode.GroupIDNotFound, "the embedded consumer protocol is malformed.")
	case len(decoded.UserData) > 0:
		return nil, nil, errcode.New(errcode.GroupIDNotFound, "an unsupported custom assignor is in use. Please refer to the documentation or switch to a "+
			"default assignor before re-attempting the upgrade.")
	}
	up := *m
	up.Epoch, up.Previous, up.State, up.Topics, up.Expression = generation, generation, Stable, kind.SortedSet(reported.Topics), new("")
	if kind.Text(reported.Rack) != "" {
		up.Rack = reported.Rack
	}
	var target []assignor.Topic
	for _, p := range decoded.Topics {
		if topic := topics.Named(p.Topic); topic != nil && len(p.Partitions) > 0 {
			target = append(target, assignor.Topic{ID: topic.ID, Partitions: kind.SortedSet(p.Partitions)})
		}
	}
	target = merged(target) // some assignors repeat the topic for each partition
	for _, t := range target {
		up.Assigned = append(up.Assigned, Held{t.ID, t.Partitions, slices.Repeat([]int32{generation}, len(t.Partitions))})
	}
	return &up, target, nil
}

// WriteUpgraded writes the records of a consumer group that was converted from a classic group, using the generation as the epoch. If the classic group
// had a rebalance pending, or its leader died before it saw new partitions, WriteUpgraded writes a metadata hash that does not match. The first heartbeat
// then bumps the epoch.
func (g *Group) WriteUpgraded(t *kind.Turn, generation int32, rebalance bool, members []*Member, targets [][]assignor.Topic) {
	write := func(of kind.Type, value func(i int) []byte) {
		for i, m := range members {
			t.Write(kind.Key{Type: of, Group: g.id, Part: m.ID}, value(i))
		}
	}
	write(typeMember, func(i int) []byte { return members[i].metadata() })
	hash := int64(0)
	if !rebalance && g.allAssigned(t.Topics, targets) {
		hash = t.Topics.Hash(g.topics.Keys())
	}
	t.Write(kind.Key{Type: typeGroup, Group: g.id}, kind.EpochValue(generation, hash))
	write(typeMemberTarget, func(i int) []byte { return kind.TopicsValue(targets[i]) })
	t.Write(kind.Key{Type: typeTarget, Group: g.id}, kind.EpochValue(generation, 0))
	write(typeCurrent, func(i int) []byte { return members[i].current() })
	for _, m := range members {
		g.resetSession(t, m)
	}
}

// allAssigned reports whether targets contains as many partitions as the subscribed topics have.
func (g *Group) allAssigned(topics *kind.Topics, targets [][]assignor.Topic) bool {
	left := 0
	for _, name := range g.topics.Keys() {
		if topic := topics.Named(name); topic != nil {
			left += topic.PartitionCount()
		}
	}
	for _, t := range slices.Concat(targets...) {
		left -= len(t.Partitions)
	}
	return left == 0
}

// Epoch returns the group epoch.
func (c *Downgrade) Epoch() int32 { return c.epoch }

// Each calls f with each member of a group that is being converted to a classic group, and with a function that encodes the member's assignment.
func (c *Downgrade) Each(topics *kind.Topics, f func(m *Member, assignment func(protocol string) []byte)) {
	for id, m := range c.members.Scan {
		target := c.target.Of.Find(id)
		f(m, func(protocol string) []byte {
			of := *m.Classic
			if i := slices.IndexFunc(of.Protocols, func(p Protocol) bool { return p.Name == protocol }); i > 0 {
				of.Protocols = of.Protocols[i:]
			}
			return of.assignment(topics, ordered(target))
		})
	}
}

// topicsOf returns partitions without their assignment epochs.
func topicsOf(list []Held) []assignor.Topic {
	topics := make([]assignor.Topic, 0, len(list))
	for _, h := range list {
		topics = append(topics, assignor.Topic{ID: h.ID, Partitions: h.Partitions})
	}
	return topics
}

// assignment encodes partitions for a classic member, using the version of the member's first protocol metadata.
func (c *Classic) assignment(topics *kind.Topics, partitions []assignor.Topic) []byte {
	a := kmsg.NewConsumerMemberAssignment()
	if metadata := c.Protocols[0].Metadata; len(metadata) >= 2 {
		a.Version = max(0, min(int16(binary.BigEndian.Uint16(metadata)), latestAssignmentVersion))
	}
	for _, t := range partitions {
		if topic := topics.Topic(t.ID); topic != nil {
			a.Topics = append(a.Topics, kmsg.ConsumerMemberAssignmentTopic{Topic: topic.Name, Partitions: t.Partitions})
		}
	}
	return a.AppendTo(nil)
}

// latestAssignmentVersion is the latest version of ConsumerProtocolAssignment.
const latestAssignmentVersion = 3
