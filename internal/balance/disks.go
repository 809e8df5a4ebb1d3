package balance

import (
	"fmt"
	"slices"
)

// overThreshold reports whether DiskUsage applies to a directory of b.
func (s *state) overThreshold(b *broker, d Dir) bool {
	return b.leads && d.Capacity > 0 && d.Used > highMark.of(d, s.DiskThreshold)
}

// relieveDisks pursues DiskUsage.
func (s *state) relieveDisks() {
	for _, b := range s.brokers {
		for i, d := range b.Dirs {
			if s.overThreshold(b, d) {
				s.relieve(b, i)
			}
		}
	}
}

// contents returns the partitions that remain in a directory of b, and the directory's usage after the planned departures.
func (s *state) contents(b *broker, dir int) (remaining []*partition, used int64) {
	s.indexReplicas()
	used = b.Dirs[dir].Used
	for _, i := range b.held {
		if p := &s.partitions[i]; p.inDir(b, dir) {
			remaining = append(remaining, p)
		}
	}
	for _, i := range b.outgoing {
		if p := &s.partitions[i]; p.inDir(b, dir) {
			used -= max(p.Bytes, 0)
		}
	}
	return remaining, used
}

// inDir reports whether p has a replica in that directory of b before the plan.
func (p *partition) inDir(b *broker, dir int) bool {
	i := slices.Index(p.Replicas, b.ID)
	return i >= 0 && (len(b.Dirs) == 1 || i < len(p.Dirs) && p.Dirs[i] == dir)
}

// relieve moves replicas out of a directory until it is at the low mark. It moves the largest replicas that do not overshoot the mark, which disturbs the
// replica counts least. If the smaller replicas cannot close the rest, it finishes with the smallest replica that does.
func (s *state) relieve(b *broker, dir int) {
	d := b.Dirs[dir]
	why := &cause{DiskUsage, s.describeDir(b, d, d.Used)}
	candidates, used := s.contents(b, dir)
	need := used - lowMark.of(d, s.DiskThreshold)
	if need <= 0 {
		return
	}
	candidates = largestFirst(slices.DeleteFunc(candidates, func(p *partition) bool { return p.Bytes <= 0 || s.diskUsageDestination(p, b) == nil }))
	var rest int64 // the size of the candidates that follow
	for _, p := range candidates {
		rest += p.size
	}
	for _, p := range candidates {
		if rest -= p.size; need <= 0 || p.size > need && rest >= need {
			continue
		}
		if to := s.diskUsageDestination(p, b); to != nil {
			s.move(p, b, to, why)
			need -= p.size
		}
	}
}

// diskUsageDestination returns the broker that can take p's replica from a full disk of b, or nil.
func (s *state) diskUsageDestination(p *partition, b *broker) *broker {
	if !p.movable {
		return nil
	}
	i := slices.Index(p.now, b)
	if to := s.destination(p, i, lowMark); to != nil && p.keepsSpread(i, to) {
		return to
	}
	return nil
}

func (s *state) describeDir(b *broker, d Dir, used int64) string {
	return fmt.Sprintf("log directory %q of broker %d is %.0f%% full, and the threshold is %.0f%%",
		d.Path, b.ID, 100*float64(used)/float64(d.Capacity), 100*s.DiskThreshold)
}
