package node

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"kvorum/broker/storage/sidecar"
	"kvorum/internal/bounded/readall"
	"kvorum/internal/clock"
	"kvorum/internal/diskspace"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/nodedir"
)

// The broker of a combined node has no copy of the metadata to compare its controller's with. If the metadata logs of
// all nodes were restored from an old copy, the brokers would follow outdated leaders and truncate their partitions. A
// mark in every log directory detects that at startup, even if metadata.log.dir is a separate volume that was restored
// together with its own mark (docs/internals/formats/recovery.md).

// markInterval bounds how far the mark lags after a crash. A copy that is more recent than the mark is not detected.
const markInterval = 5 * time.Second

// metadataMark is an offset up to which the metadata log of a combined node was durable.
type metadataMark struct {
	// Instance is the controller's formatting instance. A controller that was formatted again starts with an empty log.
	Instance  uint64       `json:"instance"`
	EndOffset kafka.Offset `json:"end_offset"`
	// Epoch is the epoch of the last record before EndOffset, or 0 if it is unknown.
	Epoch kafka.LeaderEpoch `json:"epoch,omitempty"`
}

// markDirs returns the directories that hold a copy of the mark.
func (n *running) markDirs() []string {
	others := slices.DeleteFunc(slices.Clone(n.cfg.LogDirs), func(dir string) bool { return dir == n.cfg.MetadataLogDir })
	return append([]string{n.cfg.MetadataLogDir}, others...)
}

// checkMark fails if the metadata log ends before the mark.
func (c *controllerRole) checkMark(mark, end kafka.Offset) error {
	if end < mark {
		return nodedir.Corruptf("the metadata log in %s ends at offset %d, but this node has applied it up to offset %d, so it was restored from an old copy "+
			"or has lost data", c.cfg.MetadataLogDir, end, mark)
	}
	return nil
}

// readMark returns the highest offset in any copy of the mark. It ignores a copy that it cannot read, so that a failed log directory does not prevent
// a start.
func (n *running) readMark(instance uint64) (end kafka.EpochOffset) {
	for _, dir := range n.markDirs() {
		path := filepath.Join(dir, sidecar.MetadataMark.Name)
		var mark metadataMark
		text, err := readall.File(path)
		if err == nil {
			err = nodedir.DecodeJSON(path, text, &mark)
		}
		if err == nil && mark.Instance == instance && mark.EndOffset > end.Offset {
			end = kafka.EpochOffset{Offset: mark.EndOffset, Epoch: mark.Epoch}
		} else if err != nil && !errors.Is(err, fs.ErrNotExist) {
			n.options.Logger.Warn("ignoring an unreadable metadata mark", "path", path, "error", err)
		}
	}
	return end
}

// keepMark advances the mark periodically, and once more when ctx ends. A failed log directory does not affect the
// other copies, and is logged only once.
func (c *controllerRole) keepMark(ctx context.Context) {
	marked, failing := map[string]kafka.EpochOffset{}, map[string]bool{}
	for running := true; running; {
		running = clock.Sleep(ctx, markInterval)
		end := c.store.EpochEnd(c.store.LastEpoch())
		behind := slices.DeleteFunc(c.markDirs(), func(dir string) bool { return marked[dir] == end })
		if len(behind) == 0 || c.disk.Status().State != diskspace.Enough || c.storageLost() {
			continue
		}
		// The metadata log becomes durable first, so that a power loss cannot leave the mark ahead of it.
		if err := c.store.Sync(); err != nil {
			c.options.Logger.Warn("cannot write the metadata mark", "error", err)
			continue
		}
		for _, dir := range behind {
			err := c.writeMark(dir, end)
			if err == nil {
				marked[dir] = end
			} else if !failing[dir] {
				c.options.Logger.Warn("cannot write the metadata mark", "directory", dir, "error", err)
			}
			failing[dir] = err != nil
		}
	}
}

// writeMark writes only to a formatted directory, because any other may be the mount point of a missing disk.
func (c *controllerRole) writeMark(dir string, end kafka.EpochOffset) error {
	if _, err := nodedir.ReadMeta(dir); err != nil {
		return err
	}
	return nodedir.WriteJSON(filepath.Join(dir, sidecar.MetadataMark.Name), metadataMark{Instance: c.instance, EndOffset: end.Offset, Epoch: end.Epoch})
}
