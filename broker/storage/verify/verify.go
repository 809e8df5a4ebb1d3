// Package verify checks the files of a partition directory without opening the log, for `kvorum storage verify`.
package verify

import (
	"errors"
	"fmt"
	"math"
	"os"
	"sort"
	"strings"

	"kvorum/broker/storage/internal/batchscan"
	"kvorum/broker/storage/internal/index"
	"kvorum/broker/storage/internal/logfile"
	"kvorum/broker/storage/internal/manifest"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
)

// Defect is a problem in a file of a partition.
type Defect struct {
	File     string
	Position int64        // byte position in the file
	Offset   kafka.Offset // base offset of the batch at Position, or NoOffset if unknown
	Err      error
}

// String formats the finding as one line of a report.
func (f Defect) String() string {
	return fmt.Sprintf("%s: position %d, offset %d: %v", f.File, f.Position, f.Offset, f.Err)
}

// Report is the result of Partition for one directory.
type Report struct {
	Segments, Batches, Records int64
	Bytes                      int64
	Findings                   []Defect
}

// maxFindings limits the size of a report. Further findings on a heavily corrupted disk add no information.
const maxFindings = 1000

// verifier checks one partition directory without modifying it.
type verifier struct {
	logDir *LogDir
	fs     vfs.FS
	dir    string
	report Report
	end    kafka.Offset // end offset of the batches checked so far
	// dense is true if the next segment must start at end, unless the manifest explains a gap.
	dense bool
	// recoveryPoint is the offset from which segments may never have been flushed.
	recoveryPoint kafka.Offset

	manifest    *manifest.Manifest
	hasRecorded bool                      // the manifest describes a segment with records
	open        map[kafka.ProducerID]bool // producers with an open transaction
	aborts      []kafka.Offset            // abort markers of the current segment
}

// Partition checks every batch, record, index, snapshot and checkpoint in a partition directory, compares them with the manifest, and reports the problems
// that it finds. It writes nothing, and returns an error only for I/O failures.
//
// recoveryPoint is math.MaxInt64 after a clean shutdown. The broker may not create the index files of a segment until it flushes that segment, so the segments
// that start at or after the recovery point need none, unless the manifest shows that they were flushed.
func (d *LogDir) Partition(dir string, recoveryPoint kafka.Offset) (Report, error) {
	fs := d.fs
	v, names, err := d.newVerifier(dir, recoveryPoint)
	if err != nil {
		return Report{}, err
	}
	for _, name := range names {
		base, suffix, ok := logfile.Parse(name)
		switch {
		case ok && suffix == logfile.Log:
			err = v.segment(base)
		case ok && suffix == logfile.Snapshot:
			err = v.checkFile(name, func(data []byte) error { _, err := v.manifest.ParseSnapshot(base, data); return err })
		case ok && sidecar.ProducerHistory.Matches(name):
			err = v.checkFile(name, func(data []byte) error { _, err := v.manifest.ParseHistory(base, data); return err })
		}
		if err != nil {
			return v.report, fmt.Errorf("verify %s: %w", fs.PathJoin(dir, name), err)
		}
	}
	v.unexplained(names)
	err = v.partitionFiles(names)
	return v.report, err
}

// found adds a finding, unless the report already has maxFindings.
func (v *verifier) found(name string, position int64, at kafka.Offset, err error) {
	if len(v.report.Findings) < maxFindings {
		v.report.Findings = append(v.report.Findings, Defect{File: v.fs.PathJoin(v.dir, name), Position: position, Offset: at, Err: err})
	}
}

// checkFile reads an entire small file and checks its content.
func (v *verifier) checkFile(name string, check func([]byte) error) error {
	data, err := logfile.Read(v.fs, v.fs.PathJoin(v.dir, name))
	if err != nil {
		return err
	}
	if err := check(data); err != nil {
		v.found(name, 0, kafka.NoOffset, err)
	}
	return nil
}

// segment checks the batches of a segment and then its indexes.
func (v *verifier) segment(base kafka.Offset) error {
	name := logfile.Name(base, logfile.Log)
	f, err := v.fs.Open(v.fs.PathJoin(v.dir, name))
	if err != nil {
		return err
	}
	limit, splitting := v.splitSize(base)
	headers, err := v.batches(f, name, base, limit)
	if err := errors.Join(err, f.Close()); err != nil {
		return err
	}
	if v.report.Segments++; splitting { // The next start rebuilds the indexes.
		return nil
	}
	return errors.Join(v.indexes(base, headers), v.recorded(base))
}

// splitSize returns the size to which an interrupted split has yet to truncate a segment, if there is one. The batches after that are in the next segment too.
func (v *verifier) splitSize(base kafka.Offset) (size int64, splitting bool) {
	if s, ok := v.manifest.Split(); ok && s.Base == base {
		if _, err := v.fs.Stat(v.fs.PathJoin(v.dir, logfile.Name(s.At, logfile.Log))); err == nil {
			return s.Size, true
		}
	}
	return math.MaxInt64, false
}

