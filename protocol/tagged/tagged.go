// Package tagged reads and writes the tagged fields (KIP-482) that end a structure in the flexible versions of requests, responses and records.
//
//kvorum:pure
package tagged

import "github.com/twmb/franz-go/pkg/kbin"

// Read reads a section of tagged fields. It calls f with each value, and f ignores the tags that it does not know. r fails if f reads past the end of a
// value. Unlike kmsg.ReadTags, Read stops at the end of the input, so a corrupt count cannot cause billions of iterations.
func Read(r *kbin.Reader, f func(tag uint32, value *kbin.Reader)) {
	for n := r.Uvarint(); n > 0 && r.Ok(); n-- {
		tag := r.Uvarint()
		value := kbin.Reader{Src: r.Span(int(r.Uvarint()))}
		if f(tag, &value); !value.Ok() {
			r.Span(-1) // This marks r as failed.
		}
	}
}

// Skip skips a section of tagged fields.
func Skip(r *kbin.Reader) { Read(r, func(uint32, *kbin.Reader) {}) }

// Append appends one field to dst. The caller writes the number of fields first, and appends them in ascending order of their tags.
func Append(dst []byte, tag uint32, value []byte) []byte {
	dst = kbin.AppendUvarint(kbin.AppendUvarint(dst, tag), uint32(len(value)))
	return append(dst, value...)
}
