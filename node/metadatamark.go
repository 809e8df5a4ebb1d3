package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"kvorum/internal/clock"
	"kvorum/internal/diskspace"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/nodedir"
)

// The broker of a combined node has no copy of the metadata to compare its controller's with. If the metadata logs of
// all nodes were restored from an old copy, the brokers would follow outdated leaders and truncate their partitions. A
// mark outside the metadata log's directory detects that at startup (docs/formats/recovery.md).

const (
	markFile = "kvorum-metadata-mark"
	// markEvery bounds how far the mark lags after a crash. A copy that is more recent than the mark is not detected.
	markEvery = 5 * time.Second
)

// metadataMark is an offset up to which the metadata log of a combined node was durable.
type metadataMark struct {
	// Instance is the controller's formatting instance. A controller that was formatted again starts with an empty log.
	Instance  uint64       `json:"instance"`
	EndOffset kafka.Offset `json:"end_offset"`
}

// checkMark fails if the metadata log ends before the mark.
func (c *controllerRole) checkMark() error {
	path := filepath.Join(c.cfg.MetadataLogDir, markFile)
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var mark metadataMark
	if err == nil {
		err = json.Unmarshal(text, &mark)
	}
	if err != nil {
		c.options.Logger.Warn("ignoring an unreadable metadata mark", "path", path, "error", err)
		return nil
	}
	if end := c.store.EndOffset(); mark.Instance == c.instance && end < mark.EndOffset {
		return fmt.Errorf("the metadata log in %s ends at offset %d, but this node has applied it up to offset %d, so it was restored from an old copy "+
			"or has lost data: move %s out of that directory, then run `kvorum storage replace-controller -c server.properties`, "+
			"or `kvorum quorum recover` if a majority of the controllers is affected (docs/repair.md)",
			c.cfg.MetadataLogDir, end, mark.EndOffset, nodedir.MetadataDir)
	}
	return nil
}

// keepMark advances the mark periodically, and once more when ctx ends.
func (c *controllerRole) keepMark(ctx context.Context) {
	var marked kafka.Offset
	for running := true; running; {
		running = clock.Rest(ctx, markEvery)
		end := c.store.EndOffset()
		if end == marked || c.disk.Status().State != diskspace.Enough || c.storageLost() {
			continue
		}
		if err := c.writeMark(end); err != nil {
			c.options.Logger.Warn("cannot write the metadata mark", "error", err)
			continue
		}
		marked = end
	}
}

// writeMark makes the metadata log durable first, so that a power loss cannot leave the mark ahead of it.
func (c *controllerRole) writeMark(end kafka.Offset) error {
	text, err := json.Marshal(metadataMark{Instance: c.instance, EndOffset: end})
	if err == nil {
		err = c.store.Sync()
	}
	if err != nil {
		return err
	}
	return nodedir.WriteFile(filepath.Join(c.cfg.MetadataLogDir, markFile), append(text, '\n'))
}
