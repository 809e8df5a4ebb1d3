package tasks

import (
	"cmp"
	"context"
	"fmt"

	"kvorum/broker/remote/core"
	"kvorum/broker/storage/checkpoint"
	"kvorum/internal/kafka"
)

// alignmentSource returns the segment whose leader epochs a replica has yet to examine. A leader only restores lost epochs.
func (p *Partition) alignmentSource(l core.Leader) (core.Segment, bool) {
	if l.Mode != core.Tiered {
		return core.Segment{}, false
	}
	source, found := l.Catalog.LostEpochsSource(l.Log)
	if !found && !l.Leads {
		source, found = l.Catalog.AlignmentSource(l.Log)
	}
	examined := p.examined.Load()
	return source, found && (examined == nil || *examined != alignment{source.ID, l.Log.Start})
}

// alignment identifies the inputs of an attempt to align a replica's leader epochs, so that an attempt that changed nothing is not repeated.
type alignment struct {
	source   core.SegmentID
	logStart kafka.Offset
}

// align replaces a replica's leader epochs with a remote segment's epochs, if that lets the replica find more of its records in remote storage.
func (p *Partition) align(ctx context.Context, s State) error {
	var source core.Segment
	var found bool
	if p.decide(s, func(l core.Leader) { source, found = p.alignmentSource(l) }); !found {
		return ErrNoWork
	}
	ctx, cancel := p.WithTimeout(ctx, CatalogTimeout)
	defer cancel()
	index, err := p.Bucket.LeaderEpochs(ctx, p.name, source)
	var uploaded *checkpoint.Epochs
	if err == nil {
		uploaded, err = checkpoint.ParseEpochs(checkpoint.EpochsFile, index)
	}
	if err != nil {
		return fmt.Errorf("read the leader epochs of the remote segment at offset %d: %w", source.Start, err)
	}
	var epochs []kafka.EpochStart
	p.Catalogs.View(p.name, func(c *core.Catalog) { epochs, found = c.Aligned(s.Layout, source, uploaded.All()) })
	if found {
		if replaced, err := s.Log.ReplaceEpochs(s.Layout.Epochs, epochs); !replaced {
			return cmp.Or(err, ErrNoWork)
		}
		p.Logger.Info("replica adopted the leader epochs of a remote segment", "partition", p.name.TopicPartition.String(), "last_offset", source.Last)
	}
	p.examined.Store(&alignment{source.ID, s.Layout.Start})
	return nil
}
