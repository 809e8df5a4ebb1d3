package logdirs

import (
	"testing"

	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

func TestLogsDivergeAfterTheLastOffsetWithTheSameEpoch(t *testing.T) {
	d := mustOpenDirs(t, dirsOptions(t, vfs.Default, t.TempDir()))
	defer func() { _ = d.Close(1) }()
	// logOf returns a log with the given number of records in each leader epoch.
	logOf := func(name string, records ...int) *storage.Log {
		l := mustCreate(t, d, part(name, 0))
		for epoch, n := range records {
			appendN(t, l, n, 1, 10, kafka.LeaderEpoch(epoch))
		}
		return l
	}
	old := logOf("old", 10, 10)
	for name, c := range map[string]struct {
		records []int
		want    kafka.Offset
	}{
		"longer":           {[]int{10, 15}, 20},
		"shorter":          {[]int{10, 5}, 15},
		"truncated":        {[]int{10, 5, 10}, 15},
		"late-epoch-start": {[]int{12, 8}, 20},
	} {
		if got := old.DivergenceOffset(logOf(name, c.records...)); got != c.want {
			t.Errorf("%s: got offset %d, want %d", name, got, c.want)
		}
	}
}
