package logdirs

import (
	"errors"
	"io/fs"
	"slices"

	"kvorum/broker/storage/sidecar"
	"kvorum/internal/release"
	"kvorum/internal/vfs"
)

// releaseMarks returns the empty files that require a release. Every earlier release parses the names as two copies of one partition, and fails
// to start with an error that shows the name. Apache Kafka ignores files in a log directory.
func releaseMarks(r release.Release) []string {
	prefix := sidecar.ReleaseMark.With((r - 1).String())
	return []string{prefix + "-0", prefix + "-00"}
}

// knownMarks holds the marks that this release satisfies. The mark of a later release stops this one in the same way. The marks that require
// release.Oldest are only ever removed.
var knownMarks = func() (all []string) {
	for r := release.Oldest; r <= release.Current; r++ {
		all = append(all, releaseMarks(r)...)
	}
	return all
}()

// RequireRelease durably marks the online log directories so that no release before r starts on them. note tells the operator why. If lower is
// true, it also removes the marks that r does not need. After an error, the caller should try again. Calls must not be concurrent.
func (d *Dirs) RequireRelease(r release.Release, note string, lower bool) (failed error) {
	for _, dir := range d.dirs {
		if dir.offline() != nil {
			continue
		}
		if err := d.requireRelease(dir, r, note, lower); err != nil {
			d.diskError(dir, err)
			failed = errors.Join(failed, err)
		}
	}
	return failed
}

func (d *Dirs) requireRelease(dir *directory, r release.Release, note string, lower bool) error {
	changed := false
	for _, name := range knownMarks {
		path := d.o.FS.PathJoin(dir.Path, name)
		_, err := d.o.FS.Stat(path)
		switch wanted := r > release.Oldest && slices.Contains(releaseMarks(r), name); {
		case wanted && errors.Is(err, fs.ErrNotExist):
			changed, err = true, d.sidecars(dir, "").Create(name)
		case !wanted && err == nil && lower:
			changed, err = true, d.o.FS.Remove(path)
		case errors.Is(err, fs.ErrNotExist):
			err = nil
		}
		if err != nil {
			return err
		}
	}
	if changed {
		if err := vfs.SyncDir(d.o.FS, dir.Path); err != nil {
			return err
		}
	}
	path := d.o.FS.PathJoin(dir.Path, sidecar.RequiredRelease.Name)
	if r > release.Oldest {
		return vfs.Replace(d.o.FS, path, []byte(note))
	}
	if _, err := d.o.FS.Stat(path); err == nil && lower {
		return d.o.FS.Remove(path)
	}
	return nil
}
