package share

import (
	"github.com/twmb/franz-go/pkg/kbin"

	"kvorum/broker/coordinator/group/core/kind"
	"kvorum/protocol/tagged"
)

// The record types of a share group.
const (
	typeMember       kind.Type = 10
	typeGroup        kind.Type = 11
	typeTarget       kind.Type = 12
	typeMemberTarget kind.Type = 13
	typeCurrent      kind.Type = 14
	typeProgress     kind.Type = 15
)

// Types lists all record types of a share group.
var Types = []kind.Type{typeMember, typeGroup, typeTarget, typeMemberTarget, typeCurrent, typeProgress}

// groupValue encodes the group metadata record, which has the group epoch and the metadata hash of the subscribed topics.
func groupValue(epoch int32, hash int64) []byte {
	return append(kbin.AppendInt64(kbin.AppendInt32(kind.NewValue(), epoch), hash), 0)
}

func readGroup(b []byte) (epoch int32, hash int64, err error) {
	err = kind.Decode(b, func(r *kbin.Reader) {
		epoch, hash = r.Int32(), r.Int64()
		tagged.Skip(r)
	})
	return epoch, hash, err
}

// metadata encodes the value of the member's metadata record.
func (m *Member) metadata() []byte {
	b := kbin.AppendCompactNullableString(kind.NewValue(), m.Rack)
	b = kbin.AppendCompactString(kbin.AppendCompactString(b, m.ClientID), m.ClientHost)
	return append(kind.AppendList(b, m.Topics, kbin.AppendCompactString), 0)
}

// readMetadata decodes a member metadata value into m.
func (m *Member) readMetadata(b []byte) error {
	return kind.Decode(b, func(r *kbin.Reader) {
		m.Rack, m.ClientID, m.ClientHost = r.CompactNullableString(), r.CompactString(), r.CompactString()
		m.Topics = kind.SortedSet(kind.ReadStrings(r))
		tagged.Skip(r)
	})
}

// current encodes the value of the member's current assignment record.
func (m *Member) current() []byte {
	b := kbin.AppendInt32(kbin.AppendInt32(kind.NewValue(), m.Epoch), m.Previous)
	return append(kind.AppendTopics(kbin.AppendInt8(b, m.State), m.Assigned), 0)
}

// readCurrent decodes a current assignment value or its tombstone into m.
func (m *Member) readCurrent(b []byte) error {
	if b == nil {
		m.Epoch, m.Previous, m.Assigned = kind.Leaving, kind.Leaving, nil
		return nil
	}
	return kind.Decode(b, func(r *kbin.Reader) {
		m.Epoch, m.Previous, m.State = r.Int32(), r.Int32(), r.Int8()
		m.Assigned = ordered(kind.ReadTopics(r))
		tagged.Skip(r)
	})
}
