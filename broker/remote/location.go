package remote

import (
	"context"
	"errors"
	"fmt"
	"iter"

	"kvorum/broker/remote/bucket"
	"kvorum/broker/remote/core"
	"kvorum/broker/remote/object"
)

// confirmHistory looks for at most maxSamples segments, and for at most samplesPerPartition of one partition. A few lost objects therefore do not stop
// the uploads of a whole broker.
const maxSamples, samplesPerPartition = 8, 4

var errNoHistory = errors.New("the location lacks the segments that were uploaded earlier")

// ConfirmLocation returns an error unless this broker uses the same bucket and prefix as the rest of the cluster, and as earlier uploads. The catalog does
// not record where a segment was uploaded, so a broker would not find a segment under a mistyped prefix or in an unmounted directory, and would still delete
// its local copy.
func (s *Service) ConfirmLocation(ctx context.Context) error {
	if err := s.prober.confirmShared(ctx); err != nil {
		return err
	}
	return s.confirmHistory(ctx)
}

// confirmHistory detects a mistake that all brokers share. It fails if the manifest of a sampled segment is missing and no other sample can be read. At
// the correct location, it sends one request.
func (s *Service) confirmHistory(ctx context.Context) error {
	var missing []string
	sampled := 0
	for p, segment := range s.latestSegments() {
		key := s.ownLocation(p, segment).Key(object.ManifestObject)
		body, err := s.cfg.Store.Get(ctx, key, 0, 1)
		if err == nil {
			return body.Close()
		}
		if errors.Is(err, bucket.ErrNotFound) && !s.wasDeleted(ctx, p, segment.ID) { // The probe and the auditor report other errors.
			missing = append(missing, key)
		}
		if sampled++; sampled == maxSamples {
			break
		}
	}
	if len(missing) > 0 {
		return fmt.Errorf("%w: %d of %d sampled objects, such as %s, do not exist", errNoHistory, len(missing), sampled, missing[0])
	}
	return nil
}

// wasDeleted reports whether another broker has deleted a segment that this broker's catalog still listed. That broker records the deletion first.
func (s *Service) wasDeleted(ctx context.Context, p core.Partition, id core.SegmentID) bool {
	ctx, cancel := context.WithTimeout(ctx, catalogTimeout)
	defer cancel()
	_ = s.cfg.Catalogs.Sync(ctx, p) // If this fails, the segment counts as missing, which only postpones uploads.
	finished, loaded := s.isFinished(p, id)
	return loaded && !finished
}

// latestSegments yields the latest retained segments of each hosted partition. It skips the segments that a restored cluster has inherited, because they
// are under another prefix.
func (s *Service) latestSegments() iter.Seq2[core.Partition, core.Segment] {
	return func(yield func(core.Partition, core.Segment) bool) {
		for _, r := range s.cfg.Hosted() {
			name, l := core.Partition{TopicPartition: r.Name(), TopicID: r.TopicID()}, r.Log()
			if l == nil || !l.Config().Tiered {
				continue
			}
			var latest []core.Segment
			layout := l.Outline()
			s.cfg.Catalogs.View(name, func(c *core.Catalog) { latest = c.Latest(layout, samplesPerPartition) })
			for _, segment := range latest {
				location, err := s.locate(name, segment)
				if err == nil && location == s.ownLocation(name, segment) && !yield(name, segment) {
					return
				}
			}
		}
	}
}
