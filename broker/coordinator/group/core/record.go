package core

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group/core/kind"
	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/internal/kafka"
	wire "kvorum/protocol"
	"kvorum/protocol/owntag"
)

// The record types that classic groups use in __consumer_offsets. The type is the first two bytes of the key (CoordinatorRecordType). This file does
// not handle the types of other group protocols.
const (
	keyLegacyOffset = 0
	keyOffset       = 1
	keyGroup        = 2
)

// The value versions that Apache Kafka 4.3 writes. A commit with an explicit expiry time uses the only version that has that field.
const (
	offsetVersion         = 4
	offsetExpiringVersion = 1
	groupVersion          = 3
)

// offsetRef identifies a committed offset.
type offsetRef struct {
	group, topic string
	partition    kafka.PartitionID
}

// key returns the record key of the offset. As a string, it is also the offset's key in the State, where the offsets of one group and topic are
// adjacent.
func (r offsetRef) key() []byte {
	k := kmsg.OffsetCommitKey{Version: keyOffset, Group: r.group, Topic: r.topic, Partition: int32(r.partition)}
	return k.AppendTo(make([]byte, 0, 10+len(r.group)+len(r.topic)))
}

// noopGroupID is the group in the key of the record that NoopRecord returns. The key has an empty topic name, for which no client can commit an offset.
const noopGroupID = "__kvorum_nobody"

// NoopRecord returns a record that has no effect in kvorum or in Apache Kafka. It is a tombstone for an offset of a group that does not exist. A
// coordinator writes it to prove that it is the leader.
func NoopRecord() logcore.Record { return logcore.Record{Key: offsetRef{group: noopGroupID}.key()} }

// offsetPrefix returns the common prefix of a group's offset keys.
func offsetPrefix(group string) string {
	b := binary.BigEndian.AppendUint16(make([]byte, 0, 4+len(group)), keyOffset)
	b = binary.BigEndian.AppendUint16(b, uint16(len(group)))
	return string(append(b, group...))
}

// groupKey returns the record key of a group's metadata.
func groupKey(id string) []byte {
	k := kmsg.GroupMetadataKey{Version: keyGroup, Group: id}
	return k.AppendTo(make([]byte, 0, 4+len(id)))
}

// Committed is one committed offset.
type Committed struct {
	Offset      kafka.Offset
	LeaderEpoch kafka.LeaderEpoch // -1 if unknown
	Metadata    string
	CommitMs    int64
	ExpireMs    int64         // -1 means that offsets.retention.minutes applies
	TopicID     kafka.TopicID // zero if the record version has no topic ID
	At          kafka.Offset  // offset of the record in __consumer_offsets
	Evidence    Evidence
}

// value encodes the offset like Apache Kafka 4.3 (GroupCoordinatorRecordHelpers.newOffsetCommitRecord).
func (c *Committed) value() []byte {
	v := kmsg.OffsetCommitValue{
		Version: offsetVersion, Offset: int64(c.Offset), LeaderEpoch: int32(c.LeaderEpoch), Metadata: c.Metadata,
		CommitTimestamp: c.CommitMs, ExpireTimestamp: c.ExpireMs, TopicID: c.TopicID,
	}
	if c.ExpireMs != -1 {
		v.Version = offsetExpiringVersion
	}
	if c.Evidence != (Evidence{}) {
		v.UnknownTags.Set(owntag.CommitEvidence, c.Evidence.encode())
	}
	return v.AppendTo(make([]byte, 0, 48+len(c.Metadata)))
}

// parseCommitted decodes a value of any version, 0 to 4.
func parseCommitted(value []byte, at kafka.Offset) (*Committed, error) {
	var v kmsg.OffsetCommitValue
	if err := wire.StoredOffset.Read(value, offsetVersion, &v); err != nil {
		return nil, err
	}
	c := &Committed{
		Offset: kafka.Offset(v.Offset), LeaderEpoch: kafka.NoEpoch, Metadata: v.Metadata,
		CommitMs: v.CommitTimestamp, ExpireMs: -1, TopicID: v.TopicID, At: at,
	}
	if v.Version >= 3 {
		c.LeaderEpoch = kafka.LeaderEpoch(v.LeaderEpoch)
	}
	if v.Version == 1 {
		c.ExpireMs = v.ExpireTimestamp
	}
	if field, ok := wire.Tagged(&v.UnknownTags, owntag.CommitEvidence); ok {
		var err error
		if c.Evidence, err = parseEvidence(field); err != nil {
			return nil, err
		}
	}
	return c, nil
}

// record encodes the group's metadata like Apache Kafka 4.3 (GroupCoordinatorRecordHelpers.newGroupMetadataRecord).
func (g *group) record() logcore.Record {
	v := kmsg.GroupMetadataValue{
		Version: groupVersion, ProtocolType: g.protocolType, Generation: g.generation, Protocol: g.protocol,
		CurrentStateTimestamp: g.sinceMs,
	}
	if g.leader != "" {
		v.Leader = &g.leader
	}
	for _, m := range g.all() {
		v.Members = append(v.Members, kmsg.GroupMetadataValueMember{
			MemberID: m.id, InstanceID: m.instance, ClientID: m.clientID, ClientHost: m.clientHost,
			RebalanceTimeoutMillis: m.rebalanceTimeoutMs, SessionTimeoutMillis: m.sessionTimeoutMs,
			Subscription: m.metadata(g.protocol), Assignment: m.assignment,
		})
	}
	return logcore.Record{Key: groupKey(g.id), Value: v.AppendTo(nil)}
}

// parseGroup decodes a group metadata record. The group is Stable if it has members and Empty otherwise (GroupMetadataManager.replay). The result
// does not reference value.
func parseGroup(id string, value []byte) (*group, error) {
	v := kmsg.NewGroupMetadataValue()
	if err := wire.StoredGroup.Read(value, groupVersion+1, &v); err != nil {
		return nil, err
	}
	g := newGroup(id, -1)
	g.generation, g.protocolType, g.protocol = v.Generation, v.ProtocolType, v.Protocol
	if v.Version >= 2 {
		g.sinceMs = v.CurrentStateTimestamp
	}
	if len(v.Members) > 0 {
		g.phase = Stable
	}
	g.leader = kind.Text(v.Leader)
	for i := range v.Members {
		r := &v.Members[i]
		if v.Version < 1 || r.RebalanceTimeoutMillis == -1 {
			r.RebalanceTimeoutMillis = r.SessionTimeoutMillis
		}
		if r.InstanceID != nil {
			if other, ok := g.static.Get(*r.InstanceID); ok {
				return nil, fmt.Errorf("members %s and %s have the same instance ID %s", other, r.MemberID, *r.InstanceID)
			}
		}
		g.add(&member{
			id: r.MemberID, instance: r.InstanceID, clientID: r.ClientID, clientHost: r.ClientHost,
			rebalanceTimeoutMs: r.RebalanceTimeoutMillis, sessionTimeoutMs: r.SessionTimeoutMillis,
			protocols: []protocol{{kind.Text(v.Protocol), bytes.Clone(r.Subscription)}}, assignment: bytes.Clone(r.Assignment),
		})
	}
	g.leaderless = v.Leader == nil && len(v.Members) > 0
	g.computeSubscribedTopics()
	return g, nil
}

// parseOffsetKey decodes an offset key from the State. It panics if the key is invalid.
func parseOffsetKey(key string) offsetRef {
	ref, err := readOffsetKey(key)
	if err != nil {
		panic(fmt.Sprintf("group: invalid offset key %q in state: %v", key, err))
	}
	return ref
}
