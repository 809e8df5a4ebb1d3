package telemetry

import (
	"bytes"
	"context"
	"log/slog"
	"os"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"kvorum/broker/telemetry/core"
	"kvorum/broker/telemetry/payload"
	"kvorum/config"
	"kvorum/internal/clock"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

func TestAnOwnerWaitsOnlyForItsOwnPushes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDecoders()
		d.slots = make(chan struct{}, 1)
		ctx, cancel := context.WithCancel(t.Context())
		var order []string
		proceed := make(chan struct{})
		for _, owner := range []string{"User:mallory", "User:mallory", "User:mallory", "User:alice"} {
			go d.runFor(ctx, owner, func(*payload.Buffer) {
				order = append(order, owner)
				<-proceed
			})
			synctest.Wait()
		}
		proceed <- struct{}{}
		synctest.Wait()
		cancel() // The last push of mallory is still in its owner's queue.
		synctest.Wait()
		close(proceed)
		synctest.Wait()
		if want := []string{"User:mallory", "User:alice", "User:mallory"}; !slices.Equal(order, want) {
			t.Errorf("decoded the pushes of %q, want %q", order, want)
		}
	})
}

func TestConcurrentPushesAndReads(t *testing.T) {
	s, err := New(Config{Telemetry: config.Telemetry{Enabled: true, MaxBytes: 1 << 20}, Clock: clock.System, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	s.store.SetSubscriptions([]config.ClientSubscription{{Metrics: []string{"*"}, Interval: time.Minute}})
	data, err := os.ReadFile("payload/testdata/java-producer.zst")
	if err != nil {
		t.Fatal(err)
	}
	const clients = 16
	var all sync.WaitGroup
	for n := range clients {
		all.Go(func() {
			p := core.Push{Key: core.Key{Principal: "User:" + strconv.Itoa(n%4)}, Payload: payload.Encoded{Codec: batch.Zstd, Data: data}}
			id, assignment, _ := s.Subscribe(p.Key, p.Client)
			p.Key.ID, p.SubscriptionID = id, assignment.ID
			if code := s.Push(t.Context(), p); code != errcode.None {
				t.Errorf("Push returned %v", code)
			}
			if len(s.Snapshot().Series) == 0 || len(s.Instances()) == 0 {
				t.Error("the push is missing from the aggregates or the instances")
			}
			if m, ok := s.Metrics(p.Key); !ok || len(m.Points) == 0 || m.Bytes <= len(data) {
				t.Errorf("the retained push has %d data points in %d bytes", len(m.Points), m.Bytes)
			}
		})
	}
	all.Wait()
	if got := s.Snapshot(); got.Pushes[errcode.None] != clients || got.Store.Instances != clients {
		t.Errorf("got the pushes %v and %+v, want %d pushes and instances", got.Pushes, got.Store, clients)
	}
}

func TestAHighlyCompressedPushCountsTowardTheQueueByItsContent(t *testing.T) {
	// The service does not run, so the push remains queued and nothing is sent.
	cfg := config.Telemetry{Enabled: true, MaxBytes: 1 << 20, OTLP: config.OTLP{URL: "https://receiver.example/v1/metrics"}}
	s, err := New(Config{Telemetry: cfg, Clock: clock.System, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	s.store.SetSubscriptions([]config.ClientSubscription{{Metrics: []string{"*"}, Interval: time.Minute}})
	data, err := os.ReadFile("payload/testdata/java-producer.zst")
	if err != nil {
		t.Fatal(err)
	}
	plain, err := batch.Zstd.AppendInflated(nil, data, cfg.MaxBytes)
	if err != nil {
		t.Fatal(err)
	}
	plain = bytes.Repeat(plain, cfg.MaxBytes/len(plain))
	p := core.Push{Payload: payload.Encoded{Codec: batch.Zstd, Data: batch.Zstd.Default().AppendCompressed(nil, plain)}}
	id, assignment, _ := s.Subscribe(p.Key, p.Client)
	p.Key.ID, p.SubscriptionID = id, assignment.ID
	if code, queued := s.Push(t.Context(), p), s.Snapshot().Forwarder.QueueBytes; code != errcode.None || queued < len(plain)/32 {
		t.Errorf("Push returned %v, and %d bytes that were compressed to %d count as %d", code, len(plain), len(p.Payload.Data), queued)
	}
}
