//go:build linux

package brokers

import (
	"io"
	"os"
	"path/filepath"
	"sync"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/internal/vfs"
)

// mounts replaces vfs.Default. It passes each call to the file system that is mounted at the path, so that the brokers in one process have separate disks.
type mounts struct {
	vfs.FS          // the operating system's
	byDir  sync.Map // directory to vfs.FS
}

func (m *mounts) mount(dir string, fs vfs.FS) { m.byDir.Store(dir, fs) }
func (m *mounts) unmount(dir string)          { m.byDir.Delete(dir) }

func (m *mounts) at(path string) vfs.FS {
	for ; path != filepath.Dir(path); path = filepath.Dir(path) {
		if fs, ok := m.byDir.Load(path); ok {
			return fs.(vfs.FS)
		}
	}
	return m.FS
}

func (m *mounts) Create(path string, c pebblevfs.DiskWriteCategory) (vfs.File, error) {
	return m.at(path).Create(path, c)
}

func (m *mounts) Open(path string, o ...pebblevfs.OpenOption) (vfs.File, error) {
	return m.at(path).Open(path, o...)
}

func (m *mounts) OpenReadWrite(path string, c pebblevfs.DiskWriteCategory, o ...pebblevfs.OpenOption) (vfs.File, error) {
	return m.at(path).OpenReadWrite(path, c, o...)
}

func (m *mounts) ReuseForWrite(from, to string, c pebblevfs.DiskWriteCategory) (vfs.File, error) {
	return m.at(to).ReuseForWrite(from, to, c)
}

func (m *mounts) GetDiskUsage(path string) (pebblevfs.DiskUsage, error) {
	return m.at(path).GetDiskUsage(path)
}

func (m *mounts) OpenDir(path string) (vfs.File, error) { return m.at(path).OpenDir(path) }
func (m *mounts) Link(from, to string) error            { return m.at(to).Link(from, to) }
func (m *mounts) Rename(from, to string) error          { return m.at(to).Rename(from, to) }
func (m *mounts) Remove(path string) error              { return m.at(path).Remove(path) }
func (m *mounts) RemoveAll(path string) error           { return m.at(path).RemoveAll(path) }
func (m *mounts) MkdirAll(path string, mode os.FileMode) error {
	return m.at(path).MkdirAll(path, mode)
}
func (m *mounts) Lock(path string) (io.Closer, error)          { return m.at(path).Lock(path) }
func (m *mounts) List(path string) ([]string, error)           { return m.at(path).List(path) }
func (m *mounts) Stat(path string) (pebblevfs.FileInfo, error) { return m.at(path).Stat(path) }
func (m *mounts) PlaceOf(path string) (vfs.Place, error)       { return vfs.PlaceOf(m.at(path), path) }
