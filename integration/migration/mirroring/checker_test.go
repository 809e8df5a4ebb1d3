//go:build processes

package mirroring

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// logOf builds a log with one batch per offset. A letter is a plain batch, T is a transactional batch, C and A are its markers, 0 is an empty batch, and
// a space is a gap.
func logOf(text string) (log partitionLog) {
	for offset, kind := range text {
		b := batch{RecordBatch: kmsg.RecordBatch{FirstOffset: int64(offset), NumRecords: 1}, raw: fmt.Append(nil, offset, kind)}
		switch kind {
		case ' ':
			continue
		case '0':
			b.NumRecords = 0
		case 'T':
			b.Attributes = transactionalBit
		case 'A':
			b.Attributes, b.Records = transactionalBit|controlBit, encodeRecord([]byte{0, 0, 0, 0}, nil)
		case 'C':
			b.Attributes, b.Records = transactionalBit|controlBit, encodeRecord([]byte{0, 0, 0, 1}, nil)
		}
		log = append(log, b)
	}
	return log
}

func TestCheckersRejectWrongLogs(t *testing.T) {
	for _, c := range []struct {
		name, source, destination   string
		identical, sealed, promoted bool
	}{
		{"empty", "", "", true, true, true},
		{"promoted", "a bTC", "a bTC", true, true, true},
		{"failed over with lag", "abc", "a", false, true, false},
		{"failed over before the first batch", "abc", "", false, true, false},
		{"aborted transaction", "aT", "aTA", false, true, false},
		{"transaction left open", "aTC", "aT", false, false, false},
		{"invented commit", "aT", "aTC", false, false, false},
		{"skipped batch", "abc", "a c", false, false, false},
		{"changed batch", "abc", "axc", false, false, false},
		{"shifted offsets", "a b", "ab", false, false, false},
		{"gap before the marker", "aT", "aT A", false, false, false},
		{"barrier", "ab", "ab0", false, false, false},
		{"barrier in an empty partition", "", "0", false, false, false},
	} {
		source, destination := logOf(c.source), logOf(c.destination)
		_, err := checkSealed(source, destination)
		got := [...]bool{checkIdentical(source, destination) == nil, err == nil, checkPromoted(source, destination) == nil}
		if want := [...]bool{c.identical, c.sealed, c.promoted}; got != want {
			t.Errorf("%s: accepted as identical, sealed and promoted: %v, want %v", c.name, got, want)
		}
	}
}
