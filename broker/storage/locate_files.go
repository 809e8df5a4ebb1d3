package storage

import (
	"errors"
	"fmt"
	"slices"

	"kvorum/broker/storage/internal/batchscan"
	"kvorum/broker/storage/internal/index"
	"kvorum/broker/storage/internal/logfile"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// LocateIn is like Log.Locate, but works on the files of a partition directory instead of an open log. It only reads, so a broker may be running on
// the directory. Batches that the broker appends concurrently may or may not be found. It returns OFFSET_OUT_OF_RANGE if no file contains the offset.
func LocateIn(fs vfs.FS, dir string, at kafka.Offset) (Location, error) {
	names, err := fs.List(dir)
	if err != nil {
		return Location{}, err
	}
	bases := logfile.Offsets(names, logfile.Log)
	if len(bases) == 0 || at < bases[0] {
		return Location{}, errcode.New(errcode.OffsetOutOfRange, "%s: no segment contains offset %d", dir, at)
	}
	first, exact := slices.BinarySearch(bases, at)
	if !exact {
		first--
	}
	for _, base := range bases[first:] {
		where, found, err := locateFile(fs, dir, base, at)
		if err != nil || found {
			return where, err
		}
	}
	return Location{}, errcode.New(errcode.OffsetOutOfRange, "%s: offset %d is after the last batch", dir, at)
}

// locateFile searches one segment. It uses the index to find a batch before the offset, and scans batch headers from there.
func locateFile(fs vfs.FS, dir string, base, at kafka.Offset) (_ Location, found bool, _ error) {
	where := Location{
		File: fs.PathJoin(dir, logfile.Name(base, logfile.Log)), Segment: base, Index: fs.PathJoin(dir, logfile.Name(base, logfile.Index)),
		IndexOffset: kafka.NoOffset,
	}
	data, err := logfile.Read(fs, where.Index)
	if err != nil && !errors.Is(err, errNotExist) {
		return where, false, err
	}
	from := index.LookupIn(data, base, at)
	where.IndexOffset, where.IndexPosition = from.Last, from.Position
	for h, err := range batchscan.EachInFile(fs, where.File, from.Position) {
		if errors.Is(err, batch.ErrShort) {
			return where, false, nil // The batch is still being written.
		}
		if err != nil {
			return where, false, fmt.Errorf("%w; run `kvorum storage verify %s` for details", err, dir)
		}
		if h.Last >= at {
			where.Position, where.Size, where.Batch, where.Last, where.Epoch = h.Position, h.Size, h.Base, h.Last, h.Epoch
			return where, true, nil
		}
	}
	return where, false, nil
}
