package storage

import (
	"bytes"
	"encoding/binary"
	"testing"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/broker/storage/internal/storagetest"
	"kvorum/internal/kafka"
)

// readUntilError returns what a consumer receives.
func readUntilError(l *Log, maxBytes int) (all []byte) {
	for at := l.LogStart(); at < l.LogEnd(); {
		s, _ := l.Read(at, maxBytes, l.LogEnd(), true)
		before := len(all)
		all, _ = s.AppendTo(all)
		if s.Release(); len(all) == before {
			break
		}
		batches := views(all[before:])
		at = batches[len(batches)-1].EndOffset()
	}
	return all
}

// Neither field is covered by the CRC, and none of these values contradicts the adjacent batches.
func TestWrongBaseOffsetOrLeaderEpochIsRepairedAndNeverServed(t *testing.T) {
	offsets, epochs := []kafka.Offset{0, 1, 2, 3, 8, 16, 17, 24, 32}, []kafka.LeaderEpoch{2, 2, 4, 4, 4, 4, 4, 4, 4}
	offset := func(at uint64) []byte { return binary.BigEndian.AppendUint64(nil, at) }
	const epochAt = 15
	for _, c := range []struct {
		name         string
		batch, field int
		value        []byte
	}{
		{"an epoch that ends early", 1, epochAt, []byte{4}},
		{"an epoch that starts late", 2, epochAt, []byte{2}},
		{"an epoch without records", 1, epochAt, []byte{3}},
		{"a higher offset in a gap", 4, 0, offset(12)},
		{"a lower offset in a gap", 4, 0, offset(6)},
		{"an offset that closes the gap before it", 4, 0, offset(4)},
		{"an offset before the end of a segment", 7, 0, offset(28)},
	} {
		for _, maxBytes := range []int{1, 1 << 20} {
			o := testOptions(t, pebblevfs.NewMem(), "/orders-3")
			o.Config.IndexIntervalBytes = 1
			l := mustOpen(t, o)
			for i, at := range offsets {
				if at == 32 {
					_, err := l.roll(at, testNow)
					must(t, err)
				}
				appendAs(t, l, at, epochs[i])
			}
			l.SetHighWatermark(l.LogEnd())
			want := storagetest.ReadAll(t, l, 1<<20)
			where, err := l.Locate(offsets[c.batch])
			must(t, err)
			l = mustOpen(t, stopAs(t, l, "clean"))
			storagetest.Overwrite(t, l.dir.FS, where.File, where.Position+int64(c.field), c.value...)
			if got := readUntilError(l, maxBytes); !bytes.Equal(got, want[:where.Position]) {
				t.Errorf("%s, reads of %d bytes: got %d bytes, want the %d before the damage", c.name, maxBytes, len(got), where.Position)
				continue
			}
			r, err := l.corruptions.BeginRepair(t.Context(), 0, testNow)
			must(t, err)
			if len(r.Patches) != 1 || r.Progressed() {
				t.Fatalf("%s: got %d patches, which the damaged file has filled: %t", c.name, len(r.Patches), r.Progressed())
			}
			must(t, r.Patches[0].Append(views(want)[c.batch]))
			r.Patches[0].Next = r.Patches[0].To
			must(t, r.Commit(t.Context(), 0, testNow))
			if r.Close(); !bytes.Equal(readUntilError(l, maxBytes), want) {
				t.Errorf("%s: the repaired log differs", c.name)
			}
		}
	}
}