// batches checks the batches of a segment up to a size, and their records. It stops at the first invalid header, because later batches cannot be located.
func (v *verifier) batches(f vfs.File, name string, base kafka.Offset, limit int64) ([]batchscan.Header, error) {
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	w := batchscan.Batches(f, v.fs.PathJoin(v.dir, name))
	var headers []batchscan.Header
	if v.dense {
		v.checkGap(name, 0, v.end, base)
	}
	next := max(base, v.end)
	for position := int64(0); position < min(info.Size(), limit); {
		h, err := w.Next(position, info.Size())
		if err != nil {
			if !batchscan.IsCorrupt(err) {
				return nil, err
			}
			v.found(name, position, kafka.NoOffset, err)
			v.dense = false
			return headers, nil
		}
		if h.Base < next {
			v.found(name, position, h.Base, fmt.Errorf("%w: base offset is below the expected offset %d", batch.ErrCorrupt, next))
		}
		v.checkGap(name, position, next, h.Base)
		if err := v.records(f, w, h); err != nil {
			if !batchscan.IsCorrupt(err) && !errors.Is(err, batch.ErrTooLarge) {
				return nil, err
			}
			v.found(name, position, h.Base, err)
		}
		headers = append(headers, h)
		position, next = h.End(), h.Last+1
		v.report.Bytes += h.Size
	}
	v.end, v.dense = next, true
	return headers, nil
}

// records checks a batch's checksum and reads its records.
func (v *verifier) records(f vfs.File, w *batchscan.Scanner, h batchscan.Header) error {
	v.report.Batches++
	if err := w.CheckCRC(h); err != nil {
		return err
	}
	data := make([]byte, h.Size) // The checksum matched, so the length can be trusted.
	if _, err := f.ReadAt(data, h.Position); err != nil {
		return err
	}
	b, _, err := batch.Next(data)
	if err != nil {
		return err
	}
	v.trackTransactions(b)
	last, orderErr := kafka.NoOffset, error(nil)
	err = b.Outlines(func(r batch.Outline) bool {
		at := b.BaseOffset() + kafka.Offset(r.OffsetDelta)
		if at <= last || at < b.BaseOffset() || at > b.LastOffset() {
			orderErr = fmt.Errorf("%w: invalid record offset %d after offset %d", batch.ErrCorrupt, at, last)
			return false
		}
		last = at
		v.report.Records++
		return true
	})
	return errors.Join(orderErr, err)
}

// indexes checks every entry of a segment's indexes against its batches.
func (v *verifier) indexes(base kafka.Offset, headers []batchscan.Header) error {
	at := make(map[int64]batchscan.Header, len(headers))
	for _, h := range headers {
		at[h.Position] = h
	}
	err := v.entries(base, logfile.Index, index.OffsetEntrySize, func(e []byte) error {
		entry := index.DecodeOffsetEntry(e, base)
		if h, ok := at[entry.Position]; !ok || h.Last != entry.Last {
			return fmt.Errorf("%w: no batch at position %d ends with offset %d", index.ErrCorrupt, entry.Position, entry.Last)
		}
		return nil
	})
	if err != nil {
		return err
	}
	previous := index.TimeEntry{Timestamp: -1, Offset: base - 1}
	err = v.entries(base, logfile.TimeIndex, index.TimeEntrySize, func(e []byte) error {
		t := index.DecodeTimeEntry(e, base)
		if t.Timestamp <= previous.Timestamp || t.Offset < previous.Offset {
			return fmt.Errorf("%w: timestamp %d at offset %d is out of order after timestamp %d at offset %d",
				index.ErrCorrupt, t.Timestamp, t.Offset, previous.Timestamp, previous.Offset)
		}
		previous = t
		i := sort.Search(len(headers), func(i int) bool { return headers[i].Last >= t.Offset })
		if i == len(headers) || headers[i].MaxTimestamp != t.Timestamp {
			return fmt.Errorf("%w: the batch at offset %d does not have max timestamp %d", index.ErrCorrupt, t.Offset, t.Timestamp)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return v.transactionIndex(base)
}

// entries calls check for each entry of an index, and reports a missing index of a flushed segment. Trailing zeros in a file that Apache Kafka
// preallocated are not entries.
func (v *verifier) entries(base kafka.Offset, suffix string, width int, check func([]byte) error) error {
	name := logfile.Name(base, suffix)
	data, err := logfile.Read(v.fs, v.fs.PathJoin(v.dir, name))
	if errors.Is(err, os.ErrNotExist) {
		if e, _ := v.manifest.Segment(base); e.Sealed || base < v.recoveryPoint {
			v.found(name, 0, kafka.NoOffset, fmt.Errorf("%w: file is missing", index.ErrCorrupt))
		}
		return nil
	}
	if err != nil {
		return err
	}
	end := len(strings.TrimRight(string(data), "\x00"))
	if rest := end % width; rest != 0 {
		end += width - rest
	}
	if end > len(data) {
		v.found(name, int64(len(data)), kafka.NoOffset, fmt.Errorf("%w: last entry is truncated", index.ErrCorrupt))
		end -= width
	}
	for i := 0; i < end; i += width {
		if err := check(data[i : i+width]); err != nil {
			v.found(name, int64(i), kafka.NoOffset, err)
		}
	}
	return nil
}
