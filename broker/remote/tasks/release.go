package tasks

import (
	"context"
	"reflect"

	"kvorum/broker/remote/core"
)

// release deletes the local segments that local retention or a full disk has selected, as far as their remote copies are intact. A copy that is
// missing or corrupt becomes a known defect. The replica then retains the records, and the leader uploads them again.
func (p *Partition) release(ctx context.Context, s State) error {
	var steps []core.Release
	selected := s.Log.Tiering().SelectedEnd()
	p.Catalogs.View(p.name, func(c *core.Catalog) { steps = c.Releases(s.Layout, selected, p.ReleaseBatch) })
	intact, err := 0, ErrNoWork
	for _, step := range steps {
		if err = p.verify(ctx, p.name, step.Copies, s.Layout.LocalStart(), steps[len(steps)-1].End.Offset); err != nil {
			break
		}
		intact++
	}
	if intact == 0 {
		return err
	}
	// The verification can take minutes, in which tiered storage may have been disabled and enabled again.
	if _, err := p.synchronize(ctx, Release); err != nil {
		return err
	}
	var current []core.Release
	p.Catalogs.View(p.name, func(c *core.Catalog) { current = c.Releases(s.Layout, selected, p.ReleaseBatch) })
	if len(current) < intact || !reflect.DeepEqual(current[:intact], steps[:intact]) {
		return ErrNoWork
	}
	verified := steps[intact-1].End
	if p.DeleteLocal(p.name.TopicPartition, s.Log, verified); err == nil && s.Log.FirstSegmentBase() == s.Layout.Segments[0].Base {
		return ErrNoWork // The selection has lapsed, or the log has changed.
	}
	return err
}
