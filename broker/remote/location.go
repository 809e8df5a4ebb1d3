package remote

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"

	"kvorum/broker/remote/bucket"
	"kvorum/broker/remote/core"
	"kvorum/broker/remote/object"
	"kvorum/broker/remote/tasks"
	"kvorum/internal/kafka"
)

// maxSamples limits the segments that one check looks for.
const maxSamples = 8

var (
	errNoHistory   = errors.New("the location lacks the segments that were uploaded earlier")
	errUnconfirmed = errors.New("cannot confirm the location of remote storage")
	// errCatalogLoading means that no earlier upload has been found, and that the broker does not know yet whether there are any.
	errCatalogLoading = fmt.Errorf("%w: the list of remote segments is not loaded", errUnconfirmed)
)

// ConfirmLocation returns an error if this broker is known to use another bucket or prefix than the rest of the cluster, or than earlier uploads. It does
// not wait for the catalog, because a backup must also work while the catalog is offline.
func (s *Service) ConfirmLocation(ctx context.Context) error {
	if err := s.confirmLocation(ctx); !errors.Is(err, errCatalogLoading) {
		return err
	}
	return nil
}

// confirmLocation returns an error unless this broker uses the same bucket and prefix as the rest of the cluster, and as earlier uploads. The catalog does
// not record where a segment was uploaded, so other brokers would not find a segment under a mistyped prefix or in an unmounted directory.
func (s *Service) confirmLocation(ctx context.Context) error {
	if err := s.prober.confirmShared(ctx); err != nil {
		return err
	}
	return s.confirmHistory(ctx)
}

// confirmHistory detects a mistake that all brokers share. One readable segment confirms the location, so that lost objects do not stop the uploads of a
// whole broker. The segment that was found last is tried first, so a check usually sends one request.
func (s *Service) confirmHistory(ctx context.Context) error {
	if key := s.foundObject.Load(); key != nil {
		if s.findObject(ctx, *key) == nil {
			return nil
		}
		s.foundObject.CompareAndSwap(key, nil)
	}
	var missing []sample
	var unreadable error
	sampled, loading := 0, false
	for sample := range s.samples(&loading) {
		switch err := s.findSegment(ctx, sample.location); {
		case err == nil:
			return nil
		case errors.Is(err, bucket.ErrNotFound):
			missing = append(missing, sample)
		default:
			unreadable = fmt.Errorf("%w: %w", errUnconfirmed, err)
		}
		if sampled++; sampled == maxSamples {
			break
		}
	}
	// The catalog is read last, because waiting for it could use up the time that an intact sample needs.
	if missing = slices.DeleteFunc(missing, func(m sample) bool { return s.wasDeleted(ctx, m.partition, m.id) }); len(missing) > 0 {
		return fmt.Errorf("%w: %d of %d sampled objects, such as %s, do not exist", errNoHistory, len(missing), sampled,
			missing[0].location.Key(object.ManifestObject))
	}
	if unreadable == nil && loading {
		return errCatalogLoading
	}
	return unreadable
}

// findSegment looks for two objects of a segment, so that the loss of one object does not stop a broker that has only one remote segment.
func (s *Service) findSegment(ctx context.Context, location object.Location) error {
	err := s.findObject(ctx, location.Key(object.ManifestObject))
	if errors.Is(err, bucket.ErrNotFound) {
		return s.findObject(ctx, location.Key(object.IndexesObject))
	}
	return err
}

// findObject reads one byte of an object, and remembers its key if that succeeds.
func (s *Service) findObject(ctx context.Context, key string) error {
	body, err := s.cfg.Store.Get(ctx, key, 0, 1)
	if errors.Is(err, bucket.ErrArchived) {
		return nil // The object exists, which confirms the location. The auditor reports it.
	} else if err != nil {
		return err
	}
	s.foundObject.Store(&key)
	return body.Close()
}

// wasDeleted reports whether another broker has deleted a segment that this broker's catalog still listed. That broker records the deletion first.
func (s *Service) wasDeleted(ctx context.Context, p core.Partition, id core.SegmentID) bool {
	ctx, cancel := context.WithTimeout(ctx, tasks.CatalogTimeout)
	defer cancel()
	_ = s.cfg.Catalogs.Sync(ctx, p) // If this fails, the segment counts as missing, which only postpones uploads.
	finished, loaded := s.runner.IsFinished(p, id)
	return loaded && !finished
}

// sample is a segment that must exist at this broker's location.
type sample struct {
	partition core.Partition
	id        core.SegmentID
	location  object.Location
}

// samples yields the oldest and the latest segment of each tiered partition. A bucket that was restored from a backup lacks the latest ones, and a
// lifecycle rule deletes the oldest ones. The segments that a restored cluster has inherited are skipped, because they are under another prefix.
//
// The hosted partitions come first, because their logs make the search cheap. The others follow, so that a broker without segments of its own cannot
// start a second location. loading is set if the segments of a partition are unknown.
func (s *Service) samples(loading *bool) iter.Seq[sample] {
	return func(yield func(sample) bool) {
		seen := map[core.Partition]bool{}
		visit := func(name core.Partition, outermost func(*core.Catalog, func(core.Segment) bool) []core.Segment) bool {
			if seen[name] {
				return true
			}
			seen[name] = true
			var outer []core.Segment
			own := func(segment core.Segment) bool {
				location, err := s.locate(name, segment)
				return err == nil && location == s.ownLocation(name, segment)
			}
			if !s.cfg.Catalogs.View(name, func(c *core.Catalog) { outer = outermost(c, own) }) {
				*loading = true
			}
			return !slices.ContainsFunc(outer, func(segment core.Segment) bool { return !yield(sample{name, segment.ID, s.ownLocation(name, segment)}) })
		}
		for _, r := range s.cfg.Hosted() {
			name, l := core.Partition{TopicPartition: r.Name(), TopicID: r.TopicID()}, r.Log()
			if l == nil || !l.Config().Tiered {
				continue
			}
			layout := core.LogOf(l.Tiering().Outline())
			if layout.Start == layout.End {
				continue // An empty replica has no lineage by which to find segments.
			}
			if !visit(name, func(c *core.Catalog, own func(core.Segment) bool) []core.Segment { return c.Outermost(layout, own) }) {
				return
			}
		}
		im := s.cfg.Image()
		for topicName := range im.TieredTopics() {
			topic := im.TopicByName(topicName)
			if topic == nil {
				continue
			}
			for id := range topic.Partitions() {
				name := core.Partition{TopicPartition: kafka.TopicPartition{Topic: topicName, Partition: id}, TopicID: topic.ID}
				if !visit(name, (*core.Catalog).OutermostFinished) {
					return
				}
			}
		}
	}
}
