package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"kvorum/broker/remote/backup"
	"kvorum/broker/remote/backup/format"
	"kvorum/broker/remote/core"
	"kvorum/broker/remote/restore/plan"
)

// storeSegments replaces the segments of a partition with the digests of their lists, and stores the lists unless objects is nil. A list is named by its
// content, so a vote for a plan also covers its lists, and a node with another plan cannot change them.
func storeSegments(ctx context.Context, objects *backup.Objects, p *plan.Partition) error {
	for list := range plan.EncodeSegments(p.Segments) {
		digest := digestOf(list)
		if objects != nil {
			if err := objects.Put(ctx, format.SegmentListDir+digest, list, format.MaxIndexBytes); err != nil {
				return err
			}
		}
		p.SegmentLists = append(p.SegmentLists, digest)
	}
	p.Segments = nil
	return nil
}

// loadSegments returns the segments of a partition. objects holds the partition's plan.
func loadSegments(ctx context.Context, objects backup.Objects, id core.Partition, p *plan.Partition) ([][]byte, error) {
	all, seen := slices.Clip(p.Segments), map[string]bool{}
	for _, digest := range p.SegmentLists {
		name := format.SegmentListDir + digest
		list, err := objects.Get(ctx, name, format.MaxIndexBytes)
		if err != nil {
			return nil, err
		}
		segments, err := plan.DecodeSegments(id, list)
		if digestOf(list) != digest || seen[digest] {
			err = errors.New("it does not match the plan")
		} else if len(all)+len(segments) > maxPartitionSegments {
			err = errTooManySegments
		}
		if err != nil {
			return nil, fmt.Errorf("read %s%s: %w: %w", objects.Root, name, backup.ErrCorrupt, err)
		}
		all, seen[digest] = append(all, segments...), true
	}
	return all, nil
}
