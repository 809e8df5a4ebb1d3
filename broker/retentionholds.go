package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	remotecore "kvorum/broker/remote/core"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/internal/problem"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/retentionhold"
	"kvorum/protocol"
)

// maxPreviewedPartitions ends a page of DescribeRetentionHolds, so that the response arrives in time even if every log has to be opened.
const maxPreviewedPartitions = 2000

// describeRetentionHolds lists one page of the held topics, and measures the partitions that this broker leads.
func (b *Broker) describeRetentionHolds(ctx context.Context, q protocol.RetentionHoldsQuery) protocol.RetentionHolds {
	im, page, measured := b.visible.Load(), protocol.RetentionHolds{Topics: []protocol.HeldTopic{}}, 0
	slices.Sort(q.Topics)
	for t := range retentionhold.Topics(im, q.From) {
		if _, selected := slices.BinarySearch(q.Topics, t.Name); !selected && len(q.Topics) > 0 {
			continue
		}
		if len(page.Topics) == protocol.MaxRetentionHoldTopics || measured >= maxPreviewedPartitions || ctx.Err() != nil {
			page.Next = t.Name
			break
		}
		held := b.describeHeldTopic(im, t)
		page.Topics, measured = append(page.Topics, held), measured+len(held.Partitions)
	}
	return page
}

func (b *Broker) describeHeldTopic(im *image.Image, t *image.Topic) protocol.HeldTopic {
	c := b.replicas.TopicConfig(t.Name)
	var policy []string
	if c.Compact {
		policy = append(policy, "compact")
	}
	if c.Delete {
		policy = append(policy, "delete")
	}
	held := protocol.HeldTopic{
		NamedTopic: protocol.NamedTopic{Name: t.Name, ID: t.ID}, Cause: string(retentionhold.CauseOf(im, t.ID)), CleanupPolicy: strings.Join(policy, ","),
		RetentionMs: c.RetentionMs, RetentionBytes: c.RetentionBytes, PartitionCount: t.PartitionCount(), Partitions: []protocol.HeldPartition{},
	}
	for id, state := range t.Partitions() {
		if state.Leader != kafka.BrokerID(b.cfg.Node.ID) {
			continue
		}
		name := remotecore.Partition{TopicPartition: kafka.TopicPartition{Topic: t.Name, Partition: id}, TopicID: t.ID}
		p, err := b.previewCleanup(name)
		if err != nil { // The client reports the partition as not measured.
			b.logger.Warn("cannot measure what retention would delete", "partition", name.TopicPartition.String(), "error", err)
			continue
		}
		held.Partitions = append(held.Partitions, protocol.HeldPartition{
			Partition: id, Records: p.Total.Records, Bytes: p.Total.Bytes, ExpiredRecords: p.Expired.Records, ExpiredBytes: p.Expired.Bytes,
			CompactableRecords: p.Compactable.Records, CompactableBytes: p.Compactable.Bytes,
		})
	}
	return held
}

// previewCleanup measures what retention and compaction would remove from both tiers of a partition that this broker leads.
func (b *Broker) previewCleanup(name remotecore.Partition) (storage.CleanupPreview, error) {
	p, err := b.replicas.Lookup(name.TopicPartition)
	if err != nil {
		return storage.CleanupPreview{}, err
	}
	l := p.Log()
	var remote []storage.RemoteSegment
	if from, to := l.LogStart(), l.LocalStart(); from < to {
		if b.catalogs == nil || !b.catalogs.View(name, func(c *remotecore.Catalog) { remote = remoteSegments(c.Sorted(), from, to) }) {
			return storage.CleanupPreview{}, errors.New("the partition's remote segments are not known yet")
		}
	}
	return l.PreviewCleanup(remote, time.Now().UnixMilli())
}

// remoteSegments selects the finished copies of the offsets from from up to to. sorted is ordered by start offset. Different leaders can have copied the same
// offsets, and a copy that adds no offset is skipped.
func remoteSegments(sorted []remotecore.Segment, from, to kafka.Offset) (selected []storage.RemoteSegment) {
	for _, s := range sorted {
		if s.State == remotecore.CopyFinished && s.Last >= from && max(s.Start, from) < to {
			from = min(s.Last+1, to)
			selected = append(selected, storage.RemoteSegment{End: from, Bytes: int64(s.Size), MaxTimestampMs: s.MaxTimestampMs})
		}
	}
	return selected
}

var heldTopicsMetric = gaugeFamily("kvorum_retention_held_topics",
	"Topics in the cluster whose retention and compaction are suspended after a recovery or a restore.")

// retentionHoldProblems reports the held topics. It is a warning, because clients are not affected.
func retentionHoldProblems(im *image.Image) []problem.Problem {
	const maxNamed = 5
	var names []string
	held := 0
	for t := range retentionhold.Topics(im, "") {
		if held++; held <= maxNamed {
			names = append(names, t.Name)
		}
	}
	if held == 0 {
		return nil
	}
	topics := strings.Join(names, ", ")
	if held > maxNamed {
		topics += fmt.Sprintf(" and %d more", held-maxNamed)
	}
	return []problem.Problem{{
		Kind:    problem.RetentionHeld,
		Summary: "retention and compaction are suspended for topics whose configs came from a recovery or a backup: " + topics,
		Impact:  "these topics grow until they are released, and can fill the disks",
		Remedy:  "review `kvorum topic retention-hold list`, correct outdated configs, and run `kvorum topic retention-hold release --all`",
	}}
}
