package consumer

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"

	"kvorum/broker/coordinator/group/core/kind"
	"kvorum/protocol/tagged"
)

// The record types of a consumer group.
const (
	typeGroup        kind.Type = 3
	typeTopics       kind.Type = 4 // written up to Apache Kafka 4.0; replaced by the hash in typeGroup
	typeMember       kind.Type = 5
	typeTarget       kind.Type = 6
	typeMemberTarget kind.Type = 7
	typeCurrent      kind.Type = 8
	typeExpression   kind.Type = 16
)

// Types lists all record types of a consumer group.
var Types = []kind.Type{typeGroup, typeTopics, typeMember, typeTarget, typeMemberTarget, typeCurrent, typeExpression}

// memberTypes lists the record types of one member in deletion order.
var memberTypes = []kind.Type{typeCurrent, typeMemberTarget, typeMember}

// metadata encodes the value of the member's metadata record.
func (m *Member) metadata() []byte {
	b := kbin.AppendCompactNullableString(kind.NewValue(), m.Instance)
	b = kbin.AppendCompactNullableString(b, m.Rack)
	b = kbin.AppendCompactString(b, m.ClientID)
	b = kbin.AppendCompactString(b, m.ClientHost)
	b = kind.AppendList(b, m.Topics, kbin.AppendCompactString)
	b = kbin.AppendCompactNullableString(b, m.Expression)
	b = kbin.AppendInt32(b, m.RebalanceTimeoutMs)
	b = kbin.AppendCompactNullableString(b, m.Assignor)
	if m.Classic != nil && m.Classic.SessionTimeoutMs == 0 && len(m.Classic.Protocols) == 0 {
		return append(b, 0)
	}
	// A missing tag decodes as a classic member, so consumer protocol members write the tag too.
	return tagged.Append(append(b, 1), 0, m.Classic.value())
}

func (c *Classic) value() []byte {
	if c == nil {
		return []byte{0}
	}
	b := kbin.AppendInt32([]byte{1}, c.SessionTimeoutMs)
	b = kbin.AppendCompactArrayLen(b, len(c.Protocols))
	for _, p := range c.Protocols {
		b = kbin.AppendCompactBytes(kbin.AppendCompactString(b, p.Name), p.Metadata)
		b = append(b, 0)
	}
	return append(b, 0)
}

// readMetadata decodes a member metadata value into m.
func (m *Member) readMetadata(b []byte) error {
	return kind.Decode(b, func(r *kbin.Reader) {
		m.Instance, m.Rack = r.CompactNullableString(), r.CompactNullableString()
		m.ClientID, m.ClientHost = r.CompactString(), r.CompactString()
		m.Topics = kind.SortedSet(kind.ReadStrings(r))
		m.Expression, m.RebalanceTimeoutMs, m.Assignor = r.CompactNullableString(), r.Int32(), r.CompactNullableString()
		m.Classic = new(Classic)
		tagged.Read(r, func(tag uint32, v *kbin.Reader) {
			if tag == 0 {
				m.Classic = readClassic(v)
			}
		})
	})
}

func readClassic(r *kbin.Reader) *Classic {
	if r.Int8() <= 0 {
		return nil
	}
	c := &Classic{SessionTimeoutMs: r.Int32(), Protocols: kind.ReadStructs(r, readProtocol)}
	tagged.Skip(r)
	return c
}

func readProtocol(r *kbin.Reader) Protocol {
	return Protocol{r.CompactString(), slices.Clone(r.CompactBytes())}
}

// current encodes the value of the member's current assignment record.
func (m *Member) current() []byte {
	const overhead = 32 // upper bound of the header size and of the per-topic overhead, in bytes
	size := overhead
	for _, list := range [][]Held{m.Assigned, m.Revoking} {
		for _, h := range list {
			size += overhead + 8*len(h.Partitions)
		}
	}
	b := kbin.AppendInt32(append(make([]byte, 0, size), kind.NewValue()...), m.Epoch)
	b = kbin.AppendInt8(kbin.AppendInt32(b, m.Previous), int8(m.State))
	return append(appendHeld(appendHeld(b, m.Assigned), m.Revoking), 0)
}

// readCurrent decodes a current assignment value or its tombstone into m.
func (m *Member) readCurrent(b []byte) error {
	if b == nil {
		m.Epoch, m.Previous, m.Assigned, m.Revoking = kind.Leaving, kind.Leaving, nil, nil
		return nil
	}
	return kind.Decode(b, func(r *kbin.Reader) {
		m.Epoch, m.Previous, m.State = r.Int32(), r.Int32(), State(r.Int8())
		if m.State < Stable || m.State > Unreleased {
			m.State = unknown
		}
		m.Assigned, m.Revoking = readHeld(r, m.Epoch), readHeld(r, m.Epoch)
		tagged.Skip(r)
	})
}

func appendHeld(b []byte, list []Held) []byte {
	b = kbin.AppendCompactArrayLen(b, len(list))
	for _, h := range list {
		b = kind.AppendNumbers(kbin.AppendUuid(b, h.ID), h.Partitions)
		b = kind.AppendNumbersTag(append(b, 1), 0, h.Epochs)
	}
	return b
}

// readHeld decodes partitions and their assignment epochs. Apache Kafka before 4.3 did not write assignment epochs, so they default to the member
// epoch.
func readHeld(r *kbin.Reader, epoch int32) []Held {
	var list []Held
	n := r.CompactArrayLen()
	if n > 0 && r.Ok() {
		const minTopicSize = 18 // minimum encoded size of a topic, in bytes
		list = make([]Held, 0, min(int(n), len(r.Src)/minTopicSize))
	}
	for ; n > 0 && r.Ok(); n-- {
		h := Held{ID: r.Uuid(), Partitions: kind.ReadNumbers(r)}
		tagged.Read(r, func(tag uint32, v *kbin.Reader) {
			if tag == 0 {
				h.Epochs = kind.ReadNumbers(v)
			}
		})
		if len(h.Epochs) != len(h.Partitions) {
			h.Epochs = slices.Repeat([]int32{max(epoch, 0)}, len(h.Partitions))
		}
		if len(h.Partitions) > 0 {
			list = append(list, h.sorted())
		}
	}
	slices.SortFunc(list, func(a, b Held) int { return a.ID.Compare(b.ID) })
	return list
}

// sorted returns h with its partitions in ascending order. Apache Kafka writes them in arbitrary order.
func (h Held) sorted() Held {
	if slices.IsSorted(h.Partitions) {
		return h
	}
	order := make([]int, len(h.Partitions))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(i, j int) int { return cmp.Compare(h.Partitions[i], h.Partitions[j]) })
	ordered := Held{ID: h.ID}
	for _, i := range order {
		ordered.Partitions, ordered.Epochs = append(ordered.Partitions, h.Partitions[i]), append(ordered.Epochs, h.Epochs[i])
	}
	return ordered
}

// Resolved holds the topics that a regular expression matches.
type Resolved struct {
	Topics []string // ascending
	// Offset is the metadata offset of the lookup, and AtMs is its time.
	Offset, AtMs int64
}

func (e *Resolved) value() []byte {
	b := kind.AppendList(kind.NewValue(), e.Topics, kbin.AppendCompactString)
	return append(kbin.AppendInt64(kbin.AppendInt64(b, e.Offset), e.AtMs), 0)
}

func readResolved(r *kbin.Reader) *Resolved {
	return &Resolved{Topics: kind.SortedSet(kind.ReadStrings(r)), Offset: r.Int64(), AtMs: r.Int64()}
}
