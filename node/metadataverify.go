package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"kvorum/config"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/metadatalog"
	"kvorum/metadatalog/nodedir"
	"kvorum/snapshot"
)

// A check of open files can fail because of a concurrent write or compaction. Only corruption causes the same error several times in a row.
const (
	verifyRepeats  = 3
	verifyAttempts = 8
	verifyBackoff  = 200 * time.Millisecond
)

// metadataFiles is the open metadata log of a node.
type metadataFiles struct {
	cfg        *config.Node
	controller *controllerRole // nil on a broker-only node
}

// verify checks that the node could restart with the files on the device. If it could not, the error matches nodedir.ErrCorrupt.
func (f *metadataFiles) verify(ctx context.Context) error {
	var mark kafka.Offset
	if f.controller != nil {
		mark = f.controller.readMark(f.controller.instance).Offset
	}
	last, repeats := "", 0
	for range verifyAttempts {
		err := f.verifyOnce(mark)
		if !errors.Is(err, nodedir.ErrCorrupt) {
			return err
		}
		if err.Error() != last {
			last, repeats = err.Error(), 0
		}
		if repeats++; repeats == verifyRepeats {
			return err
		}
		if !clock.Sleep(ctx, verifyBackoff) {
			return ctx.Err()
		}
	}
	return fmt.Errorf("the metadata log changed during every check: %s", last)
}

func (f *metadataFiles) verifyOnce(mark kafka.Offset) error {
	dir, c := metadataDir(f.cfg), f.controller
	if c != nil {
		identity, err := readIdentity(f.cfg)
		if err != nil {
			return err
		}
		if identity.Instance != c.instance {
			return nodedir.Corruptf("%s in %s is outdated", nodedir.IdentityFile, dir)
		}
		if err := c.log.Verify(); err != nil {
			return err
		}
	}
	start, end, err := metadatalog.Verify(filepath.Join(dir, nodedir.StoreDir))
	if err == nil && c != nil {
		err = c.checkMark(mark, end)
	}
	if err != nil {
		return err
	}
	return nodedir.AsCorrupt(verifyCheckpoints(dir, start))
}

// verifyCheckpoints checks the latest checkpoint, which is the one that restarts and other nodes read. It must reach the start of the log.
func verifyCheckpoints(dir string, logStart kafka.Offset) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	var latest kafka.EpochOffset
	for _, e := range entries {
		if id, ok := snapshot.ParseName(e.Name()); ok && id.Offset > latest.Offset {
			latest = id
		}
	}
	if latest.Offset < logStart {
		return fmt.Errorf("no intact snapshot in %s reaches offset %d, where the log starts", dir, logStart)
	}
	if latest.Offset == 0 {
		return nil
	}
	return verifyCheckpoint(filepath.Join(dir, snapshot.Name(latest)))
}

func verifyCheckpoint(path string) error {
	file, err := vfs.Default.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	vfs.DropCache(file, 0)
	r, err := snapshot.NewReader(file)
	if id, named := snapshot.ParseName(filepath.Base(path)); err == nil && named {
		err = r.CheckID(id)
	}
	if err == nil {
		err = r.Verify()
	}
	if err != nil {
		return &fs.PathError{Op: "verify", Path: path, Err: err}
	}
	return nil
}
