//go:build linux

package powerloss

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/internal/vfs"
)

// Removing the journal's link to a file changes the file's inode change time. Neither an fsync nor a power loss does that on a real disk, and a broker would
// take the file for a restored copy. The journal therefore has a symbolic link for each such inode, whose text is the new and the previous time, and Stat
// reports the previous one.

func changeTimesPath(journal string, info fs.FileInfo) string {
	return filepath.Join(journal, changeTimesDir, fmt.Sprint(info.Sys().(*syscall.Stat_t).Ino))
}

// removeInode removes the directory in which the journal holds a file.
func removeInode(dir string) error {
	f, err := os.Open(filepath.Join(dir, linkName))
	if errors.Is(err, os.ErrNotExist) {
		return os.RemoveAll(dir)
	} else if err != nil {
		return err
	}
	defer f.Close() // opened read-only
	before, err1 := f.Stat()
	err2 := os.RemoveAll(dir)
	after, err3 := f.Stat()
	if err := errors.Join(err1, err2, err3); err != nil {
		return err
	}
	path := changeTimesPath(filepath.Dir(filepath.Dir(dir)), after)
	return errors.Join(os.RemoveAll(path), os.Symlink(fmt.Sprint(vfs.ChangedNs(after), vfs.ChangedNs(before)), path))
}

// Stat describes a file without the changes that only the journal has made.
func (s *FS) Stat(path string) (pebblevfs.FileInfo, error) {
	info, err := s.FS.Stat(path)
	if err != nil {
		return nil, err
	}
	text, _ := os.Readlink(changeTimesPath(s.dir, info)) // Most files have no entry.
	var after, before int64
	if _, err := fmt.Sscan(text, &after, &before); err == nil && after == vfs.ChangedNs(info) {
		info.Sys().(*syscall.Stat_t).Ctim = syscall.NsecToTimespec(before)
	}
	return info, nil
}
