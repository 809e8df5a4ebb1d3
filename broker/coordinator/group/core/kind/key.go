package kind

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"
)

// Type is the type of a record in __consumer_offsets. It is the first field of the key (CoordinatorRecordType).
type Type uint16

// Key is the key of a group's record.
type Key struct {
	Type  Type
	Group string
	// Part is the member ID or regular expression that the record refers to. It is empty for record types that describe the whole group.
	Part string
}

// parted marks the record types whose keys have a Part.
var parted = [...]bool{5: true, 7: true, 8: true, 10: true, 13: true, 14: true, 16: true, 19: true, 21: true, 22: true}

// HasPart reports whether the keys of a type have a Part.
func (t Type) HasPart() bool { return int(t) < len(parted) && parted[t] }

// Parts describes a group's records of one type. If HasPart is true, the type has one record for each member or expression in Of.
type Parts struct {
	Type Type
	Of   []string
}

// Keys returns the keys of all of a group's records, with the types in the given order.
func Keys(group string, all []Parts) []Key {
	var keys []Key
	for _, p := range all {
		if !p.Type.HasPart() {
			keys = append(keys, Key{Type: p.Type, Group: group})
		}
		for _, part := range p.Of {
			keys = append(keys, Key{Type: p.Type, Group: group, Part: part})
		}
	}
	return keys
}

// Append appends the encoded key to dst.
func (k Key) Append(dst []byte) []byte {
	dst = slices.Grow(dst, 6+len(k.Group)+len(k.Part))
	dst = kbin.AppendString(binary.BigEndian.AppendUint16(dst, uint16(k.Type)), k.Group)
	if k.Type.HasPart() {
		dst = kbin.AppendString(dst, k.Part)
	}
	return dst
}

// ReadKey decodes the key of a group's record.
func ReadKey(b []byte) (Key, error) {
	r := kbin.Reader{Src: b}
	k := Key{Type: Type(r.Uint16()), Group: r.String()}
	if k.Type.HasPart() {
		k.Part = r.String()
	}
	if !r.Ok() || len(r.Src) > 0 {
		return Key{}, fmt.Errorf("invalid record key of type %d and length %d", k.Type, len(b))
	}
	return k, nil
}
