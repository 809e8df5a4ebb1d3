package scrub

import (
	"cmp"
	"reflect"
	"slices"

	"kvorum/broker/internal/loop"
	"kvorum/broker/scrub/core"
	"kvorum/internal/kafka"
	"kvorum/internal/problem"
	"kvorum/protocol/scrubbing"
)

// Start serves a StartScrub request. The request survives a restart.
func (s *Scrubber) Start(q scrubbing.Query) scrubbing.Status {
	s.starting.Lock()
	defer s.starting.Unlock()
	s.refresh()
	selected := q.Selector()
	if !q.ValidateOnly {
		s.state.request(selected)
		s.state.save()
	}
	bytes := s.measure(func(p kafka.TopicPartition) bool { return selected(p.Topic) })
	status := s.Describe(q)
	status.Bytes = bytes
	if !q.ValidateOnly {
		loop.Wake(s.requested)
	}
	return status
}

// Describe serves a DescribeScrub request. It does no I/O.
func (s *Scrubber) Describe(q scrubbing.Query) scrubbing.Status {
	s.refresh()
	selected := q.Selector()
	status := s.status(selected)
	s.addRepairs(&status, selected) // A pass that has finished by now has recorded all of its corruption.
	slices.SortFunc(status.Findings, func(a, b scrubbing.Finding) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.From, b.From), cmp.Compare(a.Detail, b.Detail))
	})
	if excess := len(status.Findings) - scrubbing.MaxFindings; excess > 0 {
		status.Findings, status.OmittedFindings = status.Findings[:scrubbing.MaxFindings], excess
	}
	return status
}

func (s *Scrubber) status(selected func(topic string) bool) scrubbing.Status {
	status, now := scrubbing.Status{Findings: []scrubbing.Finding{}}, nowMs()
	s.state.each(func(r *core.Replica) {
		if selected(r.Topic) || r.Key == core.NodeFiles {
			r.AddTo(&status, now)
		}
	})
	return status
}

// eachAssigned calls visit with a copy of each entry that the metadata still assigns to this broker. It is cheaper than refresh, and safe during startup.
func (s *Scrubber) eachAssigned(visit func(core.Replica)) {
	im := s.cfg.Image()
	s.state.each(func(r *core.Replica) {
		if p := im.Partition(r.TopicID, r.Partition); p != nil && slices.Contains(p.Replicas, s.cfg.Self) {
			current := clone(r)
			current.Topic = im.Topic(r.TopicID).Name
			current.DropObsolete(p.Replicas, 0)
			visit(current)
		} else if r.Key == core.NodeFiles {
			visit(*r)
		}
	})
}

// Problems returns the mismatches and the overdue replicas.
func (s *Scrubber) Problems() (all []problem.Problem) {
	now, interval := nowMs(), s.cfg.IntervalMs()
	s.eachAssigned(func(r core.Replica) { all = append(all, r.Problems(s.cfg.Self, now, interval)...) })
	return all
}

// Recall stores the failures of slow checks with the scrubber's own results, and returns those that found lacks only because their check is being repeated.
func (s *Scrubber) Recall(found []problem.Problem, rechecking func(problem.Kind) bool) []problem.Problem {
	node, _ := s.state.get(core.NodeFiles)
	keep, recalled := problem.Recall(node.SlowProblems, found, rechecking)
	if !reflect.DeepEqual(keep, node.SlowProblems) {
		s.state.update(core.NodeFiles, func(r *core.Replica) { r.SlowProblems = keep })
	}
	return recalled
}

// Stats holds the values of the scrubber's metrics.
type Stats struct {
	BytesRead, UnscrubbedMs, IntervalMs int64
	// Mismatched counts the replicas that differ from another replica.
	Mismatched int
}

// Stats returns the current statistics.
func (s *Scrubber) Stats() Stats {
	stats, now := Stats{BytesRead: s.bytesRead.Load(), IntervalMs: s.cfg.IntervalMs()}, nowMs()
	s.eachAssigned(func(r core.Replica) {
		stats.UnscrubbedMs, stats.Mismatched = max(stats.UnscrubbedMs, now-r.SinceMs), stats.Mismatched+min(len(r.Mismatches), 1)
	})
	return stats
}
