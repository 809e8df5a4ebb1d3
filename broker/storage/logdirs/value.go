package logdirs

import (
	"errors"
	"fmt"
	iofs "io/fs"
	"path/filepath"
	"slices"

	"kvorum/broker/storage/internal/importer"
	"kvorum/broker/storage/internal/journal"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/vfs"
)

// value is the sidecar.Value of a log directory.
type value struct {
	journal.Value
	env *environment
	dir *directory
}

func (env *environment) valueIn(dir *directory, key sidecar.Key) value {
	return value{journal.Value{Journal: dir.journal, Key: key}, env, dir}
}

// Store implements sidecar.Value.
func (v value) Store(content any) error {
	return v.write(func() error { return v.Value.Store(content) })
}

// SetRows implements sidecar.Rows.
func (v value) SetRows(rows map[string]string) error {
	return v.write(func() error { return v.Value.SetRows(rows) })
}

func (v value) write(store func() error) error {
	err := v.dir.offline()
	switch {
	case err != nil:
	case !v.dir.takenOver.Load(): // The next start would import the files of an earlier release again, and so undo the change.
		err = errors.New("the disk is too full to import the directory")
	default:
		if err = store(); vfs.NoSpace(err) && v.dir.disk != nil {
			v.dir.disk.Refresh() // This releases the reserve.
			err = store()
		}
		v.env.checkFsync(v.dir, err)
	}
	if err != nil {
		return fmt.Errorf("store %s in the journal of %s: %w", v.Key, v.dir.Path, err)
	}
	return nil
}

// Value returns a value in the journal of a log directory. The path must be one of log.dirs.
func (d *Dirs) Value(logDir string, key sidecar.Key) sidecar.Value { return d.valueAt(logDir, key) }

// Rows is like Value for rows.
func (d *Dirs) Rows(logDir string, key sidecar.Key) sidecar.Rows { return d.valueAt(logDir, key) }

func (d *Dirs) valueAt(logDir string, key sidecar.Key) value {
	return d.valueIn(d.dirs[slices.IndexFunc(d.dirs, func(dir *directory) bool { return filepath.Clean(dir.Path) == filepath.Clean(logDir) })], key)
}

// Values returns a value for each online log directory, in the order of log.dirs.
func (d *Dirs) Values(key sidecar.Key) (all []sidecar.Value) {
	for dir := range d.online {
		all = append(all, d.valueIn(dir, key))
	}
	return all
}

// table is a sidecar.Table. Its rows are in the directory that was the first online one at the last write, and the value under its own key is that time.
type table struct {
	dirs *Dirs
	key  sidecar.Key
}

// Table returns a table that moves to another log directory when one fails.
func (d *Dirs) Table(key sidecar.Key) sidecar.Table { return table{d, key} }

// latest returns the directory that was written last, and when.
func (t table) latest() (v value, writtenMs int64) {
	v = t.dirs.valueIn(t.dirs.firstOnline(), t.key)
	for _, dir := range t.dirs.dirs {
		var ms int64
		if other := t.dirs.valueIn(dir, t.key); other.Load(&ms) == nil && ms > writtenMs {
			v, writtenMs = other, ms
		}
	}
	return v, writtenMs
}

// Rows implements sidecar.Table.
func (t table) Rows() (rows []string, lost bool) {
	v, _ := t.latest()
	return v.Rows(), t.dirs.firstOnline().journal.ValuesLost
}

// StoreRows implements sidecar.Table.
func (t table) StoreRows(rows map[string]string) error {
	_, previousMs := t.latest()
	v := t.dirs.valueIn(t.dirs.firstOnline(), t.key)
	return v.write(func() error { return v.StoreRows(rows, max(t.dirs.wallMs(), previousMs+1)) })
}

// firstOnline returns the first online directory, or an offline one if there is none.
func (d *Dirs) firstOnline() *directory {
	return d.dirs[max(0, slices.IndexFunc(d.dirs, func(dir *directory) bool { return dir.offline() == nil }))]
}

// ValueIn decodes a value of a log directory that need not be open, and changes nothing if there is none.
func ValueIn(fs vfs.FS, logDir string, key sidecar.Key, into any) error {
	j, err := journal.Read(fs, logDir)
	if err != nil {
		return err
	}
	return journal.Value{Journal: j, Key: key}.Load(into)
}

// endIncarnation keeps the broker from resuming its incarnation if a journal has lost its values, because its leaders then do not know which replicas they
// must wait for, or if Apache Kafka has run since. It must precede the first write of the journal, which removes the evidence.
func (d *Dirs) endIncarnation(dir *directory) error {
	files := d.sidecars(dir)
	if _, err := d.o.FS.Stat(files.At(sidecar.Incarnation.Name)); !dir.journal.ValuesLost && !dir.journal.ByKafka || errors.Is(err, iofs.ErrNotExist) {
		return nil
	}
	if dir.journal.ValuesLost {
		d.o.Logger.Warn("the journal has lost the pending ISR changes, so the broker must register again", "path", dir.Path)
	}
	return files.RemoveDurably(sidecar.Incarnation.Name)
}

// ImportMetadataDir moves the values that an earlier release has left in metadata.log.dir to the first online log directory. It must precede their use, and
// after an error they must not be used: the next start would import producer IDs that were handed out since.
func (d *Dirs) ImportMetadataDir(path string) error {
	names, err := d.o.FS.List(path)
	names = slices.DeleteFunc(names, func(name string) bool { return !importer.ObsoleteInMetadataDir(name) })
	dir := d.firstOnline()
	if err != nil || len(names) == 0 || dir.offline() != nil {
		return err
	}
	values, unreadable := importer.ReadBrokerValues(d.o.FS, path)
	if len(unreadable) > 0 {
		d.o.Logger.Warn("ignoring unreadable files of an earlier release", "path", path, "values", unreadable)
	}
	dir.journal.Import(values)
	d.journalWritten(dir, dir.journal.Rewrite()) // The loss of these values is harmless, so a full disk does not stop the broker.
	for _, name := range names {
		err = errors.Join(err, sidecar.Dir{FS: d.o.FS, Path: path}.RemoveDurably(name))
	}
	return err
}

// AwaitsImport reports whether a file of metadata.log.dir is one that ImportMetadataDir converts.
func AwaitsImport(name string) bool { return importer.ObsoleteInMetadataDir(name) }
