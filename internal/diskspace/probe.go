package diskspace

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"time"

	"kvorum/internal/clock"
)

const (
	// probeInterval is how often an idle disk is probed.
	probeInterval = 5 * time.Second
	// probeBytes is one page, so that the kernel need not read the block before it writes.
	probeBytes = 4096
	// probeFileName is the name that the probe's file has for an instant on a file system without unnamed files.
	probeFileName = "kvorum-probe"
)

// probeFile is the target of a disk's probes. It has no name, so it is invisible to other programs and disappears with the process. It stays open
// and is overwritten in place, so a probe needs neither free space nor a journal commit, which could wait for the data of other files.
type probeFile struct {
	dir  string
	file *os.File // nil until it has been created
	page [probeBytes]byte
}

// write writes one page to the device.
func (p *probeFile) write() (err error) {
	if p.file == nil {
		if p.file, err = createUnnamed(p.dir); err != nil {
			return err
		}
	}
	p.page[0]++ // some file systems skip a write that changes nothing
	_, err = p.file.WriteAt(p.page[:], 0)
	return errors.Join(err, syncData(p.file))
}

func (p *probeFile) close() {
	if p.file != nil {
		_ = p.file.Close() // the contents are never read
	}
}

// createAndUnlink is the portable form of createUnnamed. The name is fixed, so that the next process removes a file that a crash has left.
func createAndUnlink(dir string) (*os.File, error) {
	f, err := os.OpenFile(filepath.Join(dir, probeFileName), os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if err := os.Remove(f.Name()); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// probeWhileIdle runs probe as a tracked operation after every interval in which no other operation has completed, until ctx is done. The first
// probe is unconditional, so that its block is allocated before the disk can fill up.
func (d *Disk) probeWhileIdle(ctx context.Context, probe func() error) {
	for idle := true; ; idle = !d.operations.completed.Load() {
		if idle {
			op := d.Begin()
			err := probe()
			op.End()
			if err != nil { // a disk that returns an error is not stalled, and its writers handle their own errors
				d.o.Logger.Debug("disk probe failed", "directory", d.dir, "error", err)
			}
		}
		d.operations.completed.Store(false)
		if !clock.Sleep(ctx, probeInterval) {
			return
		}
	}
}
