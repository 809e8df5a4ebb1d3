package restore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"kvorum/broker/remote/backup"
	"kvorum/broker/remote/backup/format"
	"kvorum/broker/remote/catalog"
	"kvorum/broker/remote/core"
	"kvorum/broker/remote/object"
	"kvorum/broker/remote/restore/plan"
	"kvorum/broker/storage"
	"kvorum/broker/storage/checkpoint"
	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
)

// concurrentPartitions is the number of partitions whose segments a survey holds in memory at a time.
const concurrentPartitions = 8

// maxPartitionSegments limits the segments of one partition. It is more than the catalog of a whole cluster holds by default.
const maxPartitionSegments = 20_000_000

var errTooManySegments = fmt.Errorf("the partition has more than %d remote segments", maxPartitionSegments)

// listedSegment records which objects of a segment exist.
type listedSegment struct {
	name              object.Name
	logBytes          int64 // 0 if the log object is missing, which it may be for an empty segment of Apache Kafka
	indexes, manifest bool
}

// readSegments decides what each tiered partition restores. A listing has no particular order, so it first finds the partitions, and then lists each
// one by itself. It stores the segment lists in lists, unless that is nil.
func (v *survey) readSegments(ctx context.Context, lists *backup.Objects) error {
	inherited, err := storedPlan(ctx, v.objects)
	if err != nil {
		return fmt.Errorf("the source was itself restored, and the list of the segments that it inherited is unreadable: %w", err)
	}
	prefixes, earlier := []string{v.Source.Prefix}, map[format.Key]*plan.Partition{}
	if inherited != nil {
		prefixes = append(prefixes, inherited.Prefixes...)
		for _, t := range inherited.Topics {
			for id := range t.Partitions {
				earlier[keyOf(t.Partition(id))] = &t.Partitions[id]
			}
		}
	}
	slices.Sort(prefixes)
	v.Prefixes = slices.Compact(prefixes)
	found := map[core.Partition][]string{}
	for _, prefix := range v.Prefixes {
		if err := v.retry(ctx, func() error { return v.findPartitions(ctx, prefix, found) }); err != nil {
			return err
		}
	}
	segments := 0
	return each(ctx, concurrentPartitions, slices.Collect(maps.Keys(found)), func(ctx context.Context, id core.Partition) error {
		var r *historyReader
		var p plan.Partition
		err := v.retry(ctx, func() (err error) {
			r = &historyReader{survey: v, id: id, listed: map[object.Location]*listedSegment{}}
			if err = r.read(ctx, found[id], earlier[keyOf(id)]); err == nil {
				p, err = v.decide(ctx, id, r.History, lists)
			}
			return err
		})
		if err != nil {
			return err
		}
		v.mu.Lock()
		defer v.mu.Unlock()
		v.Tiered[keyOf(id)], v.SegmentEpoch, segments = p, max(v.SegmentEpoch, r.HighestEpoch()), segments+len(r.Segments)
		v.source.report("reading remote segments: %d of %d partitions, %d segments", len(v.Tiered), len(found), segments)
		return nil
	})
}

func keyOf(p core.Partition) format.Key {
	return format.Key{TopicID: p.TopicID, Partition: p.Partition}
}

// findPartitions adds a prefix to the entries in found of all tiered partitions that have objects under it.
func (v *survey) findPartitions(ctx context.Context, prefix string, found map[core.Partition][]string) error {
	listed, previous := 0, ""
	for o, err := range v.source.Store.List(ctx, prefix) {
		if err != nil {
			return err
		}
		if listed++; listed%1000 == 0 {
			v.source.report("listing the bucket: %d objects", listed)
		}
		if previous != "" && strings.HasPrefix(o.Key, previous) {
			continue
		}
		name, _, ok := object.ParseKey(prefix, o.Key)
		if !ok {
			continue
		}
		id, origin := name.Partition, v.origin(keyOf(name.Partition))
		previous = object.PartitionPrefix(prefix, id)
		if origin == "" && prefix == v.Source.Prefix {
			v.UnknownTopics = addName(v.UnknownTopics, id.Topic)
		}
		// A longer prefix without a slash makes the segments of another cluster appear under other topic names.
		if origin == plan.FromSegments && v.Image.Topic(id.TopicID).Name == id.Topic && !slices.Contains(found[id], prefix) {
			found[id] = append(found[id], prefix)
		}
	}
	return nil
}

// decide returns the plan for a tiered partition, which refers to its segments only by the digests of their lists.
func (v *survey) decide(ctx context.Context, id core.Partition, h plan.History, lists *backup.Objects) (plan.Partition, error) {
	p := v.Partition(plan.FromSegments, id, h)
	if p.Tip == nil {
		return p, nil
	}
	if p.OpenTransactions {
		scan := func(counter *openRecords) error { return v.scanSegments(ctx, id, h, p.Segments, counter) }
		if err := countAborted(&p, max(p.Start, h.FirstUnstable), scan); err != nil {
			return p, err
		}
	}
	p.CatalogBytes += catalog.Overhead(id)
	err := storeSegments(ctx, lists, &p)
	return p, err
}

