package metadata

import (
	"errors"
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"kvorum/admin/advice"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/metadatalog"
	"kvorum/metadatalog/nodedir"
	"kvorum/protocol/batch"
	"kvorum/quorum/raft"
	"kvorum/snapshot"
)

// Log is a read-only view of metadata on disk: the directory of a kvorum or Apache Kafka controller, one .log segment, or one .checkpoint file.
// It is not safe for concurrent use.
type Log struct {
	// Path is the opened file or directory.
	Path string

	store       *metadatalog.Store // nil unless this is a kvorum controller's directory
	stopped     *raft.Stopped      // owner of store
	segments    []logSegment       // Apache Kafka's log segments, oldest first
	checkpoints []checkpoint       // oldest first; if alone is set, only the opened file
	alone       bool               // Path is a checkpoint file
}

// errNoMetadataLog is wrapped by the error for a directory without a store, segments or checkpoints.
var errNoMetadataLog = errors.New("contains no metadata log")

// logSegment is one .log file.
type logSegment struct {
	base kafka.Offset // kafka.NoOffset if the file name is not a segment name
	path string
}

// checkpoint is one .checkpoint file.
type checkpoint struct {
	id   kafka.EpochOffset
	path string
}

// Open opens the metadata at path. A directory may be a log directory or the __cluster_metadata-0 directory within one. If a controller is
// running on the directory, the error wraps metadatalog.ErrLocked.
//
// If a kvorum controller was killed, the result contains everything that the controller knew to be committed. Call Complete to check whether that
// includes every acknowledged change.
func Open(path string) (*Log, error) { return openPath(path, false) }

// openPath implements Open. If pending is set, it includes Raft log entries that may be uncommitted.
func openPath(path string, pending bool) (*Log, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, fmt.Errorf("open metadata: %w", err)
	}
	m := &Log{Path: path}
	switch {
	case info.IsDir():
		err = m.openDir(path, pending)
	case strings.HasSuffix(path, ".checkpoint"):
		id, _ := snapshot.ParseName(filepath.Base(path))
		m.alone, m.checkpoints = true, []checkpoint{{id: id, path: path}}
	case strings.HasSuffix(path, ".log"):
		m.segments = []logSegment{{base: segmentBase(path), path: path}}
	default:
		err = fmt.Errorf("%s is neither a directory nor a .log or .checkpoint file", path)
	}
	if err != nil {
		return nil, err
	}
	return m, nil
}

// openDir opens the store, or else the segments, of a directory, and lists its
// checkpoints. If a log directory has no metadata log, it lists the checkpoints
// that the controller saved in the log directory itself.
func (m *Log) openDir(dir string, pending bool) error {
	hasLog, err := hasMetadataLog(dir)
	if err != nil {
		return fmt.Errorf("open metadata: %w", err)
	}
	if hasLog {
		dir = filepath.Join(dir, nodedir.MetadataDir)
	}
	m.Path = dir
	if m.segments, m.checkpoints, err = listMetadataDir(dir); err != nil {
		return fmt.Errorf("open metadata: %w", err)
	}
	store := filepath.Join(dir, nodedir.StoreDir)
	if !isDir(store) {
		if len(m.segments) == 0 && len(m.checkpoints) == 0 {
			return fmt.Errorf("%s %w: specify a controller's metadata.log.dir or log.dirs, a .log file or a .checkpoint file", dir, errNoMetadataLog)
		}
		return nil
	}
	m.segments = nil
	m.stopped, err = raft.OpenStopped(dir, pending)
	if errors.Is(err, metadatalog.ErrLocked) {
		return fmt.Errorf("%w: a node is running on this directory: stop it, or read one of its .checkpoint files, which can be read at any time", err)
	}
	if err != nil {
		return err
	}
	m.store = m.stopped.Store
	return nil
}

// Complete returns an error if acknowledged changes may be missing from the end of the log. This happens if a controller was killed and its disk
// alone does not show whether those changes were committed.
func (m *Log) Complete() error {
	if m.stopped == nil || m.stopped.Doubt == nil {
		return nil
	}
	return advice.Errorf(advice.ShowQuorum,
		"%s may be missing acknowledged changes: %w: start the controllers, wait until one is active, and stop them with SIGTERM", m.Path,
		m.stopped.Doubt)
}

// Close releases the resources that Open acquired.
func (m *Log) Close() error {
	if m.stopped == nil {
		return nil
	}
	return m.stopped.Close()
}

// hasMetadataLog reports whether the __cluster_metadata-0 in a log directory holds a store, segments or checkpoints.
func hasMetadataLog(logDir string) (bool, error) {
	dir := filepath.Join(logDir, nodedir.MetadataDir)
	if !isDir(dir) {
		return false, nil
	}
	segments, checkpoints, err := listMetadataDir(dir)
	return len(segments)+len(checkpoints) > 0 || isDir(filepath.Join(dir, nodedir.StoreDir)), err
}

