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
	"kvorum/protocol/batch"
	"kvorum/protocol/mirror"
)

// If a response has only an empty batch, kafka-go continues at offset 1.
func TestKafkaGoWaitsAtTheBarrier(t *testing.T) {
	t.Parallel()
	// The source has a topic that release 0.9.0 has promoted.
	source, s := startOldSource(t, topic, append(batches(3), batch.AppendBarrier(nil, 3, 77, 1))), startSite(t, 1, 1)
	s.mirrorFrom(source.listener.Addr().String(), 1, false)
	s.await(0, mirror.StateMirroring, 4)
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
	if want := []string{"value", "value", "value", "d"}; !slices.Equal(got, want) {
		t.Errorf("consumed %v, want %v", got, want)
	}
}