// historyReader reads the remote segments of one partition.
type historyReader struct {
	survey *survey
	id     core.Partition
	listed map[object.Location]*listedSegment

	// mu guards the history while manifests are read concurrently.
	mu sync.Mutex
	plan.History
}

// read fills the history from the objects under the prefixes. earlier is the partition in the plan from which the source was restored, or nil.
func (r *historyReader) read(ctx context.Context, prefixes []string, earlier *plan.Partition) error {
	for _, prefix := range prefixes {
		if err := r.list(ctx, prefix); err != nil {
			return err
		}
	}
	var own []object.Location
	dir := object.PartitionPrefix(r.survey.Source.Prefix, r.id)
	for location, s := range r.listed {
		if s.manifest && strings.HasPrefix(string(location), dir) {
			own = append(own, location)
		}
	}
	if err := each(ctx, concurrentReads, own, r.readManifest); err != nil {
		return err
	}
	if earlier != nil {
		if err := r.inherit(ctx, earlier); err != nil {
			return fmt.Errorf("the source was itself restored, and the list of the segments that %s inherited is unreadable: %w", r.id.TopicPartition, err)
		}
	}
	return r.readTip(ctx)
}

func (r *historyReader) list(ctx context.Context, prefix string) error {
	for o, err := range r.survey.source.Store.List(ctx, object.PartitionPrefix(prefix, r.id)) {
		if err != nil {
			return err
		}
		name, kind, ok := object.ParseKey(prefix, o.Key)
		if !ok {
			continue
		}
		location := object.Location(strings.TrimSuffix(o.Key, string(kind)))
		s := r.listed[location]
		if s == nil {
			if len(r.listed) == maxPartitionSegments {
				return fmt.Errorf("list %s: %w; move the oldest ones out of the prefix", object.PartitionPrefix(prefix, r.id), errTooManySegments)
			}
			s = &listedSegment{name: name}
			r.listed[location] = s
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
	return nil
}

// readManifest adds a segment under the source's own prefix, if it is intact.
func (r *historyReader) readManifest(ctx context.Context, location object.Location) error {
	v, listed := r.survey, r.listed[location]
	v.downloads <- struct{}{}
	defer func() { <-v.downloads }()
	m, err := object.LoadManifest(ctx, v.source.Store, location)
	if err != nil && !object.Unusable(err) {
		return err
	}
	if err == nil {
		id, s := m.Describe()
		s.Custom = object.CustomPrefix(v.Source.Prefix)
		// Decoding applies the rules that a broker applies to the catalog.
		_, invalid := core.DecodeRecord(plan.CatalogRecords(id, s)[0].Append(nil))
		if invalid == nil && format.ValidateRange(s.Start, s.Last+1) == nil && listed.name == (object.Name{Partition: id, Start: s.Start, ID: s.ID}) {
			if listed.indexes && listed.logBytes == m.StoredSize() {
				r.add(s)
				return nil
			}
			r.observe(s)
		}
	}
	v.skip(location.Key(object.ManifestObject))
	return nil
}

func (r *historyReader) add(s core.Segment) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.Segments = append(r.Segments, s)
}

// observe records that the partition had the offsets of a segment that the restore cannot use.
func (r *historyReader) observe(s core.Segment) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.Unusable = append(r.Unusable, format.Position{Epoch: s.LastEpoch(), End: s.Last + 1})
}

// inherit adds the segments that the source took over when it was restored, unless they have been deleted since. Other segments under those prefixes
// never belonged to the source, even if they have the same offsets.
func (r *historyReader) inherit(ctx context.Context, earlier *plan.Partition) error {
	segments, err := loadSegments(ctx, r.survey.objects, r.id, earlier)
	for _, encoded := range segments {
		s := plan.SegmentOf(encoded)
		location, err := object.Locate(r.survey.Source.Prefix, r.id, s) // Every segment in a plan specifies its own prefix.
		if found := r.listed[location]; err == nil && found != nil && found.manifest && found.indexes && (found.logBytes > 0 || s.Size == 0) {
			r.add(s)
		}
	}
	return err
}

// readTip finds the latest segment from which a log can start.
func (r *historyReader) readTip(ctx context.Context) error {
	plan.SortSegments(r.Segments)
	for _, s := range r.Segments {
		t, err := r.survey.source.readTip(ctx, r.id, s)
		if object.Unusable(err) {
			r.survey.skip(t.location.Key(object.IndexesObject))
			r.observe(s)
			continue
		}
		if err != nil {
			return err
		}
		r.Tip, r.Epochs = s, t.epochs
		for _, e := range t.producers {
			if e.TransactionFirst != kafka.NoOffset && (!r.OpenTransactions || e.TransactionFirst < r.FirstUnstable) {
				r.OpenTransactions, r.FirstUnstable = true, e.TransactionFirst
			}
		}
		break
	}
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
	r, err := s.openSegment(ctx, t.location)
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
