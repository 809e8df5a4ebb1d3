package cluster

import (
	"io"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	kvfs "kvorum/internal/vfs"
)

// This file simulates the ways in which a broker stops and what remains on its disk afterward.

// kill simulates kill -9, after which the kernel still has everything that was written. If the plan does not set Resume, the next process registers
// as a new incarnation and reports its previous broker epoch.
func (b *Broker) kill() {
	b.Up = false
	b.disconnect()
	b.identity.ShutdownRequested = b.identity.ShutdownRequested || !b.w.Plan.Resume
	b.w.Tracef("broker %d is killed", b.ID)
	b.w.Event("broker killed")
}

// losePower is like kill but also loses data that was not fsynced, except for files that the kernel happened to write back.
func (b *Broker) losePower() {
	b.Up, b.poweredOff = false, true
	b.boots++
	if b.w.Chance(2) {
		b.writeBack("/")
	}
	before := b.fs
	b.fs = before.CrashClone(vfs.CrashCloneCfg{})
	if b.w.Chance(2) {
		b.tear(before, "/")
	}
	b.w.Tracef("broker %d loses power", b.ID)
	b.w.Event("broker lost power")
}

// failDisk stops a broker because its only partition disk has failed a write. Data that was not fsynced is lost, but the machine keeps running.
func (b *Broker) failDisk() {
	b.Up, b.failed = false, true
	b.fs = b.fs.CrashClone(vfs.CrashCloneCfg{})
	b.disconnect()
	b.w.Tracef("the disk of broker %d fails and the process exits", b.ID)
	b.w.Event("disk failed")
}

// writeBack makes a random subset of the files under a directory durable. It visits them in name order, because the file system's own choice would
// differ between runs.
func (b *Broker) writeBack(dir string) {
	names, err := b.fs.List(dir)
	if err != nil {
		panic(err)
	}
	slices.Sort(names)
	for _, name := range names {
		file := b.fs.PathJoin(dir, name)
		info, err := b.fs.Stat(file)
		switch {
		case err != nil:
			panic(err)
		case info.IsDir():
			b.writeBack(file)
		case b.w.Chance(3):
			syncPath(b.fs, file)
		}
	}
	if b.w.Chance(2) {
		syncPath(b.fs, dir)
	}
}

// tear simulates torn writes at the end of some segments, which leave a prefix of the unsynced bytes followed by zeros.
func (b *Broker) tear(before *vfs.MemFS, dir string) {
	names, err := b.fs.List(dir)
	if err != nil {
		panic(err)
	}
	slices.Sort(names)
	for _, name := range names {
		file := b.fs.PathJoin(dir, name)
		if info, err := b.fs.Stat(file); err == nil && info.IsDir() {
			b.tear(before, file)
		} else if strings.HasSuffix(name, ".log") && b.w.Chance(2) {
			was, is := contents(before, file), contents(b.fs, file)
			if len(was) > len(is) {
				torn := append(is, was[len(is):len(is)+b.w.Rand.IntN(len(was)-len(is))]...)
				torn = append(torn, make([]byte, len(was)-len(torn))...)
				if err := kvfs.Replace(b.fs, file, torn); err != nil {
					panic(err)
				}
				b.w.Event("segment torn")
			}
		}
	}
}

// contents returns a file's bytes, or nil if the file does not exist.
func contents(fs vfs.FS, name string) []byte {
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

// BeginShutdown starts a controlled shutdown with an immediate heartbeat. It returns false if the broker is down or already shutting down.
func (b *Broker) BeginShutdown() bool {
	if !b.Up || b.stopping {
		return false
	}
	b.stopping, b.heartbeatDue = true, 0
	b.heartbeatWait.Cancel()
	return true
}

// stopped ends the process after a controlled shutdown.
func (b *Broker) stopped() {
	for _, p := range b.Replicas {
		if err := p.Log.Close(); err != nil {
			panic(err)
		}
		b.checkpoints[p.Name] = checkpoint{p.Log.HighWatermark(), p.Log.LogEnd()}
	}
	b.Up, b.clean, b.unsynced = false, true, 0
	b.disconnect()
	b.w.Tracef("broker %d has shut down cleanly", b.ID)
	b.w.Event("controlled shutdown")
}
