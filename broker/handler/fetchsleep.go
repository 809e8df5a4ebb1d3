package handler

import (
	"time"

	"kvorum/broker/replica"
	"kvorum/internal/kafka"
)

// A follower's session has every partition that it shares with this broker, and in most of them nothing happens. Those are
// taken out of the session's order, and put back when the follower names them, when they change (replica.Sleepers), or when
// their turn has come: a fetch also tells the leader that the follower is still there, and the follower what retention has deleted.

// longestRound is the time in which all sleeping partitions have their turn, unless replica.lag.time.max.ms asks for less.
const longestRound = 3 * time.Second

// roundOf is that time in milliseconds. The leader's idea of when a follower was caught up last is up to twice that old, which
// has to be little beside the lag that it allows.
func roundOf(lagMax time.Duration) int64 { return max(1, min(longestRound, lagMax/10).Milliseconds()) }

// sleep takes a partition out of the order if nothing happens in it, under mu. The follower has been told all of r.
func (s *session) sleep(f *fetched, follower kafka.BrokerID, r *replica.FetchResult) {
	if s.sleepers != nil && f.next != nil && s.sleepers.Add(follower, r) {
		f.unlink()
		f.asleep = true
		s.asleep.before(f)
	}
}

// wake puts a partition back into the order, under mu.
func (s *session) wake(f *fetched) {
	if f.asleep {
		f.unlink()
		f.asleep = false
		s.order.before(f)
	}
}

// wakeOldest wakes so many of the partitions that have slept longest, under mu.
func (s *session) wakeOldest(n int64) {
	for ; n > 0 && s.sleeps(); n-- {
		s.wake(s.asleep.next)
	}
}

// wakeInTurn wakes the share of the partitions that is due since it last did, under mu. All at once would hold up one fetch
// of each round for milliseconds.
func (s *session) wakeInTurn(nowMs, roundMs int64) {
	if n := int64(len(s.parts)) * (nowMs - s.turnMs) / roundMs; n > 0 {
		s.turnMs = nowMs
		s.wakeOldest(n)
	}
}

// wakeRoused wakes the partitions that have changed and returns them, under mu.
func (s *session) wakeRoused() (woken []*fetched) {
	if s.sleepers == nil {
		return nil
	}
	s.sleepers.Roused(func(p *replica.Partition) {
		key := partitionKey{topic: p.Name().Topic, partition: p.Name().Partition}
		if s.byID {
			key.topic, key.id = "", p.TopicID()
		}
		if f := s.parts[key]; f != nil && f.asleep {
			s.wake(f)
			woken = append(woken, f)
		}
	})
	return woken
}

// sleeps reports whether any partition does, under mu.
func (s *session) sleeps() bool { return s.asleep.next != &s.asleep }

// roused are the partitions that have changed since the fetch began, and were asleep then.
func (c *fetchContext) roused() []*fetched {
	if c.sleepers == nil {
		return nil
	}
	c.session.mu.Lock()
	defer c.session.mu.Unlock()
	if c.session.epoch != c.epoch {
		return nil // they are for the fetch that has come since
	}
	return c.session.wakeRoused()
}
