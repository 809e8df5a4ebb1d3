package core

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kbin"

	"kvorum/broker/coordinator/group/core/kind"
	logcore "kvorum/broker/coordinator/statelog/core"
)

// Earlier releases accepted an instance ID or client ID that made the member ID longer than maxString. The 16-bit length of that ID is
// negative in the record, so neither those releases nor Apache Kafka can load the partition. Such a member cannot send its ID in any
// request, so it never took part in its group. See docs/operate/coordinator-recovery.md.

var _ logcore.Repairer = (*Core)(nil)

// Repair implements core.Repairer. In the record of a classic group it shortens the overlong IDs, and the members expire with their
// sessions. It skips the records that are keyed by an overlong ID, which exist if the group was converted to the consumer protocol.
func (s *State) Repair(r logcore.Record) ([]logcore.Record, bool) {
	key := idRepair{in: kbin.Reader{Src: r.Key}}
	switch t := kind.Type(key.in.Uint16()); {
	case t == keyGroup:
		value, ok := repairGroup(r.Value)
		return []logcore.Record{{Key: r.Key, Value: value}}, ok
	case t.HasPart() && groupTypeOf(t) == consumers:
		key.text()
		key.memberID()
		return nil, key.repaired()
	}
	return nil, false
}

// repairGroup copies a GroupMetadataValue of groupVersion, with its overlong member IDs shortened.
func repairGroup(value []byte) ([]byte, bool) {
	if len(value) < 2 || binary.BigEndian.Uint16(value) != groupVersion {
		return nil, false
	}
	v := idRepair{in: kbin.Reader{Src: value}}
	v.fixed(2)   // version
	v.text()     // protocol type
	v.fixed(4)   // generation
	v.text()     // protocol
	v.memberID() // leader
	v.fixed(8)   // state timestamp
	for members := v.count(); members > 0 && v.in.Ok(); members-- {
		v.memberID()
		v.text()           // instance ID
		v.text()           // client ID
		v.text()           // client host
		v.fixed(8)         // rebalance and session timeouts
		v.fixed(v.count()) // subscription
		v.fixed(v.count()) // assignment
	}
	return v.out, v.repaired()
}

// idRepair copies the fields of a record from in to out.
type idRepair struct {
	in        kbin.Reader
	out       []byte
	shortened bool
}

// repaired reports whether the input was consumed exactly and contained an overlong member ID.
func (r *idRepair) repaired() bool { return r.shortened && r.in.Ok() && len(r.in.Src) == 0 }

func (r *idRepair) fixed(size int) { r.out = append(r.out, r.in.Span(size)...) }

// count copies the length of an array or of a byte string.
func (r *idRepair) count() int {
	n := r.in.Int32()
	r.out = kbin.AppendInt32(r.out, n)
	return int(n)
}

// text copies a nullable string.
func (r *idRepair) text() {
	n := r.in.Int16()
	r.out = kbin.AppendInt16(r.out, n)
	if n != -1 {
		r.fixed(int(n))
	}
}

// memberID copies a nullable member ID. It removes the leading bytes of an overlong ID, which preserves the UUID that makes the ID unique.
func (r *idRepair) memberID() {
	ahead := r.in
	size := int(ahead.Uint16())
	if size <= maxString || size > maxString+idSuffixSize {
		r.text()
		return
	}
	ahead.Span(size - maxString)
	r.in, r.shortened = ahead, true
	r.out = kbin.AppendInt16(r.out, maxString)
	r.fixed(maxString)
}
