package wal

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"kvorum/broker/storage/internal/filecache"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/vfs"
)

// ErrCorrupt means that a commit that was durable cannot be read. A torn last commit is not corruption, because nothing was acknowledged for it.
var ErrCorrupt = errors.New("the write-ahead log is corrupt")

// ReplayOptions configures Replay.
type ReplayOptions struct {
	// DryRun changes nothing.
	DryRun bool
	// SkipCorrupt replays only the entries that follow the last corruption, because the unreadable part may have canceled any earlier entry. The WAL files
	// are moved to the log directory, with the prefix SetAsidePrefix.
	SkipCorrupt bool
}

// SetAsidePrefix starts the names of corrupt WAL files that were set aside.
var SetAsidePrefix = sidecar.CorruptWAL.With("")

// Report is the result of Replay.
type Report struct {
	// Marked is true if the log directory had a WAL or a part of its mark.
	Marked bool
	// Corrupt is true if a part of the WAL is unreadable.
	Corrupt bool
	// Entries counts the entries that applied to a segment. Restored counts those that the segment lacked, and RestoredBytes is their size.
	Entries, Restored, RestoredBytes int64
	// Unmatched counts the entries whose segment is missing, is too short, or belongs to another topic. A power loss leaves such entries only for records
	// that were never acknowledged.
	Unmatched int64
	// Skipped counts the readable entries that ReplayOptions.SkipCorrupt left out. SetAside lists the paths of the WAL files in that case.
	Skipped  int64
	SetAside []string
	// Missing has the offsets of the readable records that a corruption kept from being restored, by partition directory. Records in the unreadable part of
	// the WAL are unknown, so more may be missing.
	Missing map[string]OffsetRange
}

// Replay writes the entries of a log directory's WAL to their segments, fsyncs the segments, and removes the WAL and its mark. The caller must have locked
// the log directory, and must not have opened any of its logs. Replay can be interrupted and repeated. It holds one WAL file in memory at a time.
func Replay(fsys vfs.FS, logDir string, o ReplayOptions) (Report, error) {
	r := &replay{
		fs: fsys, logDir: logDir, dir: fsys.PathJoin(logDir, DirName), o: o,
		released: map[string]int64{}, segments: map[string][]*replayedSegment{}, open: filecache.New(fsys, maxOpenSegments),
		report: Report{Missing: map[string]OffsetRange{}},
	}
	err := r.run()
	if err != nil {
		err = fmt.Errorf("replay the write-ahead log of %s: %w", logDir, err)
	}
	return r.report, err
}

// replay is the state of Replay. It numbers the records from 1 in the order in which they were written.
type replay struct {
	fs          vfs.FS
	logDir, dir string
	o           ReplayOptions
	files       []fileID
	// released has the number of each log's last release record.
	released map[string]int64
	// corruption is the last corruption, and beforeCorruption is the number of the last record before it.
	corruption       error
	beforeCorruption int64
	segments         map[string][]*replayedSegment // by partition directory
	open             *filecache.Cache
	report           Report
}

// maxOpenSegments limits the file descriptors of a replay.
const maxOpenSegments = 256

func (r *replay) run() error {
	if !r.o.DryRun {
		if err := removeObsoleteMarks(r.fs, r.logDir); err != nil {
			return err
		}
	}
	if err := r.list(); err != nil || !r.report.Marked {
		return err
	}
	if err := r.scan(r.collect); err != nil {
		return err
	}
	if r.report.Corrupt = r.corruption != nil; r.report.Corrupt && !r.o.SkipCorrupt {
		return r.corruption
	}
	err := r.eachSegment(func(s *replayedSegment) error { return s.prepare(r.o.DryRun) })
	if err == nil {
		err = r.scan(r.apply)
	}
	if err := errors.Join(err, r.eachSegment((*replayedSegment).finish)); err != nil || r.o.DryRun {
		return err
	}
	if r.corruption != nil {
		if err := r.setAside(); err != nil {
			return err
		}
	}
	if err := removeFiles(r.fs, r.dir, r.files); err != nil {
		return err
	}
	return removeMark(r.fs, r.logDir)
}

