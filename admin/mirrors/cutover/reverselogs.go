package cutover

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"

	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/rawoffsets"
	"kvorum/admin/mirrors"
	"kvorum/admin/mirrors/verify"
	"kvorum/internal/kafka"
	"kvorum/protocol/listoffsets"
	"kvorum/protocol/mirror"
)

// standbyLogs returns the standby's logs to which the reverse mirror has appended nothing, each with the offset up to which m has mirrored it. The leaders
// cannot be relied on to find that offset, because they can compare only the records that the primary has not deleted yet.
func (r *Reversal) standbyLogs(ctx context.Context, plan *ReversePlan, m *mirrors.Mirror) (logs []Range, _ error) {
	if len(plan.unfetched) == 0 {
		return nil, nil
	}
	names := plan.unfetched.Names()
	bounds, err := rawoffsets.ListBounds(ctx, conn.Of(r.Standby), false, names...)
	if err != nil {
		return nil, fmt.Errorf("the old source: %w", err)
	}
	for _, name := range names {
		t := m.Topic(name)
		if t == nil {
			return nil, fmt.Errorf("topic %s was deleted on this cluster while the command ran", name)
		}
		for _, p := range t.Partitions {
			end, exists := bounds.End.Lookup(name, int32(p.Partition))
			if !exists {
				continue
			}
			// The adoption has removed all earlier truncations, so epoch 0 makes the controller store only the first one.
			l := Range{Topic: name, Partition: p.Partition, EndOffset: kafka.Offset(end.Offset), seenIn: new(kafka.LeaderEpoch(0))}
			// A partition that was added after the promotion shares no record with the primary, and neither does a recreated topic.
			switch l.StartOffset = kafka.Offset(bounds.Start[name][int32(p.Partition)].Offset); {
			case p.Stop == nil && t.Phase != mirror.Promoted:
				l.shared = l.EndOffset
			case p.Stop != nil && mirrorsTopic(t, plan.unfetched):
				l.shared = min(l.EndOffset, p.Stop.EndOffset)
			}
			logs = append(logs, l)
		}
	}
	return logs, nil
}

// divide returns the records that only the standby has, and the logs that must be copied again.
func divide(logs []Range, differences map[kafka.TopicPartition]string) (diverged, recopies []Range) {
	diverged, recopies = []Range{}, []Range{}
	for _, l := range logs {
		if tail := l; max(l.StartOffset, l.shared) < l.EndOffset {
			tail.StartOffset = max(l.StartOffset, l.shared)
			diverged = append(diverged, tail)
		}
		if l.Recopy = differences[l.name()]; l.StartOffset > l.shared {
			l.Recopy = "the log starts beyond the recovery point"
		}
		if l.Recopy != "" {
			recopies = append(recopies, l)
		}
	}
	return diverged, recopies
}

// planLogs compares the standby's logs below the stop points with the primary, because retention and compaction have continued on both sides.
func (r *Reversal) planLogs(ctx context.Context, plan *ReversePlan, m *mirrors.Mirror) error {
	logs, err := r.standbyLogs(ctx, plan, m)
	if err != nil {
		return err
	}
	var prefixes []verify.Prefix
	for _, l := range logs {
		if t := m.Topic(l.Topic); 0 < l.shared && l.StartOffset <= l.shared {
			prefixes = append(prefixes, verify.Prefix{
				Topic: t, Partition: l.Partition, EndOffset: l.shared, Keys: t.Phase == mirror.Promoted, Truncated: true,
				Original: l.shared == l.EndOffset && t.Partitions[l.Partition].Suspect == nil,
			})
		}
	}
	if plan.differences, err = r.compare(ctx, prefixes); err != nil {
		return err
	}
	for name := range plan.differences {
		if m.Topic(name.Topic).Partitions[name.Partition].Suspect != nil {
			plan.differences[name] += "; this cluster's log was suspect at the failover, so the old source may have the correct keys"
		}
	}
	diverged, recopies := divide(logs, plan.differences)
	plan.Diverged, plan.Recopied = append(plan.Diverged, diverged...), recopies
	if plan.Retained, err = r.retained(ctx, Except(logs, recopies)); err != nil {
		return err
	}
	plan.Unchecked = r.hiddenConfigs(ctx, plan.unfetched.Names())
	return r.rejectTiered(ctx, recopies)
}

// hiddenConfigs returns the topics whose configs the standby does not disclose.
func (r *Reversal) hiddenConfigs(ctx context.Context, names []string) []string {
	if len(names) == 0 {
		return nil
	}
	ctx, cancel := conn.Of(r.Standby).Within(ctx)
	defer cancel()
	topics, _ := conn.Of(r.Standby).Admin.DescribeTopicConfigs(ctx, names...) // After an error, topics are missing in the result.
	disclosed := map[string]bool{}
	for _, t := range topics {
		disclosed[t.Name] = t.Err == nil
	}
	return slices.DeleteFunc(names, func(name string) bool { return disclosed[name] })
}

