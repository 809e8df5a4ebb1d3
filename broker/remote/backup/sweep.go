package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"kvorum/broker/remote/backup/format"
	"kvorum/broker/remote/core"
	"kvorum/broker/remote/object"
	"kvorum/internal/aging"
	"kvorum/internal/kafka"
	"kvorum/internal/periodic"
	"kvorum/metadatalog/image"
)

// maxDeletions limits the deleted topics that a broker remembers. The backup of any further topic is retained and reported.
const maxDeletions = 100_000

// deletions holds the topics whose deletion the broker has read in the metadata log. It is safe for concurrent use.
type deletions struct {
	mu     sync.Mutex
	topics map[kafka.TopicID]deletedTopic
}

type deletedTopic struct {
	// at is the time at which the broker learned of the deletion.
	at time.Time
	// compacted is true if the first upload of the topic's backup may be in flight.
	compacted bool
}

// Publish is called for each image. fromLog is false for a snapshot, which does not show why a topic is missing. Config.Image must still return the
// previous image.
func (s *Service) Publish(c *image.Changes, fromLog bool) {
	for t := range c.Topics() {
		if t.New == nil && fromLog {
			policy, set := s.cfg.Image().ConfigValue(image.Resource{Type: image.ResourceTopic, Name: t.Old.Name}, "cleanup.policy")
			s.metadata.deletions.add(t.Old.ID, strings.Contains(policy, "compact") || !set && s.cfg.TopicConfig("").Compact)
		}
	}
}

// purgeRounds is the number of rounds that remove the backup of a purged topic. The second one finds an upload that was in flight during the first.
const purgeRounds = 2

// removePurged deletes the backups of the purged topics. Every broker does that, because only the brokers that were running may know of a purge.
func (w *metadataWriter) removePurged(ctx context.Context) error {
	rounds, pending := map[kafka.TopicID]int{}, false
	for _, id := range w.cfg.Purged() {
		if w.cfg.Image().Topic(id) == nil {
			rounds[id] = w.purged[id]
			pending = pending || rounds[id] < purgeRounds
		}
	}
	if w.purged = rounds; !pending {
		return nil
	}
	backups, err := listBackups(ctx, w.objects)
	if err != nil {
		return err
	}
	for id := range rounds {
		if b := backups[id]; b != nil {
			if err := w.cfg.ConfirmImage(ctx); err != nil { // A restore that began before the purge may have succeeded.
				return fmt.Errorf("%w: %w", errUnconfirmed, err)
			}
			if w.cfg.Image().Topic(id) != nil {
				continue
			}
			if err := w.objects.deleteLogs(ctx, b.objects()); err != nil {
				return err
			}
		}
		rounds[id]++
	}
	return nil
}

func (d *deletions) add(id kafka.TopicID, compacted bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.topics) < maxDeletions {
		d.topics[id] = deletedTopic{time.Now(), compacted || d.topics[id].compacted}
	}
}

// recent returns the deletions up to an age, and forgets the older ones.
func (d *deletions) recent(age time.Duration) map[kafka.TopicID]deletedTopic {
	d.mu.Lock()
	defer d.mu.Unlock()
	maps.DeleteFunc(d.topics, func(_ kafka.TopicID, t deletedTopic) bool { return time.Since(t.at) > age })
	return maps.Clone(d.topics)
}

func (d *deletions) forget(id kafka.TopicID, recorded deletedTopic) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.topics[id] == recorded {
		delete(d.topics, id)
	}
}

// recordDeletions writes a deletion marker for each deleted topic that was compacted or has a backup. The marker is the evidence on which a later sweep,
// by any broker, deletes that backup.
func (w *metadataWriter) recordDeletions(ctx context.Context) error {
	pending := w.deletions.recent(sweepInterval)
	if len(pending) == 0 {
		return nil
	}
	backups, err := listBackups(ctx, w.objects)
	if err != nil {
		return err
	}
	for id, t := range pending {
		if t.compacted || backups[id] != nil {
			if err := w.objects.Put(ctx, format.DeletionName(id), nil, 0); err != nil {
				return err
			}
		}
		w.deletions.forget(id, t)
	}
	return nil
}

