package storage

import (
	"errors"
	"fmt"
	"slices"
	"sort"

	"kvorum/broker/storage/internal/logfile"
	"kvorum/broker/storage/internal/manifest"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// StrayLog is a log that was renamed to a stray because it has a gap.
type StrayLog struct{ options Options }

// AsStray returns a handle for reading a closed log whose directory has been renamed to dir.
func (l *Log) AsStray(dir string, nowMs int64) *StrayLog {
	return &StrayLog{Options{
		Partition: l.Partition(), TopicID: l.TopicID(), Dir: dir, Files: l.options.Files, Config: l.Config(),
		LogStart: l.LogStart(), RecoveryPoint: l.RecoveryPoint(), HighWatermark: l.HighWatermark(), Disk: l.options.Disk,
		ProducerExpirationMs: l.options.ProducerExpirationMs, NowMs: nowMs,
		DetectLoss: true, // The segment list prevents recovery from truncating the log at the gap.
	}}
}

// Open opens the stray log. The caller must close it.
func (r *StrayLog) Open() (*Log, error) {
	l, err := Open(r.options)
	if err == nil {
		l.SetHighWatermark(r.options.HighWatermark)
	}
	return l, err
}

// DivergenceOffset returns the offset from which other does not have this log's records. Two replicas that have the same leader
// epoch at an offset are identical up to that offset. Records below the start of either log count as common.
func (l *Log) DivergenceOffset(other *Log) kafka.Offset {
	start, end := max(l.LogStart(), other.LogStart()), min(l.LogEnd(), other.LogEnd())
	return start + kafka.Offset(sort.Search(int(max(end-start, 0)), func(i int) bool {
		return l.epochs.At(start+kafka.Offset(i)) != other.epochs.At(start+kafka.Offset(i))
	}))
}

// StoredStart returns the log start offset in the deletion state of a log that is not open, given the names of its files.
func StoredStart(names []string) (start kafka.Offset, found bool) {
	var sequence uint64
	for _, name := range names {
		if file, ok := parseDeletionsName(name); ok && file.sequence >= sequence {
			start, sequence, found = file.state.Start, file.sequence, true
		}
	}
	return start, found
}

// CheckStraySegments returns an error if the segment list or the manifest shows that the stray log in dir has lost batches. CRCs cannot reveal that.
func CheckStraySegments(fs vfs.FS, dir string) error {
	names, err := fs.List(dir)
	if err != nil {
		return err
	}
	m, err := manifest.Read(fs, dir, names)
	if err != nil {
		return err
	}
	text, err := sidecar.Dir{FS: fs, Path: dir}.Read(sidecar.SegmentList)
	if err != nil && !errors.Is(err, errNotExist) {
		return err
	}
	var list segmentList
	list.decode(text)
	list.dropIfStale(names)
	bases := logfile.Offsets(names, logfile.Log)
	if len(bases) == 0 { // A log with one segment has no list. Otherwise the manifest is no evidence, because it retains the entries of deleted segments.
		bases = logfile.Offsets(m.Names(), logfile.Log)
	}
	for _, base := range slices.Concat(list.bases, bases) {
		name := logfile.Name(base, logfile.Log)
		info, err := fs.Stat(fs.PathJoin(dir, name))
		if errors.Is(err, errNotExist) {
			return fmt.Errorf("%s is incomplete: segment %s is missing", dir, name)
		}
		if err != nil {
			return err
		}
		if e, ok := m.Segment(base); ok && (info.Size() < e.Size || e.CheckSize(info.Size()) != nil) {
			return fmt.Errorf("%s is incomplete: segment %s has %d bytes instead of %d", dir, name, info.Size(), e.Size)
		}
	}
	return nil
}
