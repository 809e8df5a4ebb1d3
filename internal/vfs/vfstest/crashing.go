// Package vfstest provides an in-memory file system for the crash tests of partition logs and log directories.
package vfstest

import (
	"fmt"
	"math/rand/v2"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Crashing is a file system that takes crash images at every rename and removal, as a power loss at that point would leave the disk.
type Crashing struct {
	vfs.FS
	Images []*vfs.MemFS
	At     []string // At[i] describes when Images[i] was taken.
	mem    *vfs.MemFS
}

// NewCrashing wraps a file system from vfs.NewCrashableMem.
func NewCrashing(mem *vfs.MemFS) *Crashing { return &Crashing{FS: mem, mem: mem} }

// TakeImages takes three images, which keep none, half and all of the unsynced data.
func (c *Crashing) TakeImages(what string) {
	for percent := range 3 {
		seed := rand.New(rand.NewPCG(uint64(len(c.Images)), 7))
		c.Images = append(c.Images, c.mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 50 * percent, RNG: seed}))
		c.At = append(c.At, fmt.Sprintf("%s, %d%% of unsynced data", what, 50*percent))
	}
}

// Rename takes images before and after the rename.
func (c *Crashing) Rename(from, to string) error {
	c.TakeImages("before " + to)
	err := c.FS.Rename(from, to)
	c.TakeImages("after " + to)
	return err
}

// Remove takes images before the removal.
func (c *Crashing) Remove(name string) error {
	c.TakeImages("before the removal of " + name)
	return c.FS.Remove(name)
}
