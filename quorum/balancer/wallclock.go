package balancer

import (
	"slices"

	api "kvorum/protocol/balancer"
)

// The balancer waits on the loop's clock, so that a jump of the wall clock ends no hold. The times in the metadata are on the wall clock.

// loopTimeMs converts the timestamp of a record to the loop's clock. After a jump, either clock may be the wrong one, so it returns the later result,
// which can only prolong a hold.
func (b *Balancer) loopTimeMs(nowMs, timestampMs int64) int64 {
	return min(nowMs, timestampMs-min(0, b.loop.Input().WallAheadMs))
}

// OnWallClock converts the times of a status that are on the loop's clock. aheadMs is how far the wall clock is ahead of it.
func OnWallClock(s api.Status, aheadMs int64) api.Status {
	s.Holds = slices.Clone(s.Holds)
	times := []*int64{&s.NowMs, &s.LastEvaluationMs, &s.NextEvaluationMs}
	for i := range s.Holds {
		if h := &s.Holds[i]; h.Kind != api.HoldOperator && h.Kind != api.HoldMaintenance {
			times = append(times, &h.SinceMs, &h.UntilMs)
		}
	}
	for _, ms := range times {
		if *ms != 0 {
			*ms += aheadMs
		}
	}
	return s
}
