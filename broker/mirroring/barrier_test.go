package mirroring_test

import (
	"errors"
	"io"
	"slices"
	"testing"
	"time"

	kafkago "github.com/segmentio/kafka-go"

	"kvorum/admin/mirrors"
	"kvorum/internal/kafka"
	"kvorum/protocol/mirror"
)

// If a response has only an empty batch, kafka-go continues at offset 1.
func TestKafkaGoWaitsAtTheBarrier(t *testing.T) {
	t.Parallel()
	source, s := startSite(t, 1, 1), startSite(t, 1, 1)
	source.produce(source.client(), "a", "b", "c")
	s.mirrorFrom(source.Bootstrap, 1, false)
	s.await(0, mirror.StateMirroring, 3)
	s.alter(mirror.Change{Action: mirror.Failover})
	s.await(0, mirrors.StatePromoted, kafka.NoOffset)

	conn, err := kafkago.DialLeader(s.ctx, "tcp", s.Bootstrap, topic, 0)
	s.must(err)
	defer conn.Close()
	var got []string
	fetch := func() {
		b := conn.ReadBatchWith(kafkago.ReadBatchConfig{MinBytes: 1, MaxBytes: 1 << 20, MaxWait: 10 * time.Millisecond})
		defer b.Close()
		m, err := b.ReadMessage()
		for ; err == nil; m, err = b.ReadMessage() {
			got = append(got, string(m.Value))
		}
		if !errors.Is(err, io.EOF) && !errors.Is(err, kafkago.RequestTimedOut) {
			t.Fatal(err)
		}
	}
	for range 3 {
		fetch()
	}
	s.produce(s.client(), "d")
	fetch()
	if want := []string{"a", "b", "c", "d"}; !slices.Equal(got, want) {
		t.Errorf("consumed %v, want %v", got, want)
	}
}
