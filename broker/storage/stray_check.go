package storage

import (
	"errors"
	"fmt"
	"slices"

	"kvorum/broker/storage/internal/logfile"
	"kvorum/broker/storage/internal/manifest"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/vfs"
)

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
