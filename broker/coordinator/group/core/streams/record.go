package streams

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group/core/kind"
	"kvorum/protocol/tagged"
)

// The record types of a streams group.
const (
	typeGroup        kind.Type = 17
	typeMember       kind.Type = 19
	typeTarget       kind.Type = 20
	typeMemberTarget kind.Type = 21
	typeCurrent      kind.Type = 22
	typeTopology     kind.Type = 23
)

// Types lists all record types of a streams group.
var Types = []kind.Type{typeGroup, typeMember, typeTarget, typeMemberTarget, typeCurrent, typeTopology}

// memberTypes lists the record types of one member in deletion order.
var memberTypes = []kind.Type{typeCurrent, typeMemberTarget, typeMember}

// none is the topology epoch that means that there is no topology.
const none = -1

// summary is the value of the group metadata record.
type summary struct {
	epoch int32
	hash  int64 // metadata hash of the required topics at the last epoch bump
	// validated is the topology epoch for which all required topics existed at that time.
	validated int32
	settings  []Pair // assignment configs that were last used, sorted by key
	// described is the topology epoch whose description is stored, and undescribed is the topology epoch whose description was rejected.
	described, undescribed int32
}

func newSummary() summary {
	return summary{epoch: 1, validated: none, described: none, undescribed: none}
}

// value encodes the summary and omits tagged fields that have their default value.
func (r *summary) value() []byte {
	var tags []byte
	n := uint32(0)
	add := func(tag uint32, value []byte) { tags, n = tagged.Append(tags, tag, value), n+1 }
	if r.validated != none {
		add(0, kbin.AppendInt32(nil, r.validated))
	}
	if len(r.settings) > 0 {
		add(1, appendPairs(nil, r.settings))
	}
	if r.described != none {
		add(2, kbin.AppendInt32(nil, r.described))
	}
	if r.undescribed != none {
		add(3, kbin.AppendInt32(nil, r.undescribed))
	}
	b := kbin.AppendInt64(kbin.AppendInt32(kind.NewValue(), r.epoch), r.hash)
	return append(kbin.AppendUvarint(b, n), tags...)
}

func readSummary(b []byte) (summary, error) {
	o := newSummary()
	err := kind.Decode(b, func(r *kbin.Reader) {
		o.epoch, o.hash = r.Int32(), r.Int64()
		tagged.Read(r, func(tag uint32, v *kbin.Reader) {
			switch tag {
			case 0:
				o.validated = v.Int32()
			case 1:
				o.settings = readPairs(v)
			case 2:
				o.described = v.Int32()
			case 3:
				o.undescribed = v.Int32()
			}
		})
	})
	return o, err
}

// metadata encodes the value of the member's metadata record.
func (m *Member) metadata() []byte {
	b := kbin.AppendCompactNullableString(kind.NewValue(), m.Instance)
	b = kbin.AppendCompactNullableString(b, m.Rack)
	b = kbin.AppendCompactString(kbin.AppendCompactString(b, m.ClientID), m.ClientHost)
	b = kbin.AppendInt32(kbin.AppendInt32(b, m.RebalanceTimeoutMs), m.TopologyEpoch)
	b = kbin.AppendCompactString(b, m.Process)
	if m.Endpoint == nil {
		b = kbin.AppendInt8(b, -1)
	} else {
		b = kbin.AppendCompactString(kbin.AppendInt8(b, 1), m.Endpoint.Host)
		b = append(kbin.AppendUint16(b, m.Endpoint.Port), 0)
	}
	return append(appendPairs(b, m.Tags), 0)
}

// readMetadata decodes a member metadata value into m.
func (m *Member) readMetadata(b []byte) error {
	return kind.Decode(b, func(r *kbin.Reader) {
		m.Instance, m.Rack = r.CompactNullableString(), r.CompactNullableString()
		m.ClientID, m.ClientHost = r.CompactString(), r.CompactString()
		m.RebalanceTimeoutMs, m.TopologyEpoch, m.Process = r.Int32(), r.Int32(), r.CompactString()
		if m.Endpoint = nil; r.Int8() >= 0 {
			m.Endpoint = &Endpoint{Host: r.CompactString(), Port: r.Uint16()}
			tagged.Skip(r)
		}
		m.Tags = readPairs(r)
		tagged.Skip(r)
	})
}

