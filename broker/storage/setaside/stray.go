package setaside

import (
	"errors"
	"io"
	"math"

	"kvorum/broker/deletion"
	"kvorum/broker/storage"
	"kvorum/broker/storage/checkpoint"
	"kvorum/broker/storage/internal/batchscan"
	"kvorum/broker/storage/internal/importer"
	"kvorum/broker/storage/internal/index"
	"kvorum/broker/storage/internal/logfile"
	"kvorum/broker/storage/internal/manifest"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// A stray may be the only copy of its records, and opening a log can truncate it. The functions in this file only read.

// InspectStray completes the description of the stray log at a.Path from its files. a.Stray must not be nil.
func InspectStray(fs vfs.FS, a *storage.SetAside) error {
	s := a.Stray
	s.Readable, s.LastEpoch, s.HighestEpoch = false, kafka.NoEpoch, kafka.NoEpoch
	names, err := fs.List(a.Path)
	if err != nil {
		return err
	}
	if a.Bytes, err = storage.SizeIn(fs, a.Path); err != nil {
		return err
	}
	if a.TopicID, _, err = checkpoint.ReadTopicID(fs, a.Path); err != nil && !errors.Is(err, checkpoint.ErrCorrupt) {
		return err
	}
	m, err := importer.Peek(fs, a.Path, names)
	if err != nil {
		return err
	}
	_, startFile := m.Origin()
	s.Tiered = m.Tiering() == manifest.Tiered || startFile != kafka.NoOffset
	s.Mirrored = m.Mirrored()
	if state, ok := m.Deletions(); ok { // As when a log is opened, its deletion state takes precedence over the checkpoint.
		a.StartOffset = state.Start
	}
	bases := logfile.Offsets(names, logfile.Log)
	if a.EndOffset = a.StartOffset; len(bases) > 0 {
		a.StartOffset, a.EndOffset = max(a.StartOffset, bases[0]), bases[len(bases)-1]
	}
	s.Readable = true
	for i := len(bases) - 1; i >= 0 && s.Readable && s.LastEpoch == kafka.NoEpoch; i-- {
		last, found, err := lastBatch(fs, a.Path, bases[i])
		if s.Readable = err == nil; err != nil && !batchscan.IsCorrupt(err) {
			return err
		}
		if found {
			a.EndOffset, s.LastEpoch = last.Last+1, max(last.Epoch, 0)
		}
	}
	s.HighestEpoch, a.Committed = s.LastEpoch, a.HighWatermark > a.StartOffset
	epochs, err := checkpoint.ReadEpochs(fs, a.Path)
	if errors.Is(err, checkpoint.ErrCorrupt) {
		return nil
	}
	if err != nil {
		return err
	}
	if latest, ok := epochs.Latest(); ok {
		s.HighestEpoch = max(s.HighestEpoch, latest.Epoch)
	}
	return nil
}

// lastBatch returns the last readable batch header of a segment. It starts at the last index entry, and at the first batch if that entry is wrong.
func lastBatch(fs vfs.FS, dir string, base kafka.Offset) (last batchscan.Header, found bool, err error) {
	scan := func(position int64) (last batchscan.Header, found bool, _ error) {
		for h, err := range batchscan.EachInFile(fs, fs.PathJoin(dir, logfile.Name(base, logfile.Log)), position) {
			if err != nil {
				return last, found, err
			}
			last, found = h, true
		}
		return last, found, nil
	}
	entries, _ := logfile.Read(fs, fs.PathJoin(dir, logfile.Name(base, logfile.Index))) // The index only shortens the scan.
	if from := index.LookupIn(entries, base, math.MaxInt64).Position; from > 0 {
		if last, found, err = scan(from); found && err == nil {
			return last, true, nil
		}
	}
	return scan(0)
}

// ReadStray returns up to maxBytes of the concatenated segments in dir, starting at a byte position. The result may end inside a batch, and is empty only
// at the end.
func ReadStray(fs vfs.FS, dir string, position, maxBytes int64) ([]byte, error) {
	names, err := fs.List(dir)
	if err != nil {
		return nil, err
	}
	for _, base := range logfile.Offsets(names, logfile.Log) {
		path := fs.PathJoin(dir, logfile.Name(base, logfile.Log))
		info, err := fs.Stat(path)
		if err != nil {
			return nil, err
		}
		if position >= info.Size() {
			position -= info.Size()
			continue
		}
		f, err := fs.Open(path)
		if err != nil {
			return nil, err
		}
		data := make([]byte, min(maxBytes, info.Size()-position))
		_, err = io.ReadFull(io.NewSectionReader(f, position, int64(len(data))), data)
		return data, errors.Join(err, f.Close())
	}
	return nil, nil
}

// MeasureStrayPrefix describes the records that the stray log in dir has below an offset. It reads every batch header below that offset.
func MeasureStrayPrefix(fs vfs.FS, dir string, end kafka.Offset) (p deletion.StrayPrefix, _ error) {
	names, err := fs.List(dir)
	if err != nil {
		return p, err
	}
	for _, base := range logfile.Offsets(names, logfile.Log) {
		if err := measureSegment(fs, fs.PathJoin(dir, logfile.Name(base, logfile.Log)), end, &p); err != nil {
			return p, err
		}
	}
	return p, nil
}

// measureSegment adds one segment to p. The file's modification time stands for the arrival of its records.
func measureSegment(fs vfs.FS, path string, end kafka.Offset, p *deletion.StrayPrefix) error {
	info, err := fs.Stat(path)
	if err != nil {
		return err
	}
	for h, err := range batchscan.EachInFile(fs, path, 0) {
		if err != nil {
			return err
		}
		if h.Base >= end {
			p.LaterBytes += info.Size() - h.Position
			break
		}
		p.WrittenMs = max(p.WrittenMs, h.MaxTimestamp, info.ModTime().UnixMilli())
	}
	return nil
}
