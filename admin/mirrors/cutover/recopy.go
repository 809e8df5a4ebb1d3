package cutover

import (
	"context"
	"fmt"
	"slices"
	"time"

	"kvorum/admin"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/topicpart"
	"kvorum/admin/mirrors"
	"kvorum/internal/kafka"
	"kvorum/protocol/mirror"
)

// wholeLog returns the range with which Truncate copies a partition again.
func wholeLog(topic string, p mirrors.Partition, reason string) Range {
	r := Range{Topic: topic, Partition: p.Partition, StartOffset: p.StartOffset, EndOffset: p.EndOffset, Recopy: reason, seenIn: &p.LeaderEpoch}
	if r.shared = max(p.EndOffset, p.RecopyEndOffset); p.DivergedAt != nil {
		r.shared = *p.DivergedAt
	}
	return r
}

// Recopies returns the ranges with which Truncate copies the given partitions of each topic again, or the suspect partitions if none is given. It fails
// unless their leaders have reached the source, because the logs would otherwise stay empty.
func Recopies(topics []mirrors.Topic, ids []int32) (ranges []Range, _ error) {
	readable := []mirror.State{mirror.StateMirroring, mirror.StateSuspect, mirror.StateGap, mirror.StateDiverged}
	for _, t := range topics {
		if i := slices.IndexFunc(ids, func(id int32) bool { return id < 0 || int(id) >= len(t.Partitions) }); i >= 0 {
			return nil, fmt.Errorf("topic %s has no partition %d", t.Name, ids[i])
		}
		for _, p := range t.Partitions {
			reason := "requested"
			if len(ids) == 0 && p.Suspect != nil && t.Phase == mirror.Mirroring {
				reason = "it may have other keys than the source"
			} else if !slices.Contains(ids, int32(p.Partition)) {
				continue
			}
			if !slices.Contains(readable, p.State) {
				return nil, fmt.Errorf("cannot copy %s again in state %s: its leader must be able to read the source",
					topicpart.Name(t.Name, int32(p.Partition)), p.State)
			}
			ranges = append(ranges, wholeLog(t.Name, p, reason))
		}
	}
	return ranges, nil
}

// Except returns the ranges whose partitions are not among others.
func Except(ranges, others []Range) []Range {
	excluded := indexRanges(others)
	return slices.DeleteFunc(slices.Clone(ranges), func(r Range) bool { _, found := excluded[r.name()]; return found })
}

func indexRanges(ranges []Range) map[kafka.TopicPartition]Range {
	index := make(map[kafka.TopicPartition]Range, len(ranges))
	for _, r := range ranges {
		index[r.name()] = r
	}
	return index
}

// verifiable reports whether a partition is suspect, and has mirrored the offsets that the suspicion covers.
func verifiable(p mirrors.Partition) bool {
	return p.State == mirror.StateSuspect && p.Suspect != nil && p.HighWatermark >= p.Suspect.EndOffset
}

// Suspects returns the offsets that the suspicions of the topics cover, as far as a comparison with the source can include them.
func Suspects(topics []mirrors.Topic) (ranges []Range) {
	for _, t := range topics {
		for _, p := range t.Partitions {
			if verifiable(p) {
				ranges = append(ranges, Range{Topic: t.Name, Partition: p.Partition, EndOffset: p.Suspect.EndOffset})
			}
		}
	}
	return ranges
}

// AcceptKeys removes the suspicions that Suspects has returned. If dryRun is set, it only validates the change.
func AcceptKeys(ctx context.Context, c *admin.Cluster, name string, suspects []Range, dryRun bool) error {
	ends := slices.Clone(suspects)
	for i := range ends {
		ends[i].StartOffset = ends[i].EndOffset
	}
	return instruct(ctx, c, name, ends, func(change *mirror.Change, at []mirror.PartitionOffset) {
		change.AcceptKeys, change.ValidateOnly = at, dryRun
	})
}

// describeTimeout limits how long a failover waits for the status that precedes it.
const describeTimeout = 3 * time.Second

// statusBeforeFailover returns the mirror's status, or nil. A failover must not depend on it.
func statusBeforeFailover(ctx context.Context, c *admin.Cluster, name string) *mirrors.Mirror {
	ctx, cancel := context.WithTimeout(ctx, describeTimeout)
	defer cancel()
	m, _ := mirrors.Get(ctx, c, name)
	return m
}

// abandonRepairs warns of the partitions that were suspect or were being copied again before a failover. It lowers the group offsets of the latter, which
// would otherwise skip new records. before may be nil.
func (r *Result) abandonRepairs(ctx context.Context, c *admin.Cluster, before *mirrors.Mirror) {
	if before == nil {
		return
	}
	var uncopied []Range
	for _, sealed := range r.Partitions {
		t := before.Topic(sealed.Topic)
		if t == nil || int(sealed.Partition) >= len(t.Partitions) {
			continue
		}
		p, name := t.Partitions[sealed.Partition], topicpart.Name(sealed.Topic, int32(sealed.Partition))
		if p.Suspect != nil {
			r.Warnings = append(r.Warnings, name+" may have other keys than the source; run `kvorum mirror verify` when the source is available")
		}
		if sealed.Stop != nil {
			p.HighWatermark = sealed.Stop.EndOffset
		}
		if 0 <= p.HighWatermark && p.HighWatermark < p.RecopyEndOffset {
			uncopied = append(uncopied, Range{Topic: t.Name, Partition: p.Partition, StartOffset: p.HighWatermark})
			r.Warnings = append(r.Warnings, fmt.Sprintf("%s was being copied again and lacks the offsets %d to %d; `kvorum partitions set-aside list` shows "+
				"the old log", name, p.HighWatermark, p.RecopyEndOffset-1))
		}
	}
	if len(uncopied) == 0 {
		return
	}
	lowered, err := lowerOffsets(ctx, conn.Of(c), uncopied, false)
	if i := slices.IndexFunc(lowered, func(o LoweredOffset) bool { return o.Error != "" }); i >= 0 {
		err = fmt.Errorf("group %s: %s", lowered[i].Group, lowered[i].Error)
	}
	if err != nil {
		r.Warnings = append(r.Warnings, fmt.Sprintf("group offsets may lie beyond those logs, so reset them with `kvorum group reset-offsets`: %v", err))
	}
}
