package restore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"kvorum/broker/remote/backup/format"
	"kvorum/broker/remote/bucket"
	"kvorum/broker/remote/core"
	"kvorum/broker/remote/object"
	"kvorum/broker/remote/restore/plan"
	"kvorum/broker/storage"
	"kvorum/broker/storage/checkpoint"
	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
)

const (
	// maxSegments limits the number of remote segments that a survey holds in memory.
	maxSegments = 5_000_000
	// concurrentIndexes is the number of segments whose indexes are downloaded at a time.
	concurrentIndexes = 8
)

// listedSegment records which objects of a segment exist.
type listedSegment struct {
	name              object.Name
	logBytes          int64 // 0 if the log object is missing, which it may be for an empty segment of Apache Kafka
	indexes, manifest bool
}

// readSegments finds the remote segments of the tiered partitions, and the tip of each.
func (v *survey) readSegments(ctx context.Context) error {
	inherited, err := storedPlan(ctx, v.objects)
	if err != nil {
		return fmt.Errorf("the source was itself restored, and the list of the segments that it inherited is unreadable: %w", err)
	}
	prefixes := []string{v.Source.Prefix}
	if inherited != nil {
		prefixes = append(prefixes, inherited.Prefixes...)
	}
	slices.Sort(prefixes)
	v.Prefixes = slices.Compact(prefixes)
	listed := map[object.Location]*listedSegment{}
	for _, prefix := range v.Prefixes {
		if err := v.list(ctx, prefix, listed); err != nil {
			return err
		}
	}
	var own []*listedSegment
	for location, s := range listed {
		if s.manifest && location == s.name.Location(v.Source.Prefix) {
			own = append(own, s)
		}
	}
	if err := each(ctx, concurrentReads, own, v.readManifest); err != nil {
		return err
	}
	if inherited != nil {
		v.inherit(inherited, listed)
	}
	return each(ctx, concurrentIndexes, slices.Collect(maps.Keys(v.Histories)), v.readTip)
}

func keyOf(p core.Partition) format.Key {
	return format.Key{TopicID: p.TopicID, Partition: p.Partition}
}

// list adds the segments of tiered partitions under a prefix to listed.
func (v *survey) list(ctx context.Context, prefix string, listed map[object.Location]*listedSegment) error {
	unknown := map[string]bool{}
	for o, err := range v.source.Store.List(ctx, prefix) {
		if err != nil {
			return err
		}
		name, kind, ok := object.ParseKey(prefix, o.Key)
		if !ok {
			continue
		}
		origin := v.origin(keyOf(name.Partition))
		if origin == "" && len(unknown) < maxSkipped {
			unknown[name.Partition.Topic] = true
		}
		// A longer prefix without a slash makes the segments of another cluster appear under other topic names.
		if origin != plan.FromSegments || v.Image.Topic(name.Partition.TopicID).Name != name.Partition.Topic {
			continue
		}
		s := listed[name.Location(prefix)]
		if s == nil {
			if len(listed) == maxSegments {
				return fmt.Errorf("the bucket has more than %d remote segments", maxSegments)
			}
			s = &listedSegment{name: name}
			listed[name.Location(prefix)] = s
		}
		switch kind {
		case object.LogObject:
			s.logBytes = o.Size
		case object.IndexesObject:
			s.indexes = true
		case object.ManifestObject:
			s.manifest = true
		}
	}
	if prefix == v.Source.Prefix {
		v.UnknownTopics = slices.Sorted(maps.Keys(unknown))
	}
	return nil
}

func unusableSegment(err error) bool {
	return errors.Is(err, object.ErrCorrupt) || errors.Is(err, bucket.ErrNotFound)
}

