package batcher

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/internal/testkit/testleak"
)

func TestMain(m *testing.M) { testleak.Main(m) }

// fakeLink is the connection that the batcher uses in tests. Each request blocks until the test supplies its result.
type fakeLink struct {
	mu      sync.Mutex
	gate    chan error // results of requests
	dialed  int
	closed  int
	batches []string
}

func (r *fakeLink) Do(context.Context, kmsg.Request) (kmsg.Response, error) { return nil, nil }

func (r *fakeLink) Close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed++
}

func (r *fakeLink) dial(context.Context, kafka.BrokerID) (Link, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.dialed++
	return r, nil
}

func (r *fakeLink) sendBatch(ctx context.Context, _ Link, items []string) error {
	r.mu.Lock()
	r.batches = append(r.batches, fmt.Sprint(items))
	r.mu.Unlock()
	select {
	case err := <-r.gate:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// newBatcher returns a batcher that uses the first character of an item as its key.
func (r *fakeLink) newBatcher() *Batcher[string] {
	return New(Options[string]{
		Dial: r.dial, SendBatch: r.sendBatch, Key: func(item string) any { return item[0] }, MaxInFlight: 2, Timeout: time.Minute,
	})
}

func newFakeLink() *fakeLink { return &fakeLink{gate: make(chan error)} }

// send sends the items in order and returns a result channel for each.
func send(ctx context.Context, c *Batcher[string], items ...string) []chan error {
	var outcomes []chan error
	for _, item := range items {
		outcome := make(chan error, 1)
		outcomes = append(outcomes, outcome)
		go func() { outcome <- c.Send(ctx, 1, item) }()
		synctest.Wait()
	}
	return outcomes
}

func TestItemsAreBatched(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFakeLink()
		c := r.newBatcher()
		outcomes := send(t.Context(), c, "a1", "b1", "a2", "a3", "c1")
		for range 4 {
			r.gate <- nil
			synctest.Wait()
		}
		for i, outcome := range outcomes {
			if err := <-outcome; err != nil {
				t.Errorf("item %d: %v", i, err)
			}
		}
		c.Close()
		if want := []string{"[a1]", "[b1]", "[a2 c1]", "[a3]"}; !slices.Equal(r.batches, want) || r.dialed != 2 || r.closed != 2 {
			t.Errorf("got requests %v, want %v; %d connections opened, %d closed", r.batches, want, r.dialed, r.closed)
		}
	})
}

// A failure on an idle connection is retried, because the connection may be stale. A failure on a new connection is returned.
func TestIdleConnectionIsRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, broken := newFakeLink(), errors.New("broken")
		c := r.newBatcher()
		for _, step := range []struct {
			answers []error
			want    error
		}{{[]error{nil}, nil}, {[]error{broken, nil}, nil}, {[]error{broken, broken}, broken}, {[]error{broken}, broken}} {
			outcome := send(t.Context(), c, "a")[0]
			for _, err := range step.answers {
				r.gate <- err
				synctest.Wait()
			}
			if err := <-outcome; err != step.want {
				t.Errorf("after results %v, Send returned %v", step.answers, err)
			}
		}
		c.Close()
		if r.dialed != 4 || r.closed != 4 {
			t.Errorf("got %d connections opened and %d closed, want 4 and 4", r.dialed, r.closed)
		}
	})
}

// A slow request delays only its own items.
func TestSlowRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFakeLink()
		c := r.newBatcher()
		outcomes := send(t.Context(), c, "a1", "b1", "c1", "d1")
		time.Sleep(slowThreshold)
		synctest.Wait()
		if want := []string{"[a1]", "[b1]", "[c1 d1]"}; !slices.Equal(r.batches, want) {
			t.Errorf("got requests %v, want %v", r.batches, want)
		}
		for range 3 {
			r.gate <- nil
			synctest.Wait()
		}
		for i, outcome := range append(outcomes, send(t.Context(), c, "e1")...) {
			if i == len(outcomes) {
				r.gate <- nil
			}
			if err := <-outcome; err != nil {
				t.Errorf("item %d: %v", i, err)
			}
		}
		c.Close()
		if r.dialed != 3 || r.closed != 3 {
			t.Errorf("got %d connections opened and %d closed, want 3 and 3", r.dialed, r.closed)
		}
	})
}

func TestCancelTimeoutAndClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFakeLink()
		c := r.newBatcher()
		ctx, cancel := context.WithCancel(t.Context())
		late := send(t.Context(), c, "a")[0]
		send(t.Context(), c, "b")
		left := send(ctx, c, "c")[0]
		cancel()
		if err := <-left; err != context.Canceled {
			t.Errorf("canceled Send returned %v, want context.Canceled", err)
		}
		if err := <-late; err != context.DeadlineExceeded { // synctest advances the clock
			t.Errorf("Send to an unresponsive broker returned %v, want context.DeadlineExceeded", err)
		}
		stopped := send(t.Context(), c, "d")[0]
		c.Close()
		if err := <-stopped; err == nil {
			t.Error("in-flight Send succeeded despite Close")
		}
		if err := c.Send(t.Context(), 1, "e"); err == nil {
			t.Error("Send succeeded after Close")
		}
		if slices.Contains(r.batches, "[c]") {
			t.Errorf("canceled item was sent: %v", r.batches)
		}
	})
}

// movesAfter returns a function that reports a new destination once d has elapsed.
func movesAfter(d time.Duration) func() bool {
	start := time.Now()
	return func() bool { return time.Since(start) >= d }
}

func TestAbandonedRequestClosesPooledConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFakeLink()
		c := r.newBatcher()
		defer c.Close()
		for range send(t.Context(), c, "a", "b") {
			r.gate <- nil
		}
		synctest.Wait()
		start := time.Now()
		if err := c.SendUnlessMoved(t.Context(), 1, "c", movesAfter(time.Millisecond)); err != ErrMoved || time.Since(start) > moveCheckInterval {
			t.Errorf("got %v after %v, want ErrMoved", err, time.Since(start))
		}
		synctest.Wait()
		if r.dialed != 2 || r.closed != 2 {
			t.Errorf("got %d connections opened and %d closed, want 2 and 2", r.dialed, r.closed)
		}
	})
}

func TestAbandonedItemDoesNotAffectItsBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFakeLink()
		c := r.newBatcher()
		defer c.Close()
		wanted := send(t.Context(), c, "a", "b", "c")[2]
		_ = c.SendUnlessMoved(t.Context(), 1, "queued", movesAfter(0))
		_ = c.SendUnlessMoved(t.Context(), 1, "sent", movesAfter(2*slowThreshold))
		synctest.Wait()
		for range 3 {
			r.gate <- nil
		}
		if err, want := <-wanted, []string{"[a]", "[b]", "[c sent]"}; err != nil || !slices.Equal(r.batches, want) {
			t.Errorf("got error %v and requests %v, want %v", err, r.batches, want)
		}
	})
}

func TestCanceledItemIsNotSentAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFakeLink()
		c := r.newBatcher()
		defer c.Close()
		send(t.Context(), c, "a1")
		r.gate <- nil
		synctest.Wait()
		ctx, cancel := context.WithCancel(t.Context())
		send(ctx, c, "a2")
		cancel()
		r.gate <- errors.New("the reused connection has failed")
		synctest.Wait()
		if want := []string{"[a1]", "[a2]"}; !slices.Equal(r.batches, want) {
			t.Errorf("got requests %v, want %v", r.batches, want)
		}
	})
}

func TestMovedItemIsNotSentAgainWithItsBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFakeLink()
		c := r.newBatcher()
		defer c.Close()
		c.MaxInFlight = 1
		send(t.Context(), c, "a1", "b1")
		moved := make(chan error)
		go func() { moved <- c.SendUnlessMoved(t.Context(), 1, "c1", func() bool { return true }) }()
		synctest.Wait()
		r.gate <- nil
		err := <-moved
		r.gate <- errors.New("the reused connection has failed")
		synctest.Wait()
		if want := []string{"[a1]", "[b1 c1]", "[b1]"}; !slices.Equal(r.batches, want) || !errors.Is(err, ErrMoved) {
			t.Errorf("got requests %v and the error %v, want %v", r.batches, err, want)
		}
	})
}
