package compaction

import (
	"fmt"
	"testing"

	"kvorum/internal/kafka"
)

func TestOffsetMap(t *testing.T) {
	m := NewOffsetMap(5000*SlotBytes, 0.8)
	want := map[string]kafka.Offset{}
	for i := 0; ; i++ {
		key := fmt.Sprint("key-", i%3000, "-", i/6000)
		if !m.put([]byte(key), kafka.Offset(i)) {
			break
		}
		want[key] = kafka.Offset(i)
	}
	if len(want) != 4000 || len(m.slots) != 5000 || m.count != len(want) {
		t.Errorf("got %d keys (count %d) in %d slots, want 4000 keys in 5000 slots", len(want), m.count, len(m.slots))
	}
	for key, at := range want {
		if got := m.get([]byte(key)); got != at {
			t.Fatalf("offset of %s: got %d, want %d", key, got, at)
		}
	}
	if got := m.get([]byte("never")); got != kafka.NoOffset {
		t.Errorf("offset of an unknown key: got %d, want NoOffset", got)
	}
}
