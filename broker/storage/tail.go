package storage

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"kvorum/broker/storage/internal/batchscan"
	"kvorum/broker/storage/internal/filecache"
	"kvorum/broker/storage/internal/index"
	"kvorum/broker/storage/internal/logfile"
	"kvorum/internal/diskspace"
	"kvorum/internal/kafka"
)

// Tail is the end of a log that is about to be discarded. Package setaside copies it.
// The log must not be appended to or truncated in between.
type Tail struct {
	Partition kafka.TopicPartition
	TopicID   kafka.TopicID
	// Start is the first offset and End the offset after the last record. HighWatermark is the replica's high watermark.
	Start, End, HighWatermark kafka.Offset
	// LogDir is the log directory, to which the copy belongs.
	LogDir string

	disk   *diskspace.Disk // nil if the disk is not monitored
	ranges []byteRange
}

// byteRange is the part of a segment file from a position to its size. The bytes are copied
// without being parsed, so that a corrupt batch does not cost the batches after it.
type byteRange struct {
	file           *filecache.File
	position, size int64
}

// Bytes returns the size of the tail. A tail of 0 bytes has nothing to set aside.
func (t Tail) Bytes() (n int64) {
	for _, r := range t.ranges {
		n += r.size - r.position
	}
	return n
}

// Reserve reserves the disk space for a copy in the log directory, or returns ErrNoSpace.
func (t Tail) Reserve() (*diskspace.Reservation, error) {
	return t.disk.Reserve(diskspace.Preserve, t.Bytes())
}

// zeros is an endless reader of zero bytes.
type zeros struct{}

func (zeros) Read(p []byte) (int, error) {
	clear(p)
	return len(p), nil
}

// CopyTo copies the bytes. It writes zeros for the bytes that a shortened file has lost. An export then reports the damage, and still finds the
// later batches.
func (t Tail) CopyTo(w io.Writer) error {
	for _, r := range t.ranges {
		f, err := r.file.Acquire()
		if err != nil {
			return err
		}
		_, err = io.CopyN(w, io.MultiReader(io.NewSectionReader(f, r.position, r.size-r.position), zeros{}), r.size-r.position)
		r.file.Release()
		if err := errors.Join(err, r.file.CloseIfIdle()); err != nil {
			return fmt.Errorf("copy %s: %w", r.file.Name(), err)
		}
	}
	return nil
}

// Tail returns the batches that TruncateTo would remove for the same offset, without those
// that were already deleted by moving the log start offset or by local retention. A batch that contains the log start offset is included whole.
func (l *Log) Tail(from kafka.Offset) (Tail, error) {
	l.appending.Lock()
	defer l.appending.Unlock()
	t := Tail{
		Partition: l.options.Partition, TopicID: l.options.TopicID, Start: max(from, l.LocalStart()), End: l.LogEnd(),
		HighWatermark: l.HighWatermark(), LogDir: l.dir.FS.PathDir(l.dir.Path), disk: l.options.Disk,
	}
	if err := l.check(); err != nil || t.Start >= t.End {
		return t, err
	}
	all := *l.segments.Load()
	all = all[max(floor(all, t.Start), 0):]
	for _, s := range all {
		if size := s.size.Load(); size > 0 {
			t.ranges = append(t.ranges, byteRange{file: s.log, size: size})
		}
	}
	if len(t.ranges) == 0 || t.ranges[0].file != all[0].log {
		return t, nil
	}
	if c, corrupt := all[0].corruptionAt(t.Start); corrupt && c.Position < t.ranges[0].size {
		t.Start, t.ranges[0].position = c.From, c.Position
		return t, nil
	}
	h, found, err := all[0].find(t.Start)
	switch {
	case batchscan.IsCorrupt(err) || errors.Is(err, index.ErrCorrupt):
		t.Start = all[0].base // The offset cannot be located, so the whole segment is included.
	case err != nil:
		return t, err
	case found:
		t.Start, t.ranges[0].position = h.Base, h.Position
	default:
		t.ranges = t.ranges[1:]
	}
	return t, nil
}

// find returns the first batch of the segment that ends at or after an offset. Appends must be locked out.
func (s *segment) find(at kafka.Offset) (h batchscan.Header, found bool, err error) {
	f, err := s.log.Acquire()
	if err != nil {
		return batchscan.Header{}, false, err
	}
	defer s.log.Release()
	return s.seek(f, at, s.size.Load(), true)
}

// UnreadableTail compares a log that cannot be opened with the copy that is about to replace it. It returns
// everything after the last readable batch that the copy also has. Start is the first offset at which the two
// logs are known to differ, or the end of the copy if only corrupt bytes follow.
//
// The unreadable log is the partition directory dirName in logDir. disk may be nil.
func UnreadableTail(logDir, dirName string, disk *diskspace.Disk, highWatermark kafka.Offset, replacement *Log) (Tail, error) {
	t := Tail{
		Partition: replacement.Partition(), TopicID: replacement.TopicID(), Start: replacement.LogEnd(),
		HighWatermark: highWatermark, LogDir: logDir, disk: disk,
	}
	fs := replacement.dir.FS
	dir := fs.PathJoin(logDir, dirName)
	names, err := fs.List(dir)
	if err != nil && !errors.Is(err, errNotExist) {
		return t, err
	}
	slices.Sort(names)
	for _, name := range slices.Backward(names) {
		if _, suffix, ok := logfile.Parse(name); !ok || suffix != logfile.Log {
			continue
		}
		shared, err := t.prependUnshared(replacement.options.Files.File(fs.PathJoin(dir, name)), replacement)
		if err != nil {
			return t, err
		}
		if shared {
			break
		}
	}
	t.End = max(t.Start, t.End)
	return t, nil
}

// prependUnshared adds the bytes of a segment file that follow the last batch shared with another log, and reports
// whether there is such a batch. Two logs with the same leader epoch at an offset are identical up to it (KIP-101).
func (t *Tail) prependUnshared(segment *filecache.File, other *Log) (shared bool, err error) {
	info, err := segment.FS().Stat(segment.Name())
	if err != nil {
		return false, err
	}
	r := byteRange{file: segment, size: info.Size()}
	var first, last batchscan.Header
	for h, err := range batchscan.EachInFile(segment.FS(), segment.Name(), 0) {
		if batchscan.IsCorrupt(err) {
			break
		}
		if err != nil {
			return false, err
		}
		last = h
		if h.Last < other.LogStart() || h.Last < other.LogEnd() && other.epochs.At(h.Last) == h.Epoch {
			shared, r.position, first = true, h.End(), batchscan.Header{}
		} else if first.Size == 0 {
			first = h
		}
	}
	if first.Size > 0 {
		t.Start, t.End = min(t.Start, first.Base), max(t.End, last.Last+1)
	}
	if r.position < r.size {
		t.ranges = slices.Insert(t.ranges, 0, r)
	}
	return shared, nil
}
