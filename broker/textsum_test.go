package broker_test

import (
	"bytes"
	"encoding/json"
	"maps"
	"testing"

	"kvorum/broker/internal/textsum"
)

func TestNoFlippedBitChangesADocument(t *testing.T) {
	want := map[string]int{"left_ms": 1000}
	sealed, err := textsum.Marshal(want)
	var read map[string]int
	if err != nil || !json.Valid(sealed) || textsum.Unmarshal(sealed, &read) != nil || !maps.Equal(read, want) {
		t.Fatalf("%q, %v was read as %v", sealed, err, read)
	}
	for bit := range 8 * len(sealed) {
		text := bytes.Clone(sealed)
		text[bit/8] ^= 1 << (bit % 8)
		var got map[string]int
		if textsum.Unmarshal(text, &got) == nil && !maps.Equal(got, want) {
			t.Errorf("%q was read as %v", text, got)
		}
	}
}

func FuzzSeal(f *testing.F) {
	f.Add([]byte("0\n1\norders 0 10\n"), uint32(7))
	f.Add([]byte(" \t"), uint32(1))
	f.Fuzz(func(t *testing.T, text []byte, r uint32) {
		_, _ = textsum.Check(text)
		if got, err := textsum.Check(textsum.Seal(text, textsum.Revision(r))); err != nil || got != textsum.Revision(r) {
			t.Errorf("got revision %d, %v; want %d", got, err, r)
		}
	})
}
