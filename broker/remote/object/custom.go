package object

import (
	"encoding/binary"

	"kvorum/broker/remote/core"
)

// Tags of the plugin's custom metadata, which is a section of tagged fields.
const (
	tagSize   = 0
	tagPrefix = 1
	tagKey    = 2
)

// Custom returns the custom metadata to record with an uploaded segment, or nil if no field is configured.
func (o Options) Custom(name Name, m *Manifest) []byte {
	var fields taggedFields
	if o.CustomFields.Size {
		fields.add(tagSize, binary.AppendVarint(nil, m.totalSize()))
	}
	if o.CustomFields.Prefix {
		fields.addString(tagPrefix, o.Prefix)
	}
	if o.CustomFields.Key {
		fields.addString(tagKey, string(name.Location("")))
	}
	return fields.section()
}

// CustomPrefix returns custom metadata that makes Locate use the given prefix.
func CustomPrefix(prefix string) []byte {
	var fields taggedFields
	fields.addString(tagPrefix, prefix)
	return fields.section()
}

// taggedFields collects fields in ascending order of their tags.
type taggedFields struct {
	count uint64
	data  []byte
}

func (f *taggedFields) add(tag uint64, value []byte) {
	f.count++
	f.data = append(binary.AppendUvarint(binary.AppendUvarint(f.data, tag), uint64(len(value))), value...)
}

func (f *taggedFields) addString(tag uint64, text string) {
	f.add(tag, append(binary.AppendUvarint(nil, uint64(len(text))+1), text...))
}

func (f *taggedFields) section() []byte {
	if f.count == 0 {
		return nil
	}
	return append(binary.AppendUvarint(nil, f.count), f.data...)
}

// Locate returns where an existing segment is stored. A prefix or key in the segment's custom metadata overrides the default.
func Locate(prefix string, p core.Partition, s core.Segment) (Location, error) {
	name := string(Name{Partition: p, Start: s.Start, ID: s.ID}.Location(""))
	if len(s.Custom) == 0 {
		return Location(prefix + name), nil
	}
	malformed := func() (Location, error) {
		return "", corrupt("the custom metadata of segment %s is not a section of tagged fields", prefix+name)
	}
	count, n := binary.Uvarint(s.Custom)
	if n <= 0 {
		return malformed()
	}
	rest, storedPrefix, storedName := s.Custom[n:], prefix, name
	for range count {
		tag, n := binary.Uvarint(rest)
		if n <= 0 {
			return malformed()
		}
		size, m := binary.Uvarint(rest[n:])
		if m <= 0 || size > uint64(len(rest)-n-m) {
			return malformed()
		}
		field := rest[n+m:][:size]
		rest = rest[n+m+len(field):]
		if tag != tagPrefix && tag != tagKey {
			continue
		}
		length, n := binary.Uvarint(field)
		if n <= 0 || length != uint64(len(field)-n)+1 {
			return malformed()
		}
		if tag == tagPrefix {
			storedPrefix = string(field[n:])
		} else {
			storedName = string(field[n:])
		}
	}
	return Location(storedPrefix + storedName), nil
}
