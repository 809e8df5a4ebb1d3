package diskspace

import (
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"syscall"
)

// ReserveFile is the name of the file that reserves disk space (docs/internals/formats/reserve.md).
const ReserveFile = "kvorum-reserve"

// reserve is the file that reserves disk space in a directory.
type reserve struct {
	path string
	// held is the file's size, and known reports whether the file exists. An empty file means that the reserve was released because the disk was full.
	held  int64
	known bool
}

// openReserve reads the state of any reserve file left by an earlier process.
func openReserve(dir string) (reserve, error) {
	r := reserve{path: filepath.Join(dir, ReserveFile)}
	info, err := os.Stat(r.path)
	if errors.Is(err, fs.ErrNotExist) {
		return r, nil
	} else if err != nil {
		return r, err
	}
	r.held, r.known = info.Size(), true
	return r, nil
}

// resize sets the file to size bytes, all allocated. If there is not enough space, the file is left unchanged.
func (r *reserve) resize(size int64) error {
	f, err := os.OpenFile(r.path, os.O_RDWR|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	defer f.Close()
	if size > r.held {
		err = fill(f, size)
	}
	if err != nil {
		err = fmt.Errorf("reserve %d bytes in %s: %w", size, r.path, err)
		if !r.known { // an empty file would indicate that the disk was full
			return errors.Join(err, os.Remove(r.path))
		}
		return errors.Join(err, f.Truncate(r.held))
	}
	if err := f.Truncate(size); err != nil {
		return err
	}
	r.held, r.known = size, true
	return nil
}

// remove deletes the file of a disabled reserve.
func (r *reserve) remove() error {
	if !r.known {
		return nil
	}
	if err := os.Remove(r.path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	r.held, r.known = 0, false
	return nil
}

// fill makes f occupy size bytes on disk. If the file system cannot preallocate, fill writes random data, which does not compress.
func fill(f *os.File, size int64) error {
	err := allocate(f, size)
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		return err
	}
	if err == nil {
		if has, err := allocated(f); err == nil && has >= size {
			return nil
		}
	}
	noise := rand.NewChaCha8([32]byte{1})
	piece := make([]byte, 1<<20)
	for at := int64(0); at < size; at += int64(len(piece)) {
		_, _ = noise.Read(piece) // never fails
		if _, err := f.WriteAt(piece[:min(size-at, int64(len(piece)))], at); err != nil {
			return err
		}
	}
	return f.Sync()
}
