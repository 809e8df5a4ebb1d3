package cutover

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
	"kvorum/admin/mirrors"
	"kvorum/internal/kafka"
	"kvorum/protocol/mirror"
)

// Range is a range of offsets in a partition. EndOffset is exclusive.
type Range struct {
	Topic       string            `json:"topic"`
	Partition   kafka.PartitionID `json:"partition"`
	StartOffset kafka.Offset      `json:"start_offset"`
	EndOffset   kafka.Offset      `json:"end_offset"`
	// seenIn is the leader epoch in which a divergence was reported. It prevents a second truncation if two operators act on the same status.
	seenIn *kafka.LeaderEpoch
	// Recopy, unless it is empty, is why the range is a whole log that is copied again. Its offsets below shared will get the same records again.
	Recopy string `json:"recopy,omitempty"`
	shared kafka.Offset
}

func (r Range) name() kafka.TopicPartition {
	return kafka.TopicPartition{Topic: r.Topic, Partition: r.Partition}
}

// cut returns the largest group offset that remains valid if the range is removed.
func (r Range) cut() kafka.Offset {
	if r.Recopy != "" {
		return r.shared
	}
	return r.StartOffset
}

// Diverged returns the records that the topics have and their source does not have.
func Diverged(topics []mirrors.Topic) []Range {
	ranges := []Range{}
	for _, t := range topics {
		for _, p := range t.Partitions {
			if p.State == mirror.StateDiverged && p.DivergedAt != nil {
				ranges = append(ranges, Range{Topic: t.Name, Partition: p.Partition, StartOffset: *p.DivergedAt, EndOffset: p.EndOffset, seenIn: &p.LeaderEpoch})
			}
		}
	}
	return ranges
}

// Gaps returns the records that the source of the topics has deleted before they were mirrored.
func Gaps(topics []mirrors.Topic) []Range {
	ranges := []Range{}
	for _, t := range topics {
		for _, p := range t.Partitions {
			if p.State == mirror.StateGap {
				ranges = append(ranges, Range{Topic: t.Name, Partition: p.Partition, StartOffset: p.EndOffset, EndOffset: p.SourceStartOffset})
			}
		}
	}
	return ranges
}

// maxInstructions fits in a request even with the longest topic names. It is large, because the first request of a reversal starts all its partitions.
const maxInstructions = 5000

// instruct sends a Resume with the cuts of the ranges, which fill assigns to a field. It limits the size of each request.
func instruct(ctx context.Context, c connection.Cluster, name string, ranges []Range, fill func(*mirror.Change, []mirror.PartitionOffset)) error {
	for some := range slices.Chunk(ranges, maxInstructions) {
		change, starts := mirror.Change{Action: mirror.Resume, Mirror: name}, make([]mirror.PartitionOffset, len(some))
		for i, r := range some {
			starts[i] = mirror.PartitionOffset{Topic: r.Topic, Partition: r.Partition, Offset: r.cut(), LeaderEpoch: r.seenIn, Recopy: r.Recopy != ""}
			change.Topics = append(change.Topics, r.Topic)
		}
		change.Topics = slices.Compact(change.Topics)
		fill(&change, starts)
		if err := mirrors.Alter(ctx, c, change); err != nil {
			return err
		}
	}
	return nil
}

// AcceptGaps lets the leaders skip the ranges that Gaps has returned. If dryRun is set, it only validates the change.
func AcceptGaps(ctx context.Context, c connection.Cluster, name string, gaps []Range, dryRun bool) error {
	return instruct(ctx, c, name, gaps, func(change *mirror.Change, at []mirror.PartitionOffset) {
		change.AcceptGaps, change.ValidateOnly = at, dryRun
	})
}

// LoweredOffset is a committed offset that was beyond a truncation.
type LoweredOffset struct {
	Group     string            `json:"group"`
	Topic     string            `json:"topic"`
	Partition kafka.PartitionID `json:"partition"`
	Old       kafka.Offset      `json:"old"`
	New       kafka.Offset      `json:"new"`
	// Error is why the offset could not be lowered, or empty.
	Error string `json:"error,omitempty"`
}

// Truncate sets aside and removes the ranges from Diverged or Recopies. It lowers the committed offsets that lie beyond a truncation, because their
// groups would skip the records that replace the removed records. It truncates nothing if it cannot lower an offset. If dryRun is set, it only
// validates the change and lists those offsets.
func Truncate(ctx context.Context, c connection.Cluster, name string, diverged []Range, dryRun bool) ([]LoweredOffset, error) {
	return truncate(ctx, c, name, diverged, false, dryRun)
}