// retained returns the parts of the standby's logs that the primary has deleted.
func (r *Reversal) retained(ctx context.Context, logs []Range) (ranges []Range, _ error) {
	var partitions kadm.TopicsSet
	for _, l := range logs {
		partitions.Add(l.Topic, int32(l.Partition))
	}
	starts, err := rawoffsets.List(ctx, conn.Of(r.Primary), partitions, listoffsets.Earliest)
	if err != nil {
		return nil, fmt.Errorf("list the log start offsets: %w", err)
	}
	for _, l := range logs {
		if l.EndOffset = min(l.shared, kafka.Offset(starts[l.Topic][int32(l.Partition)])); l.StartOffset < l.EndOffset {
			ranges = append(ranges, l)
		}
	}
	return ranges, nil
}

// compare describes the first difference of each prefix of the standby that differs from the primary.
func (r *Reversal) compare(ctx context.Context, prefixes []verify.Prefix) (map[kafka.TopicPartition]string, error) {
	const failure = "compare the old source, as the destination, with this cluster"
	results, err := verify.Prefixes(ctx, r.Standby, r.Primary, prefixes, func(p verify.Progress) {
		r.Progress.report(fmt.Sprintf("checked the old source's records in %d of %d partitions, %d MiB", p.Done, p.Partitions, p.Bytes>>20))
	})
	if err != nil {
		return nil, fmt.Errorf("%s: %w", failure, err)
	}
	differences := map[kafka.TopicPartition]string{}
	for _, p := range results {
		switch name := (kafka.TopicPartition{Topic: p.Topic, Partition: p.Partition}); {
		case p.FirstDifference != nil:
			differences[name] = fmt.Sprintf("deletion or compaction has left other records, first at offset %d", p.FirstDifference.Offset)
		case p.Denied && r.RecopyUnreadable:
			differences[name] = "it cannot be compared without READ on the topic"
		case p.Denied:
			return nil, fmt.Errorf("retention or compaction may have removed records of %s on the old source: %w", name, ErrReadDenied)
		case p.Error != "":
			return nil, fmt.Errorf("%s: %s: %s", failure, name, p.Error)
		}
	}
	return differences, nil
}

// rejectTiered fails before any topic becomes read-only if the standby's controller would refuse to copy a partition again.
func (r *Reversal) rejectTiered(ctx context.Context, recopies []Range) error {
	var names []string
	for _, l := range recopies {
		names = append(names, l.Topic)
	}
	if len(names) == 0 {
		return nil
	}
	ctx, cancel := conn.Of(r.Standby).Within(ctx)
	defer cancel()
	topics, err := conn.Of(r.Standby).Admin.DescribeTopicConfigs(ctx, slices.Compact(names)...)
	for _, t := range topics {
		if slices.ContainsFunc(t.Configs, func(c kadm.Config) bool { return c.Key == kafka.TieringConfig && kafka.EnablesTiering(c.MaybeValue()) }) {
			return fmt.Errorf("topic %s must be copied again, because the old source has deleted records that this cluster has, but its tiered records "+
				"cannot be set aside: promote it here if it is still mirrored, export what you need from the old source, and delete it there; or "+
				"reverse only the other topics", t.Name)
		}
		if t.Err != nil {
			err = t.Err
		}
	}
	if err != nil {
		return fmt.Errorf("read the configs of the topics that the old source must copy again: %w; grant DESCRIBE_CONFIGS on them there, or reverse only "+
			"the other topics", err)
	}
	return nil
}

// audit returns the partitions of the running reverse mirror that must be copied again. Retention and compaction can have removed records between the
// plan and the truncation.
func (r *Reversal) audit(ctx context.Context, reverse *mirrors.Mirror) (recopies []Range, _ error) {
	var prefixes []verify.Prefix
	for i, t := range reverse.TopicStatuses {
		for _, p := range t.Partitions {
			if p.State == mirror.StateMirroring || p.State == mirror.StateSuspect {
				prefixes = append(prefixes, verify.Prefix{Topic: &reverse.TopicStatuses[i], Partition: p.Partition, EndOffset: p.HighWatermark, Keys: verifiable(p)})
			}
		}
	}
	differences, err := r.compare(ctx, prefixes)
	for _, p := range prefixes {
		if reason := differences[kafka.TopicPartition{Topic: p.Topic.Name, Partition: p.Partition}]; reason != "" {
			recopies = append(recopies, wholeLog(p.Topic.Name, p.Topic.Partitions[p.Partition], reason))
		}
	}
	return recopies, err
}
