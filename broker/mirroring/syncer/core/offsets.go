package core

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"kvorum/internal/kafka"
	"kvorum/protocol/mirror"
)

// Offset is a committed offset, or the start offset of a share group.
type Offset struct {
	// Offset is negative if a share group has the partition, but the cluster reports no start offset. Either no record has been acknowledged there, or the
	// share coordinator is unavailable.
	Offset   kafka.Offset
	Metadata string
	// HasEpoch is true if the offset was committed with a leader epoch, which a mirror never does.
	HasEpoch bool
}

// Offsets holds the committed offsets of one group.
type Offsets map[kafka.TopicPartition]Offset

// Topics returns the sorted names of the topics in o.
func (o Offsets) Topics() []string {
	names := map[string]bool{}
	for tp := range o {
		names[tp.Topic] = true
	}
	return slices.Sorted(maps.Keys(names))
}

// Ledger remembers the offsets that this coordinator has committed, by group. It distinguishes them from the progress of the destination's consumers.
//
// A new coordinator starts with an empty ledger. It commits an offset that equals the source's once more, which also restarts that offset's retention.
type Ledger map[string]Commits

// Commits holds the latest commit of each partition of a group.
type Commits map[kafka.TopicPartition]ledgerEntry

type ledgerEntry struct {
	offset Offset
	at     time.Time
}

// Record notes a successful commit.
func (l Ledger) Record(group string, tp kafka.TopicPartition, offset Offset, now time.Time) {
	if l[group] == nil {
		l[group] = Commits{}
	}
	l[group][tp] = ledgerEntry{offset, now}
}

// MayHaveConsumed reports whether a consumer at the destination may have committed one of a group's offsets. Some clients commit without a leader epoch.
// If the source's offset is unknown, only the ledger rules out such a commit.
func (l Ledger) MayHaveConsumed(g GroupState) bool {
	for tp, current := range g.Destination {
		if entry, ours := l[g.Name][tp]; ours && entry.offset == current {
			continue
		}
		if from, exists := g.Source[tp]; current.HasEpoch || !exists || current.Offset > from.Offset {
			return true
		}
	}
	return false
}

// GroupState is a group as both clusters have reported it.
type GroupState struct {
	Name                string
	Source, Destination Offsets
	// HasMembers is true if the group has members at the destination.
	HasMembers bool
	// RecopyEnds holds the end offsets of the logs that are being copied again. An offset in such a log is not lowered to the end of the new log.
	RecopyEnds map[kafka.TopicPartition]kafka.Offset
}

// GroupPlan is the decision for one group.
type GroupPlan struct {
	Commit  Offsets
	Clamped int
	// Skipped is why some offsets are not copied, or empty.
	Skipped string
	// Incomplete is true if an offset could not be decided, and a later attempt may succeed.
	Incomplete bool
	// Unset is true if the source reports no start offset in a partition that has records.
	Unset bool
}

// Plan decides which offsets to commit. ends holds the destination's high watermarks. They must have been read after the destination's offsets, so that
// the progress of a consumer is never beyond them. An unchanged offset is committed again if its last commit was before refreshBefore.
func (l Ledger) Plan(g GroupState, ends map[kafka.TopicPartition]kafka.Offset, refreshBefore time.Time) GroupPlan {
	plan := GroupPlan{Commit: Offsets{}}
	if g.HasMembers {
		plan.Skipped = HasMembers
		return plan
	}
	maps.DeleteFunc(l[g.Name], func(tp kafka.TopicPartition, e ledgerEntry) bool {
		current, exists := g.Destination[tp]
		return !exists || current != e.offset
	})
	var ahead, unknown, unset []kafka.TopicPartition
	for tp, from := range g.Source {
		end, known := ends[tp]
		if !known {
			unknown = append(unknown, tp)
			continue
		}
		if from.Offset < 0 && end > 0 {
			unset = append(unset, tp)
			continue
		}
		end = max(end, min(g.Destination[tp].Offset, g.RecopyEnds[tp]))
		target := Offset{Offset: min(max(0, from.Offset), end), Metadata: from.Metadata} // A share group needs every record of a log that is still empty.
		if from.Offset > end {
			plan.Clamped++
		}
		current, exists := g.Destination[tp]
		entry, ours := l[g.Name][tp]
		switch {
		case !exists, current.Offset < target.Offset, current.Offset > end:
		case current.Offset > target.Offset && !ours:
			ahead = append(ahead, tp)
			continue
		case current.HasEpoch, ours && current == target && !entry.at.Before(refreshBefore):
			continue
		}
		plan.Commit[tp] = target
	}
	switch {
	case len(unknown) > 0:
		plan.Incomplete = true
		plan.Skipped = fmt.Sprintf("the end offset of %s in this cluster is unknown", describePartitions(unknown))
	case len(unset) > 0:
		plan.Unset = true
		plan.Skipped = fmt.Sprintf("the source reports no start offset in %s, so the share group could skip records; set one at the source",
			describePartitions(unset))
	case len(ahead) > 0:
		plan.Skipped = fmt.Sprintf("the group is further ahead in this cluster than at the source in %s; to follow the source, delete its offsets here",
			describePartitions(ahead))
	}
	return plan
}

// HasMembers is why a group with members at the destination is skipped.
const HasMembers = "the group has members in this cluster"

func describePartitions(partitions []kafka.TopicPartition) string {
	slices.SortFunc(partitions, kafka.TopicPartition.Compare)
	names := make([]string, len(partitions))
	for i, tp := range partitions {
		names[i] = tp.String()
	}
	return enumerate(names)
}

// DeniedGroups reports the groups whose offsets the source does not disclose.
func DeniedGroups(groups []string, findings *Findings) {
	if len(groups) == 0 {
		return
	}
	findings.Add(mirror.MissingPermission, "", "The source does not allow DESCRIBE on these groups, so their offsets are not copied: %s. Grant it, or exclude "+
		"the groups from the mirror.", QuoteAll(groups))
}