// recheckUnknown stops reporting the topics that have been adopted or purged, or whose backup has been removed, since the last sweep.
func (w *metadataWriter) recheckUnknown(ctx context.Context) error {
	if len(w.unknown) == 0 {
		return nil
	}
	markers, err := modified(ctx, w.objects, format.DeletionDir)
	if err != nil {
		return err
	}
	var unknown []kafka.TopicID
	for _, id := range w.unknown {
		if _, deleted := markers[format.DeletionName(id)]; deleted || w.cfg.Image().Topic(id) != nil {
			continue
		}
		if len(unknown) < maxOthers { // The later topics are not reported.
			objects, err := w.objects.List(ctx, format.LogDir+id.String()+"/")
			if err != nil {
				return err
			}
			if len(objects) == 0 {
				continue
			}
		}
		unknown = append(unknown, id)
	}
	w.unknown = unknown
	w.unknownTopics(unknown)
	return nil
}

// topicBackup is what the bucket holds of one topic's backup.
type topicBackup struct {
	partitions map[format.Key][]format.LogObject
	// modified is the bucket's time of the latest object.
	modified time.Time
}

func (b *topicBackup) objects() []format.LogObject {
	return slices.Concat(slices.Collect(maps.Values(b.partitions))...)
}

func listBackups(ctx context.Context, objects Objects) (map[kafka.TopicID]*topicBackup, error) {
	listed, err := objects.List(ctx, format.LogDir)
	backups := map[kafka.TopicID]*topicBackup{}
	for _, o := range listed {
		parsed, ok := format.ParseLogObject(o.Key)
		if !ok {
			continue
		}
		b := backups[parsed.TopicID]
		if b == nil {
			b = &topicBackup{partitions: map[format.Key][]format.LogObject{}}
			backups[parsed.TopicID] = b
		}
		if b.partitions[parsed.Key] = append(b.partitions[parsed.Key], parsed); o.Modified.After(b.modified) {
			b.modified = o.Modified
		}
	}
	return backups, err
}

// sweep deletes the backups that are no longer needed, and the remains of interrupted uploads. now is the bucket's time, so every age is measured by
// one clock that is not the broker's.
func (w *metadataWriter) sweep(ctx context.Context, now time.Time) error {
	if now.Sub(w.sweptAt) < aging.Scale(sweepInterval) {
		return w.recheckUnknown(ctx)
	}
	backups, err := listBackups(ctx, w.objects)
	if err != nil {
		return err
	}
	markers, err := modified(ctx, w.objects, format.DeletionDir)
	if err != nil {
		return err
	}
	if err := w.cfg.ConfirmImage(ctx); err != nil {
		return fmt.Errorf("%w: %w", errUnconfirmed, err)
	}
	starts := sync.OnceValues(func() (map[format.Key]format.Position, error) { return w.latestPositions(ctx) })
	var unknown []kafka.TopicID
	for id, b := range backups {
		// The sweep can take long, so each topic is judged by an image that is current at that time.
		if time.Since(w.cfg.ConfirmedAt()) > maxUnconfirmed {
			return errUnconfirmed
		}
		deletedAt, deleted := markers[format.DeletionName(id)]
		switch topic := w.cfg.Image().Topic(id); {
		case topic == nil && deleted:
			if now.Sub(deletedAt) <= aging.Scale(sweepInterval) {
				continue
			}
			err = w.objects.deleteLogs(ctx, b.objects())
		case now.Sub(b.modified) <= sweepInterval:
		case topic == nil: // The controllers may have lost the topic.
			unknown = append(unknown, id)
		case !format.HasGenerations(topic.Name, w.cfg.TopicConfig(topic.Name).Compact):
			err = w.sweepUncompacted(ctx, topic, b, starts)
		}
		if err != nil {
			return err
		}
	}
	live := map[string]bool{}
	for topic := range w.cfg.Image().Topics() {
		live[format.DeletionName(topic.ID)] = true
	}
	for name, deletedAt := range markers {
		if now.Sub(deletedAt) <= sweepInterval && !live[name] { // The backup is retained, or its upload may be in flight.
			continue
		}
		if err := w.objects.Delete(ctx, name); err != nil {
			return err
		}
	}
	// The credentials may lack this permission, and the backup is complete without it.
	if err := w.cfg.Store.AbortUploads(ctx, w.objects.Root, now.Add(-sweepInterval)); err != nil {
		w.cfg.Logger.Warn("cannot remove interrupted backup uploads", "error", err)
	}
	slices.SortFunc(unknown, kafka.TopicID.Compare)
	w.unknownTopics(unknown)
	w.sweptAt, w.unknown = now, unknown
	periodic.BackupSweep.Done()
	return nil
}

