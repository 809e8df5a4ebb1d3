package rules

import (
	"bytes"
	"reflect"
	"testing"

	"kvorum/internal/kafka"
)

var samples = []Command{
	{Kind: Append, Epoch: 7, Base: 99, Batches: []byte("batches")},
	{Kind: Claim, Node: 3, Directory: kafka.DirectoryID{15: 3}, Term: 12, Batches: []byte("one"), BatchIfEmpty: []byte("other")},
	{Kind: RaiseBase, Epoch: 1000},
	{Kind: RaiseLevel, Level: 2},
}

func TestCommandRoundTrip(t *testing.T) {
	for _, c := range samples {
		b := c.Encode(nil)
		got, err := DecodeCommand(b)
		if err != nil || !reflect.DeepEqual(got, c) {
			t.Errorf("%+v was decoded as %+v, %v", c, got, err)
		}
		if len(b) > c.Size() {
			t.Errorf("%+v encodes to %d bytes, but Size returns %d", c, len(b), c.Size())
		}
		b[0] = commandVersion + 1
		if _, err := DecodeCommand(b); err == nil {
			t.Errorf("a command with a newer version was accepted")
		}
	}
}

// TestTooLarge checks that replicas can decode every command that may be proposed.
func TestTooLarge(t *testing.T) {
	maximum, more := make([]byte, MaxBatches), make([]byte, MaxBatches+1)
	for _, c := range []struct {
		Command
		tooLarge bool
	}{
		{Command{Kind: Append, Batches: maximum}, false},
		{Command{Kind: Append, Batches: more}, true},
		{Command{Kind: Claim, Batches: maximum, BatchIfEmpty: maximum}, false},
		{Command{Kind: Claim, Batches: maximum, BatchIfEmpty: more}, true},
	} {
		if got := c.TooLarge(); got != c.tooLarge {
			t.Errorf("kind %d with %d and %d bytes: got TooLarge = %v", c.Kind, len(c.Batches), len(c.BatchIfEmpty), got)
		}
		if _, err := DecodeCommand(c.Encode(nil)); err != nil && !c.tooLarge {
			t.Errorf("kind %d with %d and %d bytes cannot be decoded", c.Kind, len(c.Batches), len(c.BatchIfEmpty))
		}
	}
}

func FuzzCommand(f *testing.F) {
	for _, c := range samples {
		f.Add(c.Encode(nil))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		if c, err := DecodeCommand(b); err == nil && !bytes.Equal(c.Encode(nil), b) {
			t.Errorf("%x was decoded as %+v", b, c)
		}
	})
}

func FuzzState(f *testing.F) {
	f.Add(First(0).Encode(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		if s, err := DecodeState(b); err == nil && !bytes.Equal(s.Encode(nil), b) {
			t.Errorf("%x was decoded as %+v", b, s)
		}
	})
}
