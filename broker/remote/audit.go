package remote

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"kvorum/broker/remote/core"
	"kvorum/broker/remote/object"
	"kvorum/broker/remote/tasks"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/internal/periodic"
)

// auditInterval is the time between two steps of the auditor. A step checks two offsets, which normally means two segments with three requests each.
const auditInterval = 5 * time.Second

// auditor is the loop that looks for unreadable segments before a consumer needs them. Its rate does not depend on the number of partitions or segments.
type auditor struct {
	*Service
	// sampled is the partition whose latest segment was checked last.
	sampled core.Partition
	// The offsets of the partition walked from next up to end remain to be checked. end is fixed, so that a growing partition does not starve the others.
	walked    core.Partition
	next, end kafka.Offset
}

func (a *auditor) run(ctx context.Context) {
	for clock.Sleep(ctx, auditInterval) {
		hosted := a.report.statuses()
		logStarts := make(map[core.Partition]kafka.Offset, len(hosted))
		for _, p := range hosted {
			logStarts[p.Partition] = p.LogStart
		}
		a.cfg.Reader.Dismiss(logStarts)
		hosted = slices.DeleteFunc(hosted, func(p PartitionStatus) bool { return !p.tiered || p.RemoteSegments == 0 })
		if a.prober.reachable() {
			a.sample(ctx, hosted)
			a.walk(ctx, slices.DeleteFunc(hosted, func(p PartitionStatus) bool { return !p.Leader }))
		}
	}
}

// sample checks the latest segment of the next partition. A follower thereby finds out that it lacks the encryption key which the leader uses.
func (a *auditor) sample(ctx context.Context, hosted []PartitionStatus) {
	if len(hosted) > 0 {
		p := following(hosted, a.sampled)
		a.sampled = p.Partition
		a.check(ctx, p, p.CopiedEnd-1)
	}
}

// walk checks the next segment of the partitions that the broker leads.
func (a *auditor) walk(ctx context.Context, led []PartitionStatus) {
	if len(led) == 0 {
		return
	}
	var p PartitionStatus
	if i := slices.IndexFunc(led, func(p PartitionStatus) bool { return p.Partition == a.walked }); i >= 0 && a.next < a.end {
		p = led[i]
	} else {
		p = following(led, a.walked)
		a.walked, a.next, a.end = p.Partition, 0, p.CopiedEnd
	}
	a.next = a.check(ctx, p, max(a.next, p.LogStart))
}

// following returns the first partition after previous in a sorted list, or else the first one in the list.
func following(sorted []PartitionStatus, previous core.Partition) PartitionStatus {
	return sorted[max(0, slices.IndexFunc(sorted, func(p PartitionStatus) bool { return compareNames(p.Partition, previous) > 0 }))]
}

// check checks the segments from which a consumer can read an offset, and returns the offset at which the walk continues.
func (a *auditor) check(ctx context.Context, p PartitionStatus, offset kafka.Offset) (next kafka.Offset) {
	var copies []core.Extent
	layout := core.LogOf(p.log.Tiering().Layout())
	a.cfg.Catalogs.View(p.Partition, func(c *core.Catalog) { copies = c.Copies(layout, offset) })
	for _, e := range copies {
		err := a.cfg.Reader.Check(ctx, p.Partition, e.Segment, func() bool { return a.confirmDefect(ctx, p.Partition, e.Segment.ID) }) // The reader reports a defect.
		periodic.RemoteAudit.DoneIf(err == nil)
		if object.Unusable(err) && !a.cfg.Reader.Defective(p.Partition)[e.Segment.ID] {
			return offset // Nothing else remembers a defect that could not be confirmed, and the next pass may be a day away.
		}
		next = max(next, e.End)
	}
	return cmp.Or(next, a.end) // The scheduler reports a hole.
}

// confirmDefect reports whether a failed check is a defect of the segment. The prober reports an unavailable bucket or a wrong location instead.
func (s *Service) confirmDefect(ctx context.Context, p core.Partition, id core.SegmentID) bool {
	ctx, cancel := context.WithTimeout(ctx, tasks.CatalogTimeout)
	defer cancel()
	return s.prober.read(ctx, s.cfg.Self) == nil && !errors.Is(s.confirmHistory(ctx), errNoHistory) && s.ConfirmSegment(ctx, p, id)
}

// ConfirmSegment reports whether a segment should exist at this broker's location. A broker records a deletion first, so the catalog shows it once it is
// read to its end. A controller must confirm the metadata before that, because a deposed leader of the catalog would report its own outdated end.
func (s *Service) ConfirmSegment(ctx context.Context, p core.Partition, id core.SegmentID) bool {
	ctx, cancel := context.WithTimeout(ctx, tasks.CatalogTimeout)
	defer cancel()
	_, err := s.cfg.Confirm(ctx)
	current := err == nil && s.prober.confirmShared(ctx) == nil && s.cfg.Catalogs.Sync(ctx, p) == nil
	finished, _ := s.runner.IsFinished(p, id)
	return current && finished
}