// truncate implements Truncate. If whole is set, it resumes the whole mirror instead of only the truncated topics.
func truncate(ctx context.Context, c connection.Cluster, name string, diverged []Range, whole, dryRun bool) ([]LoweredOffset, error) {
	if len(diverged) == 0 {
		return nil, nil
	}
	send := func(validate bool) error {
		return instruct(ctx, c, name, diverged, func(change *mirror.Change, at []mirror.PartitionOffset) {
			if change.Truncate, change.ValidateOnly = at, validate; whole {
				change.Topics = nil
			}
		})
	}
	if err := send(true); err != nil {
		return nil, err
	}
	// A repeated command no longer finds a divergence, so the offsets are lowered first. The last pass finds what was committed in between.
	lower := func(dryRun bool) ([]LoweredOffset, error) {
		lowered, err := lowerOffsets(ctx, conn.Of(c), diverged, dryRun)
		if i := slices.IndexFunc(lowered, func(o LoweredOffset) bool { return o.Error != "" }); i >= 0 {
			return lowered, fmt.Errorf("nothing was truncated, because group %s would skip records or repeat them: %s",
				lowered[i].Group, lowered[i].Error)
		}
		return lowered, err
	}
	lowered, err := lower(true)
	if err == nil && !dryRun {
		lowered, err = lower(false)
	}
	if err != nil || dryRun {
		return lowered, err
	}
	if err := send(false); err != nil {
		return lowered, err
	}
	later, err := lowerOffsets(ctx, conn.Of(c), diverged, false)
	if err != nil {
		return lowered, fmt.Errorf("the partitions are truncated, but their group offsets could not be checked again: %w", err)
	}
	return append(lowered, later...), nil
}

var errHasMembers = errors.New("the group has members, which must be stopped first")

func lowerOffsets(ctx context.Context, c *conn.Cluster, truncated []Range, dryRun bool) (all []LoweredOffset, _ error) {
	ctx, cancel := c.Within(ctx)
	defer cancel()
	groups, err := c.Admin.ListGroups(ctx)
	if err == nil {
		err = c.RequireCoordinators(ctx, kafka.OffsetsTopic)
	}
	if err != nil {
		return nil, fmt.Errorf("list the groups whose offsets may lie beyond the truncation: %w", err)
	}
	if all, err = lowerShareOffsets(ctx, c, groups, truncated, dryRun); err != nil {
		return all, err
	}
	fetched := c.Admin.FetchManyOffsets(ctx, groups.Groups()...)
	for _, group := range slices.Sorted(maps.Keys(fetched)) {
		if err := fetched[group].Err; err != nil && !errors.Is(err, kerr.GroupIDNotFound) { // A share group has no committed offsets.
			return all, fmt.Errorf("fetch the offsets of group %s: %w", group, err)
		}
		var lowered []LoweredOffset
		var commit kadm.Offsets
		for _, r := range truncated {
			o, ok := fetched[group].Fetched.Lookup(r.Topic, int32(r.Partition))
			if !ok || o.At < 0 || o.At <= int64(r.cut()) && r.Recopy == "" {
				continue
			}
			// Records that are copied again get a new leader epoch. A consumer would take an offset with the old epoch for truncated, and rewind.
			next := min(kafka.Offset(o.At), r.cut())
			lowered = append(lowered, LoweredOffset{Group: group, Topic: r.Topic, Partition: r.Partition, Old: kafka.Offset(o.At), New: next})
			if o.At > int64(next) || o.LeaderEpoch >= 0 {
				commit.Add(kadm.Offset{Topic: r.Topic, Partition: o.Partition, At: int64(next), LeaderEpoch: -1, Metadata: o.Metadata})
			}
		}
		var failed error
		if state := groups[group].State; state != "Empty" && state != "Dead" {
			failed = errHasMembers
		} else if len(commit) > 0 && !dryRun {
			if failed = c.Admin.CommitAllOffsets(ctx, group, commit); errors.Is(failed, kerr.UnknownMemberID) {
				failed = errHasMembers
			}
		}
		for i := 0; failed != nil && i < len(lowered); i++ {
			lowered[i].Error = failed.Error()
		}
		all = append(all, slices.DeleteFunc(lowered, func(o LoweredOffset) bool { return o.Old == o.New && o.Error == "" })...)
	}
	return all, nil
}