// listMetadataDir lists the segments and snapshots in a __cluster_metadata-0 directory. It omits the bootstrap checkpoint 0-0, which holds the
// initial voters and no state.
func listMetadataDir(dir string) (segments []logSegment, checkpoints []checkpoint, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, nil, err
	}
	for _, e := range entries {
		path := filepath.Join(dir, e.Name())
		if base := segmentBase(path); base != kafka.NoOffset {
			segments = append(segments, logSegment{base: base, path: path})
		}
		if id, ok := snapshot.ParseName(e.Name()); ok && id != snapshot.Bootstrap {
			checkpoints = append(checkpoints, checkpoint{id: id, path: path})
		}
	}
	// The names are zero-padded, so ReadDir returns them in offset order.
	return segments, checkpoints, nil
}

// segmentBase returns the base offset in a segment's file name, or kafka.NoOffset if the name is not a segment name.
func segmentBase(path string) kafka.Offset {
	name := filepath.Base(path)
	n, err := strconv.ParseInt(strings.TrimSuffix(name, ".log"), 10, 64)
	if err != nil || n < 0 || fmt.Sprintf("%020d.log", n) != name {
		return kafka.NoOffset
	}
	return kafka.Offset(n)
}

func isDir(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

// Batches iterates over the batches that contain offsets in [from, to), oldest first. A batch is valid only until the next iteration. The iterator
// holds one batch in memory, or 1 MiB for a kvorum store. In a checkpoint, offsets are relative to the file. Errors include the file and the offset.
func (m *Log) Batches(from, to kafka.Offset) iter.Seq2[batch.View, error] {
	return func(yield func(batch.View, error) bool) {
		for v, err := range m.everything(from, to) {
			switch {
			case err != nil:
				yield(nil, err)
				return
			case v.EndOffset() <= from:
				continue
			case v.BaseOffset() >= to || !yield(v, nil) || v.EndOffset() >= to:
				return // batches after the range are not read, so corruption in them is ignored
			}
		}
	}
}

// everything iterates over all batches of a single file. For a store or several segments, it skips ahead to the batches that may contain offset from.
func (m *Log) everything(from, to kafka.Offset) iter.Seq2[batch.View, error] {
	switch {
	case m.store != nil:
		return m.storeBatches(from, to)
	case m.alone:
		return fileBatches(m.checkpoints[0].path, 0)
	}
	return m.segmentBatches(from)
}

func (m *Log) storeBatches(from, to kafka.Offset) iter.Seq2[batch.View, error] {
	const chunk = 1 << 20
	return func(yield func(batch.View, error) bool) {
		end := min(to, m.store.EndOffset())
		for at := max(from, m.store.LogStart()); at < end; {
			data, err := m.store.Read(at, chunk)
			if err != nil {
				yield(nil, fmt.Errorf("%s: %w", m.Path, err))
				return
			}
			for v, err := range batch.All(data) {
				if err == nil {
					err = v.CheckCRC()
				}
				if err != nil {
					yield(nil, fmt.Errorf("%s: offset %d: %w", m.Path, at, err))
					return
				}
				if !yield(v, nil) {
					return
				}
				at = v.EndOffset()
			}
		}
	}
}

// segmentBatches reads the segments in order, starting with the last one whose base offset is at most from. It checks that there are no gaps between
// segments.
func (m *Log) segmentBatches(from kafka.Offset) iter.Seq2[batch.View, error] {
	return func(yield func(batch.View, error) bool) {
		first, _ := slices.BinarySearchFunc(m.segments, from+1, func(s logSegment, at kafka.Offset) int { return int(max(-1, min(1, s.base-at))) })
		next := kafka.NoOffset
		for _, s := range m.segments[max(0, first-1):] {
			if next != kafka.NoOffset && s.base != next {
				yield(nil, fmt.Errorf("%s starts at offset %d, but the previous segment ends at %d: a segment is missing or corrupt", s.path, s.base, next))
				return
			}
			next = s.base
			for v, err := range fileBatches(s.path, s.base) {
				if !yield(v, err) || err != nil {
					return
				}
				next = v.EndOffset()
			}
		}
	}
}

// fileBatches reads a segment or a checkpoint. Its offsets must be contiguous and must start at base, unless base is kafka.NoOffset.
func fileBatches(path string, base kafka.Offset) iter.Seq2[batch.View, error] {
	return func(yield func(batch.View, error) bool) {
		f, err := vfs.Default.Open(path)
		if err != nil {
			yield(nil, err)
			return
		}
		defer f.Close()
		next := base
		for v, err := range metadatalog.Batches(f) {
			if err == nil && next != kafka.NoOffset && v.BaseOffset() != next {
				err = fmt.Errorf("%w: the batch after offset %d starts at %d", batch.ErrCorrupt, next-1, v.BaseOffset())
			}
			if err != nil {
				yield(nil, fmt.Errorf("%s: %w", path, err))
				return
			}
			next = v.EndOffset()
			if !yield(v, nil) {
				return
			}
		}
	}
}

// IsControllerStore reports whether m is a kvorum controller's directory, as opposed to a single file or an Apache Kafka directory.
//
// Unstable: IsControllerStore is exported only for kvorum's own packages.
func IsControllerStore(m *Log) bool { return m.store != nil }
