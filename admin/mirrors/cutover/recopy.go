package cutover

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"

	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/rawoffsets"
	"kvorum/admin/internal/topicpart"
	"kvorum/admin/mirrors"
	"kvorum/internal/kafka"
	"kvorum/protocol/listoffsets"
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
//
// Unstable: Except is exported only for kvorum's own packages.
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
func AcceptKeys(ctx context.Context, c connection.Cluster, name string, suspects []Range, dryRun bool) error {
	ends := slices.Clone(suspects)
	for i := range ends {
		ends[i].StartOffset = ends[i].EndOffset
	}
	return instruct(ctx, c, name, ends, func(change *mirror.Change, at []mirror.PartitionOffset) {
		change.AcceptKeys, change.ValidateOnly = at, dryRun
	})
}

// FailoverWarnings describes the partitions that are suspect or are being copied again, because a failover ends their repair.
//
// Unstable: FailoverWarnings is exported only for kvorum's own packages.
func FailoverWarnings(topics []mirrors.Topic) (warnings []string) {
	for _, t := range topics {
		for _, p := range t.Partitions {
			name, end := topicpart.Name(t.Name, int32(p.Partition)), p.EndOffset
			if p.Suspect != nil {
				warnings = append(warnings, name+" may have other keys than the source; verify the mirror when the source is available")
			}
			if p.Stop != nil {
				end = p.Stop.EndOffset
			}
			if 0 <= end && end < p.RecopyEndOffset {
				warnings = append(warnings, fmt.Sprintf("%s has not been copied again completely and lacks the source's offsets %d to %d; "+
					"the old log is among the set-aside records", name, end, p.RecopyEndOffset-1))
			}
		}
	}
	return warnings
}

// abandonRepairs adds the warnings of a failover, and lowers the group offsets in the partitions that were being copied again.
func (r *Result) abandonRepairs(ctx context.Context, c connection.Cluster) {
	r.Warnings = append(r.Warnings, FailoverWarnings(r.statuses)...)
	var uncopied []Range
	for _, t := range r.statuses {
		for _, p := range t.Partitions {
			if stop := p.Stop; stop != nil && stop.EndOffset < p.RecopyEndOffset {
				uncopied = append(uncopied, Range{Topic: t.Name, Partition: p.Partition, StartOffset: stop.EndOffset + kafka.Offset(stop.AbortedCount)})
			}
		}
	}
	if len(uncopied) == 0 {
		return
	}
	if err := lowerUncopied(ctx, conn.Of(c), uncopied); err != nil {
		r.Warnings = append(r.Warnings, fmt.Sprintf("groups may skip new records in those partitions, so check their offsets: %v", err))
	}
}

// lowerUncopied lowers the group offsets beyond the sealed logs. It skips a log that has grown since, because a group may have consumed its new records.
func lowerUncopied(ctx context.Context, c *conn.Cluster, uncopied []Range) error {
	var partitions kadm.TopicsSet
	for _, r := range uncopied {
		partitions.Add(r.Topic, int32(r.Partition))
	}
	ends, err := rawoffsets.List(ctx, c, partitions, listoffsets.Latest)
	if err != nil {
		return err
	}
	idle := slices.DeleteFunc(slices.Clone(uncopied), func(r Range) bool { return ends[r.Topic][int32(r.Partition)] > int64(r.StartOffset) })
	lowered, err := lowerOffsets(ctx, c, idle, false)
	if i := slices.IndexFunc(lowered, func(o LoweredOffset) bool { return o.Error != "" }); i >= 0 {
		return fmt.Errorf("group %s: %s", lowered[i].Group, lowered[i].Error)
	}
	if err == nil && len(idle) < len(uncopied) {
		return fmt.Errorf("%s already has new records", Except(uncopied, idle)[0].name())
	}
	return err
}
