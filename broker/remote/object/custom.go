package object

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kbin"

	"kvorum/broker/remote/core"
	"kvorum/protocol/tagged"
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

func (f *taggedFields) add(tag uint32, value []byte) {
	f.count, f.data = f.count+1, tagged.Append(f.data, tag, value)
}

func (f *taggedFields) addString(tag uint32, text string) {
	f.add(tag, kbin.AppendCompactString(nil, text))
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
	in, trailing := &kbin.Reader{Src: s.Custom}, false
	storedPrefix, storedName := prefix, name
	tagged.Read(in, func(tag uint32, value *kbin.Reader) {
		switch tag {
		case tagPrefix:
			storedPrefix = value.CompactString()
		case tagKey:
			storedName = value.CompactString()
		default:
			return
		}
		trailing = trailing || len(value.Src) > 0
	})
	if !in.Ok() || trailing {
		return "", corrupt("the custom metadata of segment %s is not a section of tagged fields", prefix+name)
	}
	return Location(storedPrefix + storedName), nil
}
