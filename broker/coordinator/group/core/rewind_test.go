package core

import (
	"testing"

	"kvorum/internal/kafka"
)

func TestRewind(t *testing.T) {
	s, id := NewState(), kafka.TopicID{1}
	load := func(key, value []byte) {
		if err := s.Load(s.End(), -1, key, value); err != nil {
			t.Fatal(err)
		}
	}
	cases := []struct {
		ref       offsetRef
		committed Committed
		want      kafka.Offset
	}{
		{offsetRef{"behind", "events", 0}, Committed{Offset: 4, TopicID: id}, 4},
		{offsetRef{"ahead", "events", 0}, Committed{Offset: 11}, 10},
		{offsetRef{"recreated", "events", 0}, Committed{Offset: 4, TopicID: kafka.TopicID{2}}, kafka.NoOffset},
		{offsetRef{"behind", "unknown", 0}, Committed{Offset: 4}, kafka.NoOffset},
	}
	for _, c := range cases {
		c.committed.ExpireMs = -1
		load(c.ref.key(), c.committed.value())
	}
	for _, r := range s.Rewind(func(tp kafka.TopicPartition) (kafka.TopicID, kafka.Offset, bool) { return id, 10, tp.Topic == "events" }) {
		load(r.Key, r.Value)
	}
	for _, c := range cases {
		got := kafka.NoOffset
		if committed, ok := s.offsets.Get(string(c.ref.key())); ok {
			got = committed.Offset
		}
		if got != c.want {
			t.Errorf("%v: got offset %d, want %d", c.ref, got, c.want)
		}
	}
}
