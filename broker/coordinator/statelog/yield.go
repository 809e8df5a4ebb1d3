package statelog

import (
	"time"

	"kvorum/internal/clock"
	"kvorum/internal/kafka"
)

// yieldRetryInterval is the interval between attempts to transfer leadership of a partition that was loaded without its corrupt records. A replica
// with an intact copy may have been offline.
const yieldRetryInterval = 30 * time.Second

// gap is a range of corrupt records that no replica has intact. If err is set, that could not be determined.
type gap struct {
	from, next kafka.Offset
	err        error
}

// yield transfers leadership to another replica, because the local log cannot be loaded.
func (s *shard) yield(corrupt kafka.Offset) {
	if s.yielding {
		return
	}
	s.yielding = true
	s.done.Go(func() {
		next, err := s.log.Yield(s.ctx, corrupt)
		s.mu.Lock()
		s.yielded = &gap{corrupt, next, err}
		s.mu.Unlock()
		s.signal()
	})
}

// onYieldResult continues with a partition that no other replica could take over. If the result was inconclusive, the transfer is retried after the
// next failed load.
func (s *shard) onYieldResult(g *gap) {
	s.yielding = false
	if g.err == nil {
		s.core.Missing(g.from, g.next)
		s.retryYield(g.from)
	} else if s.ctx.Err() == nil {
		s.logger.Warn("no other replica has taken over the corrupt coordinator partition yet", "error", g.err)
	}
}

// retryYield keeps trying to transfer leadership until a replica with an intact log is available.
func (s *shard) retryYield(corrupt kafka.Offset) {
	if s.retryingYield {
		return
	}
	s.retryingYield = true
	s.done.Go(func() {
		for clock.Sleep(s.ctx, yieldRetryInterval) {
			_, _ = s.log.Yield(s.ctx, corrupt) // a successful transfer cancels ctx
		}
	})
}
