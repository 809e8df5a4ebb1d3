package replica

import (
	"context"
	"testing"
	"time"
)

// fetchSoon begins a fetch that waits until ctx ends.
func (w *world) fetchSoon(ctx context.Context, o FetchOptions, in ...FetchPartition) <-chan []FetchResult {
	done := make(chan []FetchResult, 1)
	o.MaxWait = 24 * time.Hour
	go func() { done <- w.ps.Fetch(ctx, o, in, nil) }()
	return done
}

// wantAnswer waits for the answer to a fetch, which has so many records.
func (w *world) wantAnswer(when string, done <-chan []FetchResult, want int) {
	w.t.Helper()
	w.eventually("the fetch is answered "+when, func() bool { return len(done) > 0 })
	got := 0
	for _, r := range <-done {
		got += count(w.t, r.Records)
	}
	if got != want {
		w.t.Fatalf("%s: %d records, want %d", when, got, want)
	}
}

// wanting waits for the bytes of so many batches of one record, and one more.
func wanting(batches int) FetchOptions {
	o := consume(0)
	o.MinBytes = batches*len(someRecords(1)) + 1
	return o
}

func TestAReaderThatIsBehindDoesNotWaitForMinBytes(t *testing.T) {
	w := newWorld(t)
	w.alone("orders", 1)
	w.alone("bills", 1)
	for range 5 {
		w.mustProduce("orders", 1)
		w.mustProduce("bills", 1)
	}
	o, narrow := wanting(2), from("orders", 0, 0)
	narrow.MaxBytes = o.MinBytes
	w.wantAnswer("where whole batches do not fill the partition's limit", w.fetchSoon(t.Context(), o, narrow), 2)
	o.MaxBytes = o.MinBytes
	w.wantAnswer("without room for the next partition", w.fetchSoon(t.Context(), o, from("orders", 0, 3), from("bills", 0, 0)), 2)
	o.MaxBytes = 1 << 20
	done := w.fetchSoon(t.Context(), o, from("orders", 0, 3), from("bills", 0, 5))
	w.whenAsleep("bills", 0)
	w.mustProduce("bills", 1)
	w.wantAnswer("at the end of both logs", done, 3)
}

func TestTheEndOfASegmentIsNoReasonToWaitForMinBytes(t *testing.T) {
	w := newWorld(t)
	w.alone("orders", 1)
	w.mustProduce("orders", 1)
	done := w.fetchSoon(t.Context(), wanting(2), from("orders", 0, 0))
	w.whenAsleep("orders", 0)
	if err := w.partition("orders").Log().Roll(time.Now().UnixMilli()); err != nil {
		t.Fatal(err)
	}
	w.mustProduce("orders", 1)
	w.mustProduce("orders", 1)
	w.wantAnswer("where the segment ends meanwhile", done, 1)
	w.wantAnswer("where it has ended", w.fetchSoon(t.Context(), wanting(2), from("orders", 0, 0)), 1)
}

func TestTheRecordsOfATransactionCountForMinBytesAtItsEnd(t *testing.T) {
	w := newWorld(t)
	w.alone("orders", 1)
	o := wanting(5)
	o.Isolation = ReadCommitted
	done := w.fetchSoon(t.Context(), o, from("orders", 0, 0))
	w.whenAsleep("orders", 0)
	for sequence := range int32(10) {
		w.transactional("orders", 7, sequence)
	}
	w.end("orders", 7, true)
	w.wantAnswer("after the marker", done, 11)
}

func TestRecordsOfAnEarlierRunWakeAConsumerWhenTheyAreCommitted(t *testing.T) {
	w := newWorld(t)
	w.publish(topic("orders"), partition("orders", 0, self, other))
	w.mustProduce("orders", 2)
	w.restart(w.image)
	done := w.fetchSoon(t.Context(), consume(0), from("orders", 0, 0))
	w.whenAsleep("orders", 0)
	w.follow(other, from("orders", 0, 2))
	w.wantAnswer("when the follower has them", done, 2)
}

func TestAFollowerThatHasWaitedIsToldTheNewestHighWatermark(t *testing.T) {
	w := newWorld(t)
	w.publish(topic("orders"), partition("orders", 0, self, other, third))
	w.mustProduce("orders", 2)
	o := consume(0)
	o.Replica, o.BrokerEpoch = other, epochOf(other)
	ctx, timeUp := context.WithCancel(t.Context())
	done := w.fetchSoon(ctx, o, from("orders", 0, 2))
	w.whenAsleep("orders", 0)
	w.follow(third, from("orders", 0, 2))
	timeUp()
	if got := (<-done)[0]; got.HighWatermark != 2 {
		t.Fatalf("it is told %d, want 2", got.HighWatermark)
	}
}