// current encodes the value of the member's current assignment record.
func (m *Member) current() []byte {
	b := kbin.AppendInt32(kbin.AppendInt32(kind.NewValue(), m.Epoch), m.Previous)
	b = kbin.AppendInt8(b, int8(m.State))
	return append(appendRoles(appendRoles(b, m.Assigned, true), m.Revoking, true), 0)
}

// readCurrent decodes a current assignment value or its tombstone into m.
func (m *Member) readCurrent(b []byte) error {
	if b == nil {
		m.Epoch, m.Previous, m.Assigned, m.Revoking = kind.Leaving, kind.Leaving, Roles{}, Roles{}
		return nil
	}
	return kind.Decode(b, func(r *kbin.Reader) {
		m.Epoch, m.Previous, m.State = r.Int32(), r.Int32(), State(r.Int8())
		if m.State < Stable || m.State > Unreleased {
			m.State = unknown
		}
		m.Assigned, m.Revoking = readRoles(r, max(m.Epoch, 0)), readRoles(r, max(m.Epoch, 0))
		tagged.Skip(r)
	})
}

// rolesValue encodes the value of a member's target assignment record.
func rolesValue(tasks Roles) []byte {
	return append(appendRoles(kind.NewValue(), tasks, false), 0)
}

func readTargetRoles(r *kbin.Reader) Roles { return readRoles(r, 0) }

// appendRoles appends the active, standby and warm-up task lists. If held is set, active tasks are written with their assignment epochs.
func appendRoles(b []byte, tasks Roles, held bool) []byte {
	for role := range roles {
		ids, i := taskIDs(tasks[role]), 0
		b = kbin.AppendCompactArrayLen(b, len(ids))
		for _, id := range ids {
			b = kind.AppendNumbers(kbin.AppendCompactString(b, id.SubtopologyID), id.Partitions)
			if role != Active || !held {
				b = append(b, 0)
				continue
			}
			epochs := make([]int32, len(id.Partitions))
			for j := range epochs {
				epochs[j] = tasks[role][i+j].Epoch
			}
			b = tagged.Append(append(b, 1), 0, kind.AppendNumbers(nil, epochs))
			i += len(epochs)
		}
	}
	return b
}

// readRoles decodes the active, standby and warm-up task lists. Apache Kafka before 4.3 did not write assignment epochs for active tasks, so they
// default to epoch.
func readRoles(r *kbin.Reader, epoch int32) (tasks Roles) {
	for role := range roles {
		for n := r.CompactArrayLen(); n > 0 && r.Ok(); n-- {
			id := kmsg.TaskIDs{SubtopologyID: r.CompactString(), Partitions: kind.ReadNumbers(r)}
			var epochs []int32
			tagged.Read(r, func(tag uint32, v *kbin.Reader) {
				if tag == 0 {
					epochs = kind.ReadNumbers(v)
				}
			})
			for i, partition := range id.Partitions {
				t := Task{Subtopology: id.SubtopologyID, Partition: partition}
				if role == Active && len(epochs) == len(id.Partitions) {
					t.Epoch = epochs[i]
				} else if role == Active {
					t.Epoch = epoch
				}
				tasks[role] = append(tasks[role], t)
			}
		}
		slices.SortFunc(tasks[role], compare)
		tasks[role] = slices.CompactFunc(tasks[role], func(a, b Task) bool { return compare(a, b) == 0 })
	}
	return tasks
}

func appendPairs(b []byte, pairs []Pair) []byte {
	b = kbin.AppendCompactArrayLen(b, len(pairs))
	for _, p := range pairs {
		b = append(kbin.AppendCompactString(kbin.AppendCompactString(b, p.Key), p.Value), 0)
	}
	return b
}

func readPairs(r *kbin.Reader) []Pair {
	return kind.ReadStructs(r, func(r *kbin.Reader) Pair { return Pair{r.CompactString(), r.CompactString()} })
}
