package batchscan

import (
	"bytes"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/protocol/batch"
)

func TestAWriteThatEndsOneByteEarlyIsNoFlippedByte(t *testing.T) {
	b := batch.NewBuilder(batch.Compression{})
	b.Add(1, nil, []byte("value"))
	intact := b.AppendTo(nil, 0, 0)
	last := bytes.LastIndexByte(intact, 'e')
	for name, c := range map[string]struct {
		at      int
		value   byte
		flipped bool
	}{
		"the last byte that is not zero is lost":    {last, 0, false},
		"the last byte that is not zero is changed": {last, 'x', true},
		"an earlier byte is lost":                   {last - 1, 0, true},
	} {
		data := bytes.Clone(intact)
		data[c.at] = c.value
		f, err := vfs.NewMem().Create("log", vfs.WriteCategoryUnspecified)
		if err == nil {
			_, err = f.Write(bytes.Clone(data))
		}
		if err != nil {
			t.Fatal(err)
		}
		w := Walk(Segment{File: f, Size: int64(len(data)), End: NoEnd}, Cursor{})
		if got := w.HasFlippedByte(int64(len(data))); got != c.flipped {
			t.Errorf("%s: got %t", name, got)
		}
		w.Release()
	}
}