// list finds the mark and the WAL files.
func (r *replay) list() error {
	names, err := r.fs.List(r.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	r.report.Marked = err == nil
	slices.Sort(names)
	for _, name := range names {
		if id, ok := parseFileName(name); ok {
			r.files = append(r.files, id)
		} else if strings.HasSuffix(name, fileSuffix) {
			return fmt.Errorf("%q has an unknown format; use the kvorum version that wrote it", r.fs.PathJoin(r.dir, name))
		}
	}
	return nil
}

// maxReadBytes limits the memory for a WAL file that another program has enlarged.
const maxReadBytes = 2 * defaultFileBytes

// scan visits every readable record. A commit is written only after the previous one is durable, so a frame that follows a missing one proves corruption.
func (r *replay) scan(visit func(number int64, rec *record) error) error {
	var number int64
	var last Commit
	for i, id := range r.files {
		path := r.fs.PathJoin(r.dir, id.name())
		content, err := vfs.ReadStart(r.fs, path, maxReadBytes)
		if err != nil {
			return err
		}
		corrupt := func(f frame, what string) {
			r.corruption = fmt.Errorf("%w: %s at position %d of %s", ErrCorrupt, what, f.position, path)
			r.beforeCorruption = max(r.beforeCorruption, number)
		}
		for f := range frames(content, id.salt) {
			if last == 0 && (i > 0 || f.position > 0) || last != 0 && f.number != last+1 {
				corrupt(f, "a commit is missing before the one")
			}
			last = f.number
			for rest := f.records; len(rest) > 0; {
				rec, after, ok := decodeRecord(rest)
				if !ok {
					corrupt(f, "invalid record in the commit")
					break
				}
				number, rest = number+1, after
				if err := visit(number, &rec); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// collect finds the segments of the entries that are not canceled.
func (r *replay) collect(number int64, rec *record) error {
	if rec.kind == releaseRecord {
		r.released[rec.Log] = number
		delete(r.segments, rec.Log)
		return nil
	}
	if r.segment(&rec.Entry) == nil {
		path := segmentPath(r.fs, r.logDir, rec.Log, rec.Segment)
		r.segments[rec.Log] = append(r.segments[rec.Log], &replayedSegment{
			File: r.open.File(path), base: rec.Segment, topicID: rec.TopicID, from: rec.Position,
		})
	}
	return nil
}

// segment returns the segment of an entry, or nil if it has not been collected.
func (r *replay) segment(e *Entry) *replayedSegment {
	for _, s := range slices.Backward(r.segments[e.Log]) {
		if s.base == e.Segment {
			return s
		}
	}
	return nil
}

// eachSegment calls f for all segments concurrently, because thousands of them may need an fsync.
func (r *replay) eachSegment(f func(*replayedSegment) error) error {
	var g errgroup.Group
	g.SetLimit(maxWorkers)
	for _, log := range slices.Sorted(maps.Keys(r.segments)) {
		for _, s := range r.segments[log] {
			g.Go(func() error { return f(s) })
		}
	}
	return g.Wait()
}

func (r *replay) apply(number int64, rec *record) error {
	if rec.kind != appendRecord || number < r.released[rec.Log] {
		return nil
	}
	s := r.segment(&rec.Entry)
	if number <= r.beforeCorruption {
		r.report.Skipped++
		r.noteMissing(s, &rec.Entry)
		return nil
	}
	if s == nil || !s.usable || rec.Position > s.size {
		r.report.Unmatched++
		r.noteMissing(s, &rec.Entry)
		return nil
	}
	r.report.Entries++
	restored, err := s.restore(&rec.Entry, r.o.DryRun)
	if restored {
		r.report.Restored++
		r.report.RestoredBytes += int64(len(rec.Data))
	}
	return err
}

// setAside moves the WAL files to the log directory, oldest first. Both implementations ignore unknown files there.
func (r *replay) setAside() error {
	for _, id := range r.files {
		to := r.fs.PathJoin(r.logDir, SetAsidePrefix+id.name())
		if err := r.fs.Rename(r.fs.PathJoin(r.dir, id.name()), to); err != nil {
			return err
		}
		if err := errors.Join(vfs.SyncDir(r.fs, r.logDir), vfs.SyncDir(r.fs, r.dir)); err != nil {
			return err
		}
		r.report.SetAside = append(r.report.SetAside, to)
	}
	return nil
}
