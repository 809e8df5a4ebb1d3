package remote

import (
	"context"
	"fmt"

	"kvorum/broker/remote/core"
	"kvorum/internal/kafka"
)

// releaseBatch is the number of local segments that one task verifies. It is small, so that the deletion follows the verification closely.
const releaseBatch = 16

// release deletes the local segments that local retention or a full disk has selected, as far as their remote copies exist in the bucket. A copy that is
// missing or truncated becomes a known defect. The replica then retains the records, and the leader uploads them again.
func (s *Service) release(ctx context.Context, t *tracked) error {
	r, err := s.synchronize(ctx, t) // The objects of a segment outlast the record that starts their deletion.
	if err != nil {
		return err
	}
	var steps []core.Release
	selected := r.log.SelectedEnd()
	s.cfg.Catalogs.View(t.name, func(c *core.Catalog) { steps = c.Releases(r.layout, selected, releaseBatch) })
	verified, err := kafka.EpochOffset{Epoch: kafka.NoEpoch}, errNoWork
	for _, step := range steps {
		if err = s.verify(ctx, t.name, step.Copies); err != nil {
			break
		}
		verified = step.End
	}
	if verified.Epoch == kafka.NoEpoch {
		return err
	}
	if s.cfg.DeleteLocal(t.name.TopicPartition, r.log, verified); err == nil && r.log.FirstSegmentBase() == r.layout.Segments[0].Base {
		return errNoWork // The selection has lapsed, or the log has changed.
	}
	return err
}

// verify checks that the objects of segments exist and are not truncated, and that this broker can decrypt them.
func (s *Service) verify(ctx context.Context, p core.Partition, segments []core.Segment) error {
	for _, segment := range segments {
		if err := s.cfg.Reader.Check(ctx, p, segment, func() bool { return s.confirmDefect(ctx, p, segment.ID) }); err != nil {
			return fmt.Errorf("verify the remote segment at offset %d: %w", segment.Start, err)
		}
	}
	return nil
}
