package listener

import (
	"context"
	"testing"
)

func TestBudgetReservesSmallRequests(t *testing.T) {
	b := NewBudget(MinBudget)
	p := &b.frames
	ctx := context.Background()
	done, cancel := context.WithCancel(ctx)
	cancel()
	take := func(ctx context.Context, n int64) (lease, bool) {
		l, err := p.acquire(ctx, n)
		return l, err == nil
	}

	whole, ok := take(ctx, p.max)
	if !ok {
		t.Fatal("the largest request was not admitted")
	}
	if _, ok := take(done, smallFrame+1); ok {
		t.Error("a second large request was admitted")
	}
	var small []lease
	for {
		l, ok := take(done, smallFrame)
		if !ok {
			break
		}
		small = append(small, l)
	}
	if want := MinBudget / 2 / 8 / smallFrame; len(small) != want {
		t.Errorf("got %d small requests alongside a large one, want %d", len(small), want)
	}
	whole.release()
	l, ok := take(done, smallFrame)
	if !ok {
		t.Fatal("a small request blocked although memory is available")
	}
	small = append(small, l)
	if _, ok := take(done, p.max); ok {
		t.Error("more than the budget was admitted")
	}
	for _, l := range small {
		l.release()
	}
	if frames, decoded := b.InUse(); frames != 0 || decoded != 0 {
		t.Errorf("%d frame bytes and %d decoded bytes still in use, want 0", frames, decoded)
	}
	again, ok := take(ctx, p.max)
	if !ok {
		t.Fatal("the budget leaked bytes")
	}
	again.release()
	defer func() {
		if recover() == nil {
			t.Error("NewBudget accepted a size below MinBudget")
		}
	}()
	NewBudget(MinBudget - 1)
}

// InUse returns the bytes held by frames and by decoded requests.
func (b *Budget) InUse() (frames, decoded int64) {
	return b.frames.used.Load() + b.preAuth.inUse(), b.decoded.used.Load()
}
