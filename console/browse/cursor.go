package browse

import (
	"encoding/base64"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"slices"
)

// unknown is the offset of a partition that has been unavailable since the first page.
const unknown = -1

// Cursor is a position between records in each selected partition, in partition order. The zero value is no position.
type Cursor struct {
	scope   scope
	offsets []int64
}

// IsZero reports whether c is the zero value.
func (c Cursor) IsZero() bool { return c.offsets == nil }

// String encodes the cursor for a URL. Each offset is stored as the difference from the previous one, so that 1,000 partitions take a few kilobytes.
func (c Cursor) String() string {
	if c.IsZero() {
		return ""
	}
	data, previous := c.scope[:], int64(0)
	for _, offset := range c.offsets {
		data, previous = binary.AppendVarint(data, offset-previous), offset
	}
	return base64.RawURLEncoding.EncodeToString(data)
}

// MarshalText implements encoding.TextMarshaler.
func (c Cursor) MarshalText() ([]byte, error) { return []byte(c.String()), nil }

// ParseCursor is the inverse of Cursor.String.
func ParseCursor(text string) (Cursor, error) {
	invalid := errors.New("invalid cursor: start again from the latest records")
	var c Cursor
	data, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(data) <= len(c.scope) {
		return Cursor{}, invalid
	}
	data = data[copy(c.scope[:], data):]
	for offset := int64(0); len(data) > 0; {
		delta, n := binary.Varint(data)
		if offset += delta; n <= 0 || offset < unknown {
			return Cursor{}, invalid
		}
		c.offsets, data = append(c.offsets, offset), data[n:]
	}
	return c, nil
}

// offset returns the position in the i-th selected partition, or fallback if the cursor has none.
func (c Cursor) offset(i int, fallback int64) int64 {
	switch {
	case c.IsZero():
		return fallback
	case i >= len(c.offsets):
		return 0 // The partition was added later, so all of its records are newer than the cursor.
	case c.offsets[i] == unknown:
		return fallback
	}
	return c.offsets[i]
}

// scope is a checksum of the topic ID and the selected partitions. With another scope, the offsets of a cursor would apply to the wrong partitions.
type scope [4]byte

func scopeOf(topicID [16]byte, partitions []int32) (s scope) {
	data := topicID[:]
	for _, p := range slices.Compact(slices.Sorted(slices.Values(partitions))) {
		data = binary.AppendVarint(data, int64(p))
	}
	binary.BigEndian.PutUint32(s[:], crc32.ChecksumIEEE(data))
	return s
}

func (s scope) newCursor(partitions int) Cursor { return Cursor{s, make([]int64, partitions)} }