// latestPositions returns the position of each partition from the report of its latest leader.
func (w *metadataWriter) latestPositions(ctx context.Context) (map[format.Key]format.Position, error) {
	reports, err := w.objects.List(ctx, format.ReportDir)
	var all []format.Position
	for _, o := range reports {
		var r format.Report
		if err := w.objects.GetDocument(ctx, o.Key, &r); err == nil {
			all = append(all, r.Positions...)
		} else if !Unusable(err) && !errors.Is(err, ErrKey) {
			return nil, err
		}
	}
	return format.LatestPositions(all), err
}

// sweepUncompacted deletes the backups of the partitions of a topic that is no longer compacted, unless a backup is the only copy of a record in the bucket.
func (w *metadataWriter) sweepUncompacted(
	ctx context.Context, topic *image.Topic, b *topicBackup, positions func() (map[format.Key]format.Position, error),
) error {
	reported, err := positions()
	if err != nil {
		return err
	}
	for key, objects := range b.partitions {
		var g *format.Generation
		if g, _, err = LatestGeneration(ctx, w.objects, objects); errors.Is(err, ErrKey) {
			continue
		}
		obsolete := g == nil // A restore could use none of the objects.
		if err == nil && g != nil {
			p := core.Partition{TopicPartition: kafka.TopicPartition{Topic: topic.Name, Partition: key.Partition}, TopicID: key.TopicID}
			obsolete, err = w.tiered(ctx, p, max(g.Start, reported[key].Start), g.End)
		}
		if err == nil && obsolete {
			err = w.objects.deleteLogs(ctx, objects)
		}
		if err != nil {
			return fmt.Errorf("remove the backup of %s-%d: %w", topic.Name, key.Partition, err)
		}
	}
	return nil
}

// tiered reports whether the bucket has complete remote segments for the offsets from start up to end.
func (w *metadataWriter) tiered(ctx context.Context, p core.Partition, start, end kafka.Offset) (bool, error) {
	if start >= end {
		return true, nil
	}
	listed, err := Objects{Store: w.cfg.Store}.List(ctx, object.PartitionPrefix(w.cfg.Prefix, p))
	if err != nil {
		return false, err
	}
	sizes := make(map[string]int64, len(listed))
	for _, o := range listed {
		sizes[o.Key] = o.Size
	}
	for _, key := range slices.Sorted(maps.Keys(sizes)) { // Keys sort like start offsets.
		name, kind, ok := object.ParseKey(w.cfg.Prefix, key)
		if !ok || kind != object.ManifestObject || name.Start > start || start >= end {
			continue
		}
		at := name.Location(w.cfg.Prefix)
		m, err := object.LoadManifest(ctx, w.cfg.Store, at)
		if object.Unusable(err) {
			continue
		} else if err != nil {
			return false, err
		}
		if _, s := m.Describe(); sizes[at.Key(object.LogObject)] == m.StoredSize() && sizes[at.Key(object.IndexesObject)] == m.StoredIndexesSize() {
			start = max(start, s.Last+1)
		}
	}
	return start >= end, nil
}
