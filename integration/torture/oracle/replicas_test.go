//go:build linux

package oracle

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestCompareLogs(t *testing.T) {
	first, second := &kgo.Record{Offset: 0, Key: []byte("a"), Value: []byte("1")}, &kgo.Record{Offset: 1, Key: []byte("a"), Value: []byte("2")}
	tombstone := &kgo.Record{Offset: 1, Key: []byte("a")}
	logOf := func(records ...*kgo.Record) Log { return Log{End: 2, Records: records} }
	for name, c := range map[string]struct {
		one, other       Log
		fromZero, differ bool
	}{
		"superseded value compacted": {one: logOf(first, second), other: logOf(second)},
		"key compacted":              {one: logOf(first, tombstone), other: logOf()},
		"lagging":                    {one: logOf(first, tombstone), other: Log{End: 1, Records: []*kgo.Record{first}}},
		"pruned":                     {one: logOf(first), other: Log{Start: 1, End: 2}},
		"prefix lost":                {one: logOf(first), other: Log{Start: 1, End: 2}, fromZero: true, differ: true},
		"last value lost":            {one: logOf(first, second), other: logOf(first), differ: true},
		"tombstone lost":             {one: logOf(first, tombstone), other: logOf(first), differ: true},
		"other record":               {one: logOf(second), other: logOf(tombstone), differ: true},
	} {
		if err := compareLogs(map[int32]Log{1: c.one, 2: c.other}, c.fromZero); errors.Is(err, errDiverged) != c.differ {
			t.Errorf("%s: got %v, want a difference: %t", name, err, c.differ)
		}
	}
}
