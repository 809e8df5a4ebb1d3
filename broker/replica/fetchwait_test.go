package replica

import (
	"context"
	"testing"
	"time"
)

// fetchAsync starts a fetch that waits until ctx is done.
func (w *world) fetchAsync(ctx context.Context, o FetchOptions, in ...FetchPartition) <-chan []FetchResult {
	done := make(chan []FetchResult, 1)
	o.MaxWait = 24 * time.Hour
	go func() { done <- w.ps.Fetch(ctx, o, in, nil) }()
	return done
}

// wantResponse waits for the response to a fetch and checks its number of records.
func (w *world) wantResponse(when string, done <-chan []FetchResult, want int) {
	w.t.Helper()
	w.eventually("the fetch completes "+when, func() bool { return len(done) > 0 })
	got := 0
	for _, r := range <-done {
		got += count(w.t, r.Records)
	}
	if got != want {
		w.t.Fatalf("%s: got %d records, want %d", when, got, want)
	}
}

// minBytesAbove returns options whose MinBytes is one byte more than the given number of one-record batches.
func minBytesAbove(batches int) FetchOptions {
	o := consume(0)
	o.MinBytes = batches*len(someRecords(1)) + 1
	return o
}

func TestAReaderThatIsBehindDoesNotWaitForMinBytes(t *testing.T) {
	w := newWorld(t)
	w.createLocalTopic("orders", 1)
	w.createLocalTopic("bills", 1)
	for range 5 {
		w.mustProduce("orders", 1)
		w.mustProduce("bills", 1)
	}
	o, narrow := minBytesAbove(2), from("orders", 0, 0)
	narrow.MaxBytes = o.MinBytes
	w.wantResponse("when complete batches do not fill the partition's limit", w.fetchAsync(t.Context(), o, narrow), 2)
	o.MaxBytes = o.MinBytes
	w.wantResponse("when the next partition does not fit", w.fetchAsync(t.Context(), o, from("orders", 0, 3), from("bills", 0, 0)), 2)
	o.MaxBytes = 1 << 20
	done := w.fetchAsync(t.Context(), o, from("orders", 0, 3), from("bills", 0, 5))
	w.awaitWaiter("bills", 0)
	w.mustProduce("bills", 1)
	w.wantResponse("at the end of both logs", done, 3)
}

func TestFetchAtSegmentEndDoesNotWaitForMinBytes(t *testing.T) {
	w := newWorld(t)
	w.createLocalTopic("orders", 1)
	w.mustProduce("orders", 1)
	done := w.fetchAsync(t.Context(), minBytesAbove(2), from("orders", 0, 0))
	w.awaitWaiter("orders", 0)
	if err := w.partition("orders").Log().Roll(time.Now().UnixMilli()); err != nil {
		t.Fatal(err)
	}
	w.mustProduce("orders", 1)
	w.mustProduce("orders", 1)
	w.wantResponse("when the segment rolls during the wait", done, 1)
	w.wantResponse("when the segment has already rolled", w.fetchAsync(t.Context(), minBytesAbove(2), from("orders", 0, 0)), 1)
}

func TestTheRecordsOfATransactionCountForMinBytesAtItsEnd(t *testing.T) {
	w := newWorld(t)
	w.createLocalTopic("orders", 1)
	o := minBytesAbove(5)
	o.Isolation = ReadCommitted
	done := w.fetchAsync(t.Context(), o, from("orders", 0, 0))
	w.awaitWaiter("orders", 0)
	for sequence := range int32(10) {
		w.transactional("orders", 7, sequence)
	}
	w.end("orders", 7, true)
	w.wantResponse("after the marker", done, 11)
}

func TestCommitOfPreRestartRecordsWakesConsumer(t *testing.T) {
	w := newWorld(t)
	w.publish(topic("orders"), partition("orders", 0, self, other))
	w.mustProduce("orders", 2)
	w.restart(w.image)
	done := w.fetchAsync(t.Context(), consume(0), from("orders", 0, 0))
	w.awaitWaiter("orders", 0)
	w.follow(other, from("orders", 0, 2))
	w.wantResponse("when the follower has them", done, 2)
}

func TestDelayedFollowerFetchGetsLatestHighWatermark(t *testing.T) {
	w := newWorld(t)
	w.publish(topic("orders"), partition("orders", 0, self, other, third))
	w.mustProduce("orders", 2)
	o := consume(0)
	o.Replica, o.BrokerEpoch = other, epochOf(other)
	ctx, timeUp := context.WithCancel(t.Context())
	done := w.fetchAsync(ctx, o, from("orders", 0, 2))
	w.awaitWaiter("orders", 0)
	w.follow(third, from("orders", 0, 2))
	timeUp()
	if got := (<-done)[0]; got.HighWatermark != 2 {
		t.Fatalf("got high watermark %d, want 2", got.HighWatermark)
	}
}
