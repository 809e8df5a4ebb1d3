package producerid

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"kvorum/broker/storage/sidecar"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

const (
	// waitTimeout is how long a producer waits for an ID before it receives a retriable error.
	waitTimeout = 2 * time.Second
	// retryBackoff is the delay after a rejected block request. If no controller responds, the request itself blocks for the whole outage.
	retryBackoff = 500 * time.Millisecond
)

// Block is a range of unused IDs, from First to End-1.
type Block struct {
	First kafka.ProducerID `json:"first"`
	End   kafka.ProducerID `json:"end"`
}

// Config configures IDs.
type Config struct {
	// AllocateBlock requests a block from the controllers, and waits for them until ctx is done.
	AllocateBlock func(context.Context) (Block, error)
	// Reserve has the value sidecar.ProducerIDs of each online log directory.
	Reserve []sidecar.Value
	Logger  *slog.Logger
}

// IDs allocates producer IDs. Create it with New, and keep Run running.
type IDs struct {
	cfg  Config
	wake chan struct{} // capacity 1; signals that a block is needed

	mu      sync.Mutex
	blocks  []Block // normally two: the current block and a prefetched one
	reserve reserve
	changed chan struct{} // closed when a block arrives
}

// New returns an allocator that has no blocks yet.
func New(cfg Config) *IDs {
	return &IDs{cfg: cfg, wake: make(chan struct{}, 1), changed: make(chan struct{}), reserve: reserve{values: cfg.Reserve}}
}

// Next returns an unused producer ID. It fails with COORDINATOR_LOAD_IN_PROGRESS if none is available in time. It is safe for concurrent use.
func (m *IDs) Next(ctx context.Context) (kafka.ProducerID, error) {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	for {
		id, ok, changed := m.take()
		if ok {
			return id, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return -1, errcode.New(errcode.CoordinatorLoadInProgress, "the broker has not received a block of producer IDs from the controllers")
		}
	}
}

func (m *IDs) take() (id kafka.ProducerID, ok bool, changed <-chan struct{}) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.blocks) > 0 {
		b := &m.blocks[0]
		id, ok = b.First, true
		if b.First++; b.First == b.End {
			m.blocks = m.blocks[1:]
		}
	} else {
		var err error
		if id, ok, err = m.reserve.take(); err != nil {
			m.cfg.Logger.Warn("cannot use the producer ID reserve", "error", err)
		}
	}
	if !m.full() {
		select {
		case m.wake <- struct{}{}:
		default:
		}
	}
	return id, ok, m.changed
}

// full reports whether no block needs to be requested, because there are two blocks in memory and one in the reserve.
func (m *IDs) full() bool { return len(m.blocks) >= 2 && m.reserve.filled }

// Run keeps the allocator supplied with blocks until ctx is done. It is called when the broker starts serving. resumed is true if the broker serves
// without a controller, as the incarnation that wrote the directory. Only then are the IDs that an earlier process left in the reserve guaranteed to
// be unused. In any other case, the directory may be an old copy.
func (m *IDs) Run(ctx context.Context, resumed bool) {
	if resumed {
		m.change(m.reserve.load)
	}
	for {
		for !m.enough() && ctx.Err() == nil {
			block, err := m.cfg.AllocateBlock(ctx)
			if err != nil && ctx.Err() != nil {
				return
			}
			if err != nil {
				m.cfg.Logger.Warn("cannot get a block of producer IDs", "error", err)
				clock.Sleep(ctx, retryBackoff)
				continue
			}
			m.add(block)
		}
		select {
		case <-m.wake:
		case <-ctx.Done():
			return
		}
	}
}

func (m *IDs) enough() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.full()
}

// add stores a block in memory, or in the reserve if memory already holds two blocks.
func (m *IDs) add(b Block) {
	m.change(func() error {
		if len(m.blocks) >= 2 {
			return m.reserve.renew(b)
		}
		m.blocks = append(m.blocks, b)
		return nil
	})
}

// change runs update under the lock and wakes the callers that are waiting for an ID. An error from update concerns the reserve and is logged.
func (m *IDs) change(update func() error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := update(); err != nil {
		m.cfg.Logger.Warn("producer ID reserve is unavailable", "error", err)
	}
	close(m.changed)
	m.changed = make(chan struct{})
}
