package reader

import (
	"context"
	"fmt"
	"io"

	"kvorum/broker/remote/core"
	"kvorum/broker/remote/object"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
)

// Check tests whether this broker can decrypt a segment, and whether the segment's objects exist and are not truncated. It sends at most three requests
// and bypasses the cache. If it finds a defect and confirm returns true, Problems reports the defect until it is repaired.
func (r *Reader) Check(ctx context.Context, p core.Partition, s core.Segment, confirm func() bool) error {
	it := item{key: key{partition: p, id: s.ID, part: objectsPart}, segment: s}
	_, err := r.inspect(ctx, it)
	return r.recordCheck(it, err, confirm)
}

// Verify is like Check, but also downloads the indexes and the records of an extent, and verifies their checksums. It calls pace after each chunk.
func (r *Reader) Verify(ctx context.Context, p core.Partition, e core.Extent, pace func(bytes int) error, confirm func() bool) error {
	it := item{key: key{partition: p, id: e.Segment.ID, part: contentPart}, segment: e.Segment}
	return r.recordCheck(it, r.download(ctx, it, e, pace), confirm)
}

func (r *Reader) download(ctx context.Context, it item, e core.Extent, pace func(bytes int) error) error {
	m, err := r.inspect(ctx, it)
	if err != nil {
		return err
	}
	var position int64
	if e.From > e.Segment.Start {
		index, err := m.Index(ctx, object.OffsetIndex)
		if err != nil {
			return err
		}
		position, _ = storage.SearchOffsetIndex(index, e.Segment.Start, e.From) // The index only shortens the download.
	}
	return m.VerifyPart(ctx, max(position, 0), e.End, pace)
}

// recordCheck records the result of a check.
func (r *Reader) recordCheck(it item, err error, confirm func() bool) error {
	if err == nil {
		r.cache.forgetFailure(it.key)
		return nil
	}
	if !needsOperator(err) || !confirm() {
		return err // An earlier defect remains, because it is not known to be repaired.
	}
	r.cache.mu.Lock()
	first := r.cache.recordFailure(it, err).count == 1
	r.cache.mu.Unlock()
	if first {
		r.cache.logFailure(it, err)
	}
	return err
}

// Defective returns the segments of a partition whose objects a check or a read has found to be missing or corrupt.
func (r *Reader) Defective(p core.Partition) map[core.SegmentID]bool {
	ids := map[core.SegmentID]bool{}
	r.cache.mu.Lock()
	defer r.cache.mu.Unlock()
	for k, f := range r.cache.failures {
		if k.partition == p && object.Unusable(f.err) {
			ids[k.id] = true
		}
	}
	return ids
}

// inspect opens the manifest of a segment, and reads the last byte of its other two objects.
func (r *Reader) inspect(ctx context.Context, it item) (*manifest, error) {
	ctx, cancel := context.WithTimeout(ctx, downloadTimeout)
	defer cancel()
	it.part = manifestPart
	loaded, _, err := it.load(ctx, r.config)
	if err != nil {
		return nil, err
	}
	m := loaded.(*manifest)
	if err := r.readLastByte(ctx, m.location.Key(object.LogObject), m.StoredSize()); err != nil {
		return nil, err
	}
	return m, r.readLastByte(ctx, m.location.Key(object.IndexesObject), m.StoredIndexesSize())
}

func (r *Reader) readLastByte(ctx context.Context, objectKey string, size int64) error {
	if size == 0 {
		return nil
	}
	body, err := r.config.Store.Get(ctx, objectKey, size-1, 1)
	if err != nil {
		return err
	}
	defer body.Close()
	last, err := io.ReadAll(io.LimitReader(body, 1))
	if err == nil && len(last) == 0 {
		return corrupt(objectKey, fmt.Errorf("the object is truncated: it should have %d bytes", size))
	}
	return err
}

// Dismiss forgets the failures of the segments that end below the log start offsets of their partitions. Such a segment can remain in the catalog
// indefinitely, because a restored cluster does not delete inherited segments until the operator allows it.
func (r *Reader) Dismiss(logStarts map[core.Partition]kafka.Offset) {
	for _, f := range r.cache.listFailures() {
		if f.segment.Last < logStarts[f.partition] {
			r.cache.forgetFailure(f.key)
		}
	}
}
