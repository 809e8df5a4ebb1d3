package tasks

import (
	"context"

	"kvorum/broker/remote/core"
	"kvorum/internal/kafka"
)

// release deletes the local segments that local retention or a full disk has selected, as far as their remote copies are intact. A copy that is
// missing or corrupt becomes a known defect. The replica then retains the records, and the leader uploads them again.
func (p *Partition) release(ctx context.Context, s State) error {
	var steps []core.Release
	selected := s.Log.Tiering().SelectedEnd()
	p.Catalogs.View(p.name, func(c *core.Catalog) { steps = c.Releases(s.Layout, selected, p.ReleaseBatch) })
	verified, err := kafka.EpochOffset{Epoch: kafka.NoEpoch}, ErrNoWork
	for _, step := range steps {
		if err = p.verify(ctx, p.name, step.Copies, s.Layout.LocalStart(), steps[len(steps)-1].End.Offset); err != nil {
			break
		}
		verified = step.End
	}
	if verified.Epoch == kafka.NoEpoch {
		return err
	}
	if p.DeleteLocal(p.name.TopicPartition, s.Log, verified); err == nil && s.Log.FirstSegmentBase() == s.Layout.Segments[0].Base {
		return ErrNoWork // The selection has lapsed, or the log has changed.
	}
	return err
}
