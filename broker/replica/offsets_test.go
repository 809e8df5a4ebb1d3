package replica

import (
	"context"
	"testing"
	"time"

	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

func (w *world) partition(name string) *Partition {
	w.t.Helper()
	p, err := w.ps.Lookup(tp(name, 0))
	if err != nil {
		w.t.Fatal(err)
	}
	return p
}

func TestListOffset(t *testing.T) {
	w := newWorld(t)
	w.publish(topic("orders"), partition("orders", 0, self, other))
	w.mustProduce("orders", 3) // at 1000 ms
	w.follow(other, from("orders", 0, 2))
	p := w.partition("orders")
	for name, c := range map[string]struct {
		query OffsetQuery
		want  OffsetResult
	}{
		"latest, for a consumer": {OffsetQuery{TimestampMs: Latest, Consumer: true}, OffsetResult{2, -1, 0}},
		"latest, for a broker":   {OffsetQuery{TimestampMs: Latest}, OffsetResult{3, -1, 0}},
		"earliest":               {OffsetQuery{TimestampMs: Earliest, Consumer: true}, OffsetResult{0, -1, 0}},
		"by timestamp":           {OffsetQuery{TimestampMs: 1000, Consumer: true}, OffsetResult{0, 1000, 0}},
		"future timestamp":       {OffsetQuery{TimestampMs: 1001, Consumer: true}, noOffsetResult},
		"max timestamp":          {OffsetQuery{TimestampMs: MaxTimestamp, Consumer: true}, OffsetResult{0, 1000, 0}},
		"latest tiered":          {OffsetQuery{TimestampMs: LatestTiered, Consumer: true}, noOffsetResult},
	} {
		t.Run(name, func(t *testing.T) {
			c.query.LeaderEpoch = kafka.NoEpoch
			got, err := p.ListOffset(t.Context(), c.query)
			if err != nil || got != c.want {
				t.Fatalf("got %+v and %v, want %+v", got, err, c.want)
			}
		})
	}
}

func TestLatestOffsetUnavailableAfterElection(t *testing.T) {
	w := newWorld(t)
	w.publish(topic("orders"), partition("orders", 0, self, other))
	w.mustProduce("orders", 3)
	w.publish(elect("orders", 0, self))
	p := w.partition("orders")
	latest := OffsetQuery{TimestampMs: Latest, Consumer: true, LeaderEpoch: kafka.NoEpoch}
	_, err := p.ListOffset(t.Context(), latest)
	wantCode(t, err, errcode.OffsetNotAvailable)
	w.follow(other, from("orders", 0, 3))
	if got, err := p.ListOffset(t.Context(), latest); err != nil || got.Offset != 3 || got.Epoch != 1 {
		t.Fatalf("got %+v and %v", got, err)
	}
}

// A transaction that was open before the election holds back the last stable offset, but does not make the offset unavailable.
func TestLastStableOffsetAvailableWithOlderOpenTransaction(t *testing.T) {
	w := newWorld(t)
	w.createLocalTopic("orders", 1)
	w.mustProduce("orders", 1)
	w.transactional("orders", 7, 0)
	w.publish(elect("orders", 0, self))
	for isolation, want := range map[Isolation]kafka.Offset{ReadCommitted: 1, ReadUncommitted: 2} {
		q := OffsetQuery{TimestampMs: Latest, Consumer: true, Isolation: isolation, LeaderEpoch: kafka.NoEpoch}
		if got, err := w.partition("orders").ListOffset(t.Context(), q); err != nil || got.Offset != want {
			t.Errorf("isolation %d: %+v, %v; want %d", isolation, got, err, want)
		}
		q.TimestampMs = 2000
		if got, err := w.partition("orders").ListOffset(t.Context(), q); err != nil || got != noOffsetResult {
			t.Errorf("isolation %d, future timestamp: %+v, %v", isolation, got, err)
		}
	}
}

func TestEpochEnds(t *testing.T) {
	w := newWorld(t)
	w.createLocalTopic("orders", 1)
	w.mustProduce("orders", 3)
	w.publish(elect("orders", 0, self))
	w.publish(elect("orders", 0, self))
	w.mustProduce("orders", 2)
	p := w.partition("orders")
	for wanted, want := range map[kafka.LeaderEpoch]kafka.EpochOffset{
		0: {Epoch: 0, Offset: 3}, 1: {Epoch: 0, Offset: 3}, 2: {Epoch: 2, Offset: 5}, 3: {Epoch: kafka.NoEpoch, Offset: kafka.NoOffset},
	} {
		got, err := p.EpochEnd(kafka.NoEpoch, wanted)
		if err != nil || got != want {
			t.Errorf("epoch %d ends at %+v (%v), want %+v", wanted, got, err, want)
		}
	}
	in := from("orders", 0, 5)
	in.LastEpoch = 1 // a reader whose records 3 and 4 have an epoch that is not in this log
	if r := w.follow(other, in); errcode.CodeOf(r.Err) != errcode.NotLeaderOrFollower {
		t.Fatalf("a broker without a replica got %+v", r)
	}
	r := w.fetch(consume(0), in)[0]
	if r.Err != nil || r.Diverging != (kafka.EpochOffset{Epoch: 0, Offset: 3}) || r.Records.Len() != 0 {
		t.Fatalf("got %+v", r)
	}
}

func TestDeleteRecords(t *testing.T) {
	w := newWorld(t)
	w.publish(topic("orders"), partition("orders", 0, self, other), topic("compacted"), partition("compacted", 0, self),
		topicConfig("compacted", "cleanup.policy", "compact"), topic("both"), partition("both", 0, self),
		topicConfig("both", "cleanup.policy", "compact,delete"),
		topic("kept"), partition("kept", 0, self), topicConfig("kept", "cleanup.policy", ""))
	w.mustProduce("orders", 3)
	w.mustProduce("kept", 3)
	w.follow(other, from("orders", 0, 3))
	remove := func(name string, offset kafka.Offset, timeout time.Duration) DeleteRecordsResult {
		return w.ps.DeleteRecords(context.Background(), timeout, []DeleteRecordsPartition{{tp(name, 0), offset}}, nil)[0]
	}
	wantCode(t, remove("orders", 4, 0).Err, errcode.OffsetOutOfRange)
	wantCode(t, remove("compacted", 0, 0).Err, errcode.PolicyViolation)
	wantCode(t, remove("both", 0, 0).Err, errcode.None)
	if r := remove("kept", 2, 0); r.Err != nil || r.LowWatermark != 2 {
		t.Errorf("topic with an empty cleanup.policy: %+v", r)
	}
	wantCode(t, remove("__consumer_offsets", 0, 0).Err, errcode.InvalidTopicException)
	wantCode(t, remove("missing", 0, 0).Err, errcode.UnknownTopicOrPartition)
	wantCode(t, remove("orders", 1, time.Millisecond).Err, errcode.RequestTimedOut)

	done := make(chan DeleteRecordsResult)
	go func() { done <- remove("orders", ToHighWatermark, testTimeout) }()
	w.awaitWaiter("orders", 0)
	in := from("orders", 0, 3)
	in.LogStart = 3
	w.follow(other, in)
	if r := <-done; r.Err != nil || r.LowWatermark != 3 {
		t.Fatalf("got %+v", r)
	}
	wantCode(t, w.fetch(consume(0), from("orders", 0, 2))[0].Err, errcode.OffsetOutOfRange)
}
