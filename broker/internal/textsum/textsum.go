// Package textsum adds a checksum to text files whose formats have no field for one (docs/internals/formats/checksums.md).
//
// The checksum is a trailer of spaces and tabs on the last line, which JSON parsers and the checkpoint parsers of Apache Kafka and earlier releases skip.
// It is part of the file, so it needs no fsync of its own, and a program that rewrites the file cannot leave it stale.
//
//kvorum:pure
package textsum

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"hash/crc32"

	"kvorum/internal/bounded/jsondoc"
)

// ErrMismatch means that a text has changed since Seal returned it.
var ErrMismatch = errors.New("checksum mismatch")

// Revision counts the writes of a file, starting at 1. A text without a checksum has revision 0.
type Revision uint32

const (
	digits      = " \t"
	trailerSize = 64
	// maxPadding is how much trailing white space counts as an editor's, and not as the remainder of a trailer. Damage that leaves less than that adds a
	// field to the line, which the file's parser rejects.
	maxPadding = 8
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func trailer(body []byte, r Revision) uint64 {
	return uint64(r)<<32 | uint64(crc32.Update(crc32.Checksum(body, castagnoli), castagnoli, binary.BigEndian.AppendUint32(nil, uint32(r))))
}

// Seal returns a copy of text with a trailer, which precedes the final newline if there is one.
func Seal(text []byte, r Revision) []byte {
	body := bytes.TrimSuffix(text, []byte("\n"))
	sealed, bits := append(make([]byte, 0, len(text)+trailerSize), body...), trailer(body, r)
	for i := trailerSize - 1; i >= 0; i-- {
		sealed = append(sealed, digits[bits>>i&1])
	}
	return append(sealed, text[len(body):]...)
}

// Check verifies the trailer of a text and returns its revision. A text without a trailer is valid, so the file's parser must detect a truncation.
func Check(text []byte) (Revision, error) {
	text = bytes.TrimSuffix(text, []byte("\n"))
	switch n := len(text) - len(bytes.TrimRight(text, digits)); {
	case n <= maxPadding:
		return 0, nil
	case n < trailerSize:
		return 0, ErrMismatch
	}
	body := text[:len(text)-trailerSize]
	var bits uint64
	for _, c := range text[len(body):] {
		if bits <<= 1; c == digits[1] {
			bits++
		}
	}
	if r := Revision(bits >> 32); bits == trailer(body, r) {
		return r, nil
	}
	return 0, ErrMismatch
}

// Marshal is like json.Marshal, but adds a trailer.
func Marshal(v any) ([]byte, error) {
	text, err := json.Marshal(v)
	if err != nil {
		return nil, err
	}
	return Seal(text, 1), nil
}

// Unmarshal is like json.Unmarshal, but first verifies the trailer.
func Unmarshal(text []byte, into any) error {
	if _, err := Check(text); err != nil {
		return err
	}
	return jsondoc.Decode(text, into)
}
