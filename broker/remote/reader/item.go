package reader

import (
	"context"
	"fmt"
	"slices"
	"unsafe"

	"kvorum/broker/remote/core"
	"kvorum/broker/remote/object"
	"kvorum/broker/storage"
	"kvorum/broker/storage/checkpoint"
	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
)

// part is a kind of data in a remote segment.
type part uint8

const (
	manifestPart part = iota // cached as *manifest
	indexPart                // cached as []byte, *snapshot or []storage.AbortedTransaction
	chunkPart                // cached as []byte
	batchPart                // cached as []byte if it is a fragment; also identifies the failure of a batch
	objectsPart              // never cached; identifies the failure of Reader.Check
	contentPart              // never cached; identifies the failure of Reader.Verify, which a successful Check must not end
)

// key identifies a part of a segment. n is the object.Index of an index, the number of a chunk, or the position of a batch.
type key struct {
	partition core.Partition
	id        core.SegmentID
	part      part
	n         int64
}

// item holds what is needed to download a part of a segment.
type item struct {
	key
	segment core.Segment
	// objects is nil for a manifest.
	objects *object.Reader
}

// manifest is the cached state of a segment.
type manifest struct {
	*object.Reader
	location object.Location
	// bookmarks holds the places where recent reads ended.
	bookmarks bookmarks
}

// snapshot is the producer snapshot at the end of a segment.
type snapshot struct {
	data []byte
	// open maps each producer that has an open transaction to the first offset of that transaction. It is nil if the segment has no snapshot.
	open map[kafka.ProducerID]kafka.Offset
}

// contentSize returns the size of a chunk, or an estimate for other items.
func (it item) contentSize() int64 {
	if it.part != chunkPart {
		// An offset index has 8 bytes for every 4 KiB of records by default. The other indexes and the manifest are usually smaller.
		return int64(it.segment.Size) / 512
	}
	return min(it.objects.ChunkSize(), it.objects.Size()-it.n*it.objects.ChunkSize())
}

// estimate returns the memory to reserve for the download.
func (it item) estimate() int64 {
	if it.part == chunkPart && it.objects.Compressed() {
		return 2 * it.contentSize() // The compressed and the original bytes are in memory together.
	}
	return it.contentSize()
}

// load downloads and parses the item. It also returns the memory that the value occupies.
func (it item) load(ctx context.Context, c Config) (value any, size int64, err error) {
	location, err := object.Locate(c.Prefix, it.partition, it.segment)
	if err != nil {
		return nil, 0, err
	}
	switch it.part {
	case manifestPart:
		objects, err := object.Open(ctx, c.Store, location, c.Keys)
		if err != nil {
			return nil, 0, err
		}
		if objects.Size() != int64(it.segment.Size) {
			return nil, 0, corrupt(location.Key(object.ManifestObject), fmt.Errorf("the segment has %d bytes, but the catalog specifies %d",
				objects.Size(), it.segment.Size))
		}
		return &manifest{Reader: objects, location: location}, int64(unsafe.Sizeof(manifest{})) + objects.MemoryBytes(), nil
	case chunkPart:
		data, err := it.objects.Chunk(ctx, int(it.n))
		return data, int64(len(data)), err
	}
	data, err := it.objects.Index(ctx, object.Index(it.n))
	if err != nil {
		return nil, 0, err
	}
	if value, err = parseIndex(object.Index(it.n), data, it.segment); err != nil {
		return nil, 0, corrupt(location.Key(object.IndexesObject), fmt.Errorf("%s index: %w", object.Index(it.n), err))
	}
	return value, int64(len(data)), nil
}

func parseIndex(index object.Index, data []byte, s core.Segment) (any, error) {
	switch index {
	case object.TransactionIndex:
		list, err := storage.ParseTransactionIndex(data)
		if err == nil && slices.ContainsFunc(list, func(a storage.AbortedTransaction) bool { return a.Last < s.Start || a.Last > s.Last }) {
			err = fmt.Errorf("an entry does not fit a segment with offsets %d to %d", s.Start, s.Last)
		}
		return list, err
	case object.ProducerSnapshot:
		if len(data) == 0 {
			return &snapshot{}, nil
		}
		entries, err := producer.ParseSnapshot(data)
		open := map[kafka.ProducerID]kafka.Offset{}
		for _, e := range entries {
			if e.TransactionFirst != kafka.NoOffset {
				open[e.ID] = e.TransactionFirst
			}
		}
		return &snapshot{data: data, open: open}, err
	case object.LeaderEpochIndex:
		_, err := checkpoint.ParseEpochs(checkpoint.EpochsFile, data)
		return data, err
	}
	return data, nil
}

// corrupt returns the error for an object with invalid content.
func corrupt(objectKey string, cause error) error {
	return fmt.Errorf("read %s: %w: %w", objectKey, object.ErrCorrupt, cause)
}