// readManifest adds a segment under the source's own prefix, if it is intact.
func (v *survey) readManifest(ctx context.Context, listed *listedSegment) error {
	location := listed.name.Location(v.Source.Prefix)
	m, err := object.LoadManifest(ctx, v.source.Store, location)
	if err != nil && !unusableSegment(err) {
		return err
	}
	if err == nil {
		id, s := m.Describe()
		s.Custom = object.CustomPrefix(v.Source.Prefix)
		// Decoding applies the rules that a broker applies to the catalog.
		_, invalid := core.DecodeRecord(plan.CatalogRecords(id, s)[0].Append(nil))
		if invalid == nil && format.ValidateRange(s.Start, s.Last+1) == nil && listed.name == (object.Name{Partition: id, Start: s.Start, ID: s.ID}) {
			if listed.indexes && listed.logBytes == m.StoredSize() {
				v.add(keyOf(id), s)
				return nil
			}
			v.observe(keyOf(id), plan.LastEpoch(s), s.Last+1)
		}
	}
	v.skip(location.Key(object.ManifestObject))
	return nil
}

func (v *survey) add(k format.Key, s core.Segment) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.Histories[k] = plan.History{Segments: append(v.Histories[k].Segments, s)}
}

// inherit adds the segments that the source took over when it was restored, unless they have been deleted since. Other segments under those prefixes
// never belonged to the source, even if they have the same offsets.
func (v *survey) inherit(from *plan.Plan, listed map[object.Location]*listedSegment) {
	for _, t := range from.Topics {
		for id, p := range t.Partitions {
			for _, encoded := range p.Segments {
				s := plan.SegmentOf(encoded)
				location, err := object.Locate(from.Source.Prefix, t.Partition(id), s)
				if found := listed[location]; err == nil && found != nil && found.manifest && found.indexes && (found.logBytes > 0 || s.Size == 0) {
					v.add(keyOf(t.Partition(id)), s)
				}
			}
		}
	}
}

// readTip finds the latest segment of a partition from which a log can start.
func (v *survey) readTip(ctx context.Context, k format.Key) error {
	v.mu.Lock()
	h := v.Histories[k]
	v.mu.Unlock()
	id := core.Partition{TopicPartition: kafka.TopicPartition{Topic: v.Image.Topic(k.TopicID).Name, Partition: k.Partition}, TopicID: k.TopicID}
	plan.SortSegments(h.Segments)
	for _, s := range h.Segments {
		t, err := v.source.readTip(ctx, id, s)
		if unusableSegment(err) {
			v.skip(t.location.Key(object.IndexesObject))
			v.observe(k, plan.LastEpoch(s), s.Last+1)
			continue
		}
		if err != nil {
			return err
		}
		h.Tip, h.Epochs = s, t.epochs
		for _, e := range t.producers {
			if e.TransactionFirst != kafka.NoOffset && (!h.OpenTransactions || e.TransactionFirst < h.FirstUnstable) {
				h.OpenTransactions, h.FirstUnstable = true, e.TransactionFirst
			}
		}
		break
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.Histories[k] = h
	return nil
}

// tip is the state of a log at the end of a remote segment.
type tip struct {
	location  object.Location
	start     storage.RemoteStart
	epochs    []kafka.EpochStart
	producers []producer.Entry
}

// readTip downloads and validates the leader epochs and the producer snapshot of a segment. The caller sets the log start offset.
func (s *Source) readTip(ctx context.Context, id core.Partition, segment core.Segment) (t tip, err error) {
	if t.location, err = object.Locate(s.Prefix, id, segment); err != nil {
		return t, err
	}
	r, err := object.Open(ctx, s.Store, t.location, s.SegmentKeys)
	if err != nil {
		return t, err
	}
	t.start.End = segment.Last + 1
	if t.start.LeaderEpochs, err = r.Index(ctx, object.LeaderEpochIndex); err != nil {
		return t, err
	}
	if t.start.ProducerSnapshot, err = r.Index(ctx, object.ProducerSnapshot); err != nil {
		return t, err
	}
	key := t.location.Key(object.IndexesObject)
	epochs, err := checkpoint.ParseEpochs(key, t.start.LeaderEpochs)
	if err == nil {
		t.epochs = epochs.All()
		t.producers, err = producer.ParseSnapshot(t.start.ProducerSnapshot)
	}
	if err == nil && !plan.EndsLineage(segment, t.epochs) {
		err = errors.New("the leader epoch index contradicts the manifest")
	}
	if err != nil {
		return t, fmt.Errorf("read %s: %w: %w", key, object.ErrCorrupt, err)
	}
	return t, nil
}
