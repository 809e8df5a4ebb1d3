package statelog

import (
	"time"

	"kvorum/internal/aging"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
)

// repairRetryInterval is the interval between attempts to repair a partition that was loaded without its corrupt records. A replica with an intact copy may
// have been offline.
const repairRetryInterval = 30 * time.Second

// gap is a range of corrupt records that no replica has intact. It is empty if the records were repaired. If err is set, neither could be determined.
type gap struct {
	from, next kafka.Offset
	err        error
}

// repair starts the repair of the records on which a load has failed.
func (s *shard) repair(corrupt kafka.Offset) {
	if s.repairing {
		return
	}
	s.repairing = true
	s.done.Go(func() {
		next, err := s.log.Repair(s.ctx, corrupt)
		s.reportRepair(gap{corrupt, next, err})
	})
}

func (s *shard) reportRepair(g gap) {
	s.mu.Lock()
	s.repairs = append(s.repairs, g)
	s.mu.Unlock()
	s.signal()
}

// onRepairResult continues the load. If the result was inconclusive, the repair is retried after the next failed load.
func (s *shard) onRepairResult(g gap) {
	s.repairing = false
	switch {
	case g.err == nil && g.next == g.from:
		s.core.Restored(g.from)
	case g.err == nil:
		if s.core.Missing(g.from, g.next) {
			s.done.Go(func() { s.retryRepair(g) })
		}
	case s.ctx.Err() == nil:
		s.logger.Warn("the corrupt coordinator partition has not been repaired yet", "error", g.err)
	}
}

// retryRepair returns once the first records of a gap have been repaired.
func (s *shard) retryRepair(g gap) {
	for clock.Sleep(s.ctx, aging.Scale(repairRetryInterval)) {
		if next, err := s.log.Repair(s.ctx, g.from); err == nil && next == g.from {
			s.reportRepair(gap{from: next, next: next})
			return
		}
	}
}
