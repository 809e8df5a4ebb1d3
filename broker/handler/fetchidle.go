package handler

import (
	"time"

	"kvorum/broker/replica"
	"kvorum/internal/kafka"
)

// A follower's session contains every partition that the follower shares with this broker, and most of them are usually idle. Idle partitions are
// removed from the session's read order. A partition becomes active again when the follower lists it in a request, when it changes
// (replica.IdlePartitions), or when its periodic refresh is due. The refresh is needed because a fetch also shows the leader that the follower is alive,
// and tells the follower which records retention has deleted.

// maxRefreshInterval is the interval in which every idle partition is read once, unless replica.lag.time.max.ms requires a shorter one.
const maxRefreshInterval = 3 * time.Second

// refreshIntervalOf returns the refresh interval in milliseconds. The leader's record of when a follower last caught up can be two intervals old, so
// the interval must be small compared with the allowed lag.
func refreshIntervalOf(lagMax time.Duration) int64 {
	return max(1, min(maxRefreshInterval, lagMax/10).Milliseconds())
}

// markIdle removes a partition from the read order if it has no activity. The follower must already have all information in r. The caller must hold
// s.mu.
func (s *session) markIdle(f *cachedPartition, follower kafka.BrokerID, r *replica.FetchResult) {
	if s.idleSet != nil && f.next != nil && s.idleSet.Add(follower, r) {
		f.unlink()
		f.idle = true
		s.idle.before(f)
	}
}

// activate returns an idle partition to the read order. The caller must hold s.mu.
func (s *session) activate(f *cachedPartition) {
	if f.idle {
		f.unlink()
		f.idle = false
		s.order.before(f)
	}
}

// activateOldest activates the n partitions that have been idle the longest. The caller must hold s.mu.
func (s *session) activateOldest(n int64) {
	for ; n > 0 && s.hasIdle(); n-- {
		s.activate(s.idle.next)
	}
}

// activateDue activates a share of the partitions that is proportional to the time since the last refresh. Activating all of them together would
// delay one fetch per interval by milliseconds. The caller must hold s.mu.
func (s *session) activateDue(nowMs, refreshMs int64) {
	if n := int64(len(s.parts)) * (nowMs - s.lastRefreshMs) / refreshMs; n > 0 {
		s.lastRefreshMs = nowMs
		s.activateOldest(n)
	}
}

// activateChanged activates the idle partitions that have changed and returns them. The caller must hold s.mu.
func (s *session) activateChanged() (activated []*cachedPartition) {
	if s.idleSet == nil {
		return nil
	}
	s.idleSet.DrainChanged(func(p *replica.Partition) {
		key := partitionKey{topic: p.Name().Topic, partition: p.Name().Partition}
		if s.byID {
			key.topic, key.id = "", p.TopicID()
		}
		if f := s.parts[key]; f != nil && f.idle {
			s.activate(f)
			activated = append(activated, f)
		}
	})
	return activated
}

// hasIdle reports whether any partition is idle. The caller must hold s.mu.
func (s *session) hasIdle() bool { return s.idle.next != &s.idle }

// changedPartitions activates and returns the partitions that were idle when the fetch started and have changed since.
func (c *fetchContext) changedPartitions() []*cachedPartition {
	if c.idleSet == nil {
		return nil
	}
	c.session.mu.Lock()
	defer c.session.mu.Unlock()
	if c.session.epoch != c.epoch {
		return nil // leave them for the newer fetch
	}
	return c.session.activateChanged()
}
