package storage

import (
	"errors"
	"fmt"
	"slices"
	"sync"

	"kvorum/broker/storage/internal/importer"
	"kvorum/broker/storage/internal/logfile"
	"kvorum/broker/storage/internal/manifest"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// StrayLog is a log that was renamed to a stray because it has a gap.
type StrayLog struct {
	options Options
	owner   sync.Locker
}

// AsStray returns a handle for reading a closed log whose directory has been renamed to dir. owner excludes other changes to that directory.
func (l *Log) AsStray(dir string, nowMs int64, owner sync.Locker) *StrayLog {
	return &StrayLog{Options{
		Partition: l.Partition(), TopicID: l.TopicID(), Dir: dir, Files: l.options.Files, Config: l.Config(),
		LogStart: l.LogStart(), RecoveryPoint: l.RecoveryPoint(), HighWatermark: l.HighWatermark(), Disk: l.options.Disk,
		ProducerExpirationMs: l.options.ProducerExpirationMs, NowMs: nowMs,
		DetectLoss: true,
	}, owner}
}

// Read opens the stray log, calls use, and closes the log.
func (r *StrayLog) Read(use func(*Log) error) error {
	r.owner.Lock()
	defer r.owner.Unlock()
	l, err := Open(r.options)
	if err != nil {
		return err
	}
	l.SetHighWatermark(r.options.HighWatermark)
	return errors.Join(use(l), l.Close())
}

// DivergenceOffset returns the offset from which other does not have this log's records. Two replicas that have the same leader
// epoch at an offset are identical up to that offset. Records below the start of either log count as common.
func (l *Log) DivergenceOffset(other *Log) kafka.Offset {
	start, end := max(l.LogStart(), other.LogStart()), min(l.LogEnd(), other.LogEnd())
	// A log that has fetched compacted records can start an epoch late, so a difference proves nothing if the logs agree again after it.
	common := start
	for _, next := range slices.Concat(l.epochs.All(), other.epochs.All(), []kafka.EpochStart{{Start: end}}) {
		if at := next.Start; common < at && at <= end && l.epochs.At(at-1) == other.epochs.At(at-1) {
			common = at
		}
	}
	return common
}

// CheckStraySegments returns an error if the manifest shows that the stray log in dir has lost batches. CRCs cannot reveal that.
func CheckStraySegments(fs vfs.FS, dir string) error {
	names, err := fs.List(dir)
	if err != nil {
		return err
	}
	m, err := importer.Peek(fs, dir, names)
	if err != nil {
		return err
	}
	if m.IsLost() {
		return fmt.Errorf("%s may be incomplete: its %s was lost or corrupt; remove that file to accept the segments as they are", dir, sidecar.Manifest.Name)
	}
	m.IgnoreReplaced()
	bases := logfile.Offsets(names, logfile.Log)
	if len(bases) == 0 { // An earlier release listed no single segment, and retained the checksums of deleted ones.
		bases = m.Described(logfile.Log)
	}
	for _, base := range slices.Concat(m.All(manifest.Listed), bases) {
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
