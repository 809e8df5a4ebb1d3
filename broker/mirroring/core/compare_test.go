package core

import (
	"runtime"
	"testing"

	"kvorum/protocol/batch"
)

func TestManyHeadersAreComparedWithLittleMemory(t *testing.T) {
	withLast := func(value string) batch.View {
		b := batch.NewBuilder(batch.Compression{})
		b.Add(1, nil, nil, append(make([]batch.Header, 100_000), batch.Header{Value: []byte(value)})...)
		return b.AppendTo(nil, 0, 0)
	}
	for value, want := range map[string]comparison{"a": same, "b": different} {
		local, source := withLast("a"), withLast(value)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		got := compareRecords(local, source)
		runtime.ReadMemStats(&after)
		if used := after.TotalAlloc - before.TotalAlloc; got != want || used > 5*uint64(len(source)) {
			t.Errorf("%s: got %v, want %v; allocated %d bytes for a batch of %d", value, got, want, used, len(source))
		}
	}
}
