// Package powerloss determines what remains on a simulated disk after a power loss.
package powerloss

import (
	"io"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/integration/sim/internal/sched"
	kvfs "kvorum/internal/vfs"
)

// Apply returns the disk after a power loss. Data that was not fsynced is lost, except for files that the kernel happened to write back.
func Apply(s *sched.Scheduler, before *vfs.MemFS) *vfs.MemFS {
	if s.Chance(2) {
		writeBack(s, before, "/")
	}
	after := before.CrashClone(vfs.CrashCloneCfg{})
	if s.Chance(2) {
		tear(s, before, after, "/")
	}
	return after
}

// writeBack makes a random subset of the files under a directory durable. It visits them in name order, because the file system's own choice would
// differ between runs.
func writeBack(s *sched.Scheduler, fs vfs.FS, dir string) {
	names, err := fs.List(dir)
	if err != nil {
		panic(err)
	}
	slices.Sort(names)
	for _, name := range names {
		file := fs.PathJoin(dir, name)
		info, err := fs.Stat(file)
		switch {
		case err != nil:
			panic(err)
		case info.IsDir():
			writeBack(s, fs, file)
		case s.Chance(3):
			Sync(fs, file)
		}
	}
	if s.Chance(2) {
		Sync(fs, dir)
	}
}

// tear simulates torn writes at the end of some segments, which leave a prefix of the unsynced bytes followed by zeros.
func tear(s *sched.Scheduler, before, after vfs.FS, dir string) {
	names, err := after.List(dir)
	if err != nil {
		panic(err)
	}
	slices.Sort(names)
	for _, name := range names {
		file := after.PathJoin(dir, name)
		if info, err := after.Stat(file); err == nil && info.IsDir() {
			tear(s, before, after, file)
		} else if strings.HasSuffix(name, ".log") && s.Chance(2) {
			was, is := Contents(before, file), Contents(after, file)
			if len(was) > len(is) {
				torn := append(is, was[len(is):len(is)+s.Rand.IntN(len(was)-len(is))]...)
				torn = append(torn, make([]byte, len(was)-len(torn))...)
				if err := kvfs.Replace(after, file, torn); err != nil {
					panic(err)
				}
				s.Event("segment torn")
			}
		}
	}
}

// Sync makes a file or a directory durable.
func Sync(fs vfs.FS, name string) {
	f, err := fs.OpenDir(name)
	if err == nil {
		err = f.Sync()
	}
	if err != nil {
		panic(err)
	}
	_ = f.Close()
}

// Contents returns a file's bytes, or nil if the file does not exist.
func Contents(fs vfs.FS, name string) []byte {
	f, err := fs.Open(name)
	if err != nil {
		return nil
	}
	defer f.Close()
	data, err := io.ReadAll(f)
	if err != nil {
		panic(err)
	}
	return data
}
