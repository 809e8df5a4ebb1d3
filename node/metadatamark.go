package node

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"time"

	"kvorum/broker/storage/logdirs"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/clock"
	"kvorum/internal/diskspace"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/metadatalog/nodedir"
)

// The broker of a combined node has no copy of the metadata to compare its controller's with. If the metadata logs of
// all nodes were restored from an old copy, the brokers would follow outdated leaders and truncate their partitions. A
// mark in the journal of every log directory detects that at startup (docs/internals/formats/recovery.md).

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
	for _, dir := range n.cfg.LogDirs {
		var mark metadataMark
		err := logdirs.ValueIn(vfs.Default, dir, sidecar.MetadataMark, &mark)
		if err == nil && mark.Instance == instance && mark.EndOffset > end.Offset {
			end = kafka.EpochOffset{Offset: mark.EndOffset, Epoch: mark.Epoch}
		} else if err != nil && !errors.Is(err, fs.ErrNotExist) {
			n.options.Logger.Warn("ignoring an unreadable metadata mark", "path", dir, "error", err)
		}
	}
	return end
}

// keepMark advances the copies of the mark periodically, and once more when ctx ends. A failed log directory does not affect the other copies, and is logged
// only once.
func (c *controllerRole) keepMark(ctx context.Context, copies []sidecar.Value) {
	marked, failing := make([]kafka.EpochOffset, len(copies)), make([]bool, len(copies))
	for running := true; running; {
		running = clock.Sleep(ctx, markInterval)
		end := c.store.EpochEnd(c.store.LastEpoch())
		behind := slices.ContainsFunc(marked, func(at kafka.EpochOffset) bool { return at != end })
		if !behind || c.disk.Status().State != diskspace.Enough || c.storageLost() {
			continue
		}
		// The metadata log becomes durable first, so that a power loss cannot leave the mark ahead of it.
		if err := c.store.Sync(); err != nil {
			c.options.Logger.Warn("cannot write the metadata mark", "error", err)
			continue
		}
		for i, v := range copies {
			err := v.Store(metadataMark{Instance: c.instance, EndOffset: end.Offset, Epoch: end.Epoch})
			if err == nil {
				marked[i] = end
			} else if !failing[i] {
				c.options.Logger.Warn("cannot write the metadata mark", "error", err)
			}
			failing[i] = err != nil
		}
	}
}
