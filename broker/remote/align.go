package remote

import (
	"cmp"
	"context"
	"fmt"

	"kvorum/broker/remote/core"
	"kvorum/broker/storage/checkpoint"
	"kvorum/internal/kafka"
)

// alignmentSource returns the segment whose leader epochs a replica has yet to examine. A leader only restores lost epochs.
func (d decision) alignmentSource(t *tracked) (core.Segment, bool) {
	if d.leader.Mode != core.Tiered {
		return core.Segment{}, false
	}
	source, found := d.leader.Catalog.LostEpochsSource(d.leader.Log)
	if !found && !d.leads {
		source, found = d.leader.Catalog.AlignmentSource(d.leader.Log)
	}
	examined := t.examined.Load()
	return source, found && (examined == nil || *examined != alignment{source.ID, d.leader.Log.Start})
}

// alignment identifies the inputs of an attempt to align a replica's leader epochs, so that an attempt that changed nothing is not repeated.
type alignment struct {
	source   core.SegmentID
	logStart kafka.Offset
}

// align replaces a replica's leader epochs with a remote segment's epochs, if that lets the replica find more of its records in remote storage.
func (s *Service) align(ctx context.Context, t *tracked) error {
	r, err := s.synchronize(ctx, t)
	if err != nil {
		return err
	}
	var source core.Segment
	var found bool
	s.cfg.Catalogs.View(t.name, func(c *core.Catalog) { source, found = s.decide(t, c, r).alignmentSource(t) })
	if !found {
		return errNoWork
	}
	ctx, cancel := context.WithTimeout(ctx, catalogTimeout)
	defer cancel()
	index, err := s.cfg.Reader.LeaderEpochs(ctx, t.name, source)
	var uploaded *checkpoint.Epochs
	if err == nil {
		uploaded, err = checkpoint.ParseEpochs(checkpoint.EpochsFile, index)
	}
	if err != nil {
		return fmt.Errorf("read the leader epochs of the remote segment at offset %d: %w", source.Start, err)
	}
	var epochs []kafka.EpochStart
	s.cfg.Catalogs.View(t.name, func(c *core.Catalog) { epochs, found = c.Aligned(r.layout, source, uploaded.All()) })
	if found {
		if replaced, err := r.log.ReplaceEpochs(r.layout.Epochs, epochs); !replaced {
			return cmp.Or(err, errNoWork)
		}
		s.cfg.Logger.Info("replica adopted the leader epochs of a remote segment", "partition", t.name.TopicPartition.String(), "last_offset", source.Last)
	}
	t.examined.Store(&alignment{source.ID, r.layout.Start})
	return nil
}
