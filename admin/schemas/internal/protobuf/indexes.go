package protobuf

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"kvorum/admin/schemas/internal/jsonvalue"
)

var errIndexes = errors.New("missing or invalid Protobuf message indexes")

// Indexes reads the message indexes that Confluent's serializers write to identify a record's message type. The first index is the position of a
// message in the file, and each further index is the position of a nested message. rest is the remaining data.
func Indexes(data []byte) (indexes []int, rest []byte, err error) {
	count, n := binary.Varint(data)
	if n <= 0 || count < 0 || count > maxNested {
		return nil, nil, errIndexes
	}
	data = data[n:]
	for range count {
		index, n := binary.Varint(data)
		if n <= 0 || index < 0 || index > math.MaxInt32 {
			return nil, nil, errIndexes
		}
		indexes, data = append(indexes, int(index)), data[n:]
	}
	if count == 0 { // A count of 0 is shorthand for the first message, the most common case.
		indexes = []int{0}
	}
	return indexes, data, nil
}

// errEdition rejects files that use editions, whose features can change the wire encoding of fields.
var errEdition = errors.New("encoding does not support Protobuf editions: use syntax = \"proto2\" or \"proto3\"")

// Message returns the indexes of the named message, for encoding. The name can include the package and the enclosing messages: shop.Order, Order or
// Order.Line. If several messages match, the outermost is used. An empty name selects the first message.
func (s *Schema) Message(name string) (indexes []int, err error) {
	if s.edition {
		return nil, errEdition
	}
	if name == "" {
		if len(s.messages) == 0 {
			return nil, errors.New("the .proto file has no message")
		}
		return []int{0}, nil
	}
	var names []string
	var found [][]int
	var walk func(all []*message, in []int)
	walk = func(all []*message, in []int) {
		for i, m := range all {
			at := append(slices.Clip(in), i)
			if m.entry {
				continue
			}
			if strings.HasSuffix("."+string(m.FullName()), "."+name) {
				found = append(found, at)
			}
			names = append(names, string(m.FullName()))
			walk(m.inner, at)
		}
	}
	walk(s.messages, nil)
	if len(found) == 0 {
		return nil, fmt.Errorf("message %s not found in the .proto file: use %s", name, jsonvalue.OneOf(names))
	}
	return slices.MinFunc(found, func(a, b []int) int { return len(a) - len(b) }), nil
}

// AppendIndexes appends the message indexes in the format that Indexes reads.
func AppendIndexes(to []byte, indexes []int) []byte {
	if len(indexes) == 1 && indexes[0] == 0 {
		return append(to, 0)
	}
	to = binary.AppendVarint(to, int64(len(indexes)))
	for _, i := range indexes {
		to = binary.AppendVarint(to, int64(i))
	}
	return to
}

// at returns the message that the indexes identify.
func (s *Schema) at(indexes []int) (*message, error) {
	messages, m := s.messages, (*message)(nil)
	for _, i := range indexes {
		if i >= len(messages) {
			return nil, fmt.Errorf("the .proto file has no message %v", indexes)
		}
		m = messages[i]
		messages = m.inner
	}
	if m == nil {
		return nil, errIndexes
	}
	return m, nil
}
