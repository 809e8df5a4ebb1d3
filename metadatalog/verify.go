package metadatalog

import (
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/cockroachdb/pebble/v2"
	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/metadatalog/nodedir"
)

// Verify reads the store in dir from the device, as a restart would, and returns the offsets that it finds. It takes no lock and writes nothing, so
// the store may be open. A concurrent flush or compaction can cause an error, which is conclusive only if it repeats.
func Verify(dir string) (start, end kafka.Offset, err error) {
	s, err := verifyCurrent(deviceFS{vfs.Default}, dir)
	return s.start, s.end, err
}

func verifyIfExists(fsys vfs.FS, dir string) error {
	if _, err := fsys.Stat(fsys.PathJoin(dir, currentFile)); errors.Is(err, fs.ErrNotExist) {
		return nil // createCurrent rejects a database that has lost this file.
	}
	_, err := verifyCurrent(fsys, dir)
	return err
}

// verifyCurrent checks the current database without modifying it. Opening a corrupt database for writing could delete its intact files.
func verifyCurrent(fsys vfs.FS, dir string) (state, error) {
	e, err := openReadOnly(fsys, dir, newPebbleLog(Options{}))
	if errors.Is(err, ErrLocked) || errors.Is(err, errNewerFormat) {
		return state{}, err
	} else if err != nil {
		return state{}, nodedir.AsCorrupt(err)
	}
	defer func() { _ = e.close() }() // Nothing was written.
	if err := guard(func() error { return verifyBatches(e) }); err != nil {
		return state{}, nodedir.AsCorrupt(fmt.Errorf("read metadata store %s: %w", e.dir, err))
	}
	return e.state, nil
}

// verifyBatches checks that the log has no gap. Pebble verifies the checksums of the blocks, but does not notice that a whole file was dropped.
func verifyBatches(e *engine) error {
	it, err := opened(e).NewIter(&pebble.IterOptions{LowerBound: []byte{tableBatch}, UpperBound: []byte{tableBatch + 1}})
	if err != nil {
		return err
	}
	defer it.Close()
	next, size := e.state.start, int64(0)
	for valid := it.First(); valid; valid = it.Next() {
		v, err := storedBatch(it.Key(), it.Value())
		if err != nil {
			return err
		}
		if v.BaseOffset() != next {
			return fmt.Errorf("%w: expected offset %d, found offset %d", ErrCorrupt, next, v.BaseOffset())
		}
		next, size = v.EndOffset(), size+int64(len(v))
	}
	if it.Error() == nil && size != e.state.bytes {
		return fmt.Errorf("%w: the size of its batches differs from the recorded size", ErrCorrupt)
	}
	return it.Error()
}

// deviceFS bypasses the page cache and the lock of a database.
type deviceFS struct{ vfs.FS }

// Lock does not open the lock file, because closing it would release this process's lock.
func (deviceFS) Lock(string) (io.Closer, error) { return io.NopCloser(nil), nil }

// Open implements vfs.FS.
func (d deviceFS) Open(name string, options ...pebblevfs.OpenOption) (vfs.File, error) {
	f, err := d.FS.Open(name, options...)
	if err == nil {
		vfs.DropCache(f, 0)
	}
	return f, err
}
