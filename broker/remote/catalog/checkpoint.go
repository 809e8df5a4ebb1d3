package catalog

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strconv"
	"time"

	"kvorum/broker/storage/sidecar"
	"kvorum/internal/aging"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/internal/periodic"
	"kvorum/internal/vfs"
)

const (
	// checkpointInterval is the time between background checkpoints.
	checkpointInterval = 30 * time.Second
	// bytesPerRecord limits write amplification: a background checkpoint replaces a file only after one new record for every so many of its bytes.
	bytesPerRecord = 8 << 10
)

// savedState describes a checkpoint file. It is zero if there is none.
type savedState struct {
	next     kafka.Offset
	seeks    int
	accepts  int
	lost     string
	catalogs int
	bytes    int
}

func (c *Catalogs) path(partition kafka.PartitionID) string {
	return c.cfg.FS.PathJoin(c.cfg.Dir, sidecar.RemoteCatalog.With(strconv.Itoa(int(partition))))
}

func (c *Catalogs) checkpointPeriodically(ctx context.Context) {
	for clock.Sleep(ctx, aging.Scale(checkpointInterval)) {
		c.checkpoint(false)
	}
}

// checkpoint writes the checkpoints that are due. If all is true, every change makes a checkpoint due.
func (c *Catalogs) checkpoint(all bool) {
	for _, s := range c.allShards() {
		s.forgetDeleted(c.cfg.Images.Load())
		data, state := s.encodeIfDue(all)
		if data == nil {
			continue
		}
		if err := vfs.Replace(c.cfg.FS, c.path(s.partition), data); err != nil {
			s.logger.Warn("failed to write the remote segment catalog checkpoint", "error", err)
			_ = c.cfg.FS.Remove(vfs.Temporary(c.path(s.partition))) // This frees the space on a full disk. The next attempt replaces the file in any case.
			continue
		}
		s.saved = state
		periodic.CatalogCheckpoint.DoneIf(!all)
	}
}

// encodeIfDue returns the contents of a new checkpoint, or nil.
func (s *shard) encodeIfDue(all bool) ([]byte, savedState) {
	s.writer.Lock()
	defer s.writer.Unlock()
	now := savedState{s.next, s.seeks, s.accepts, s.lost, len(s.catalogs), s.saved.bytes}
	minor := now.seeks == s.saved.seeks && now.accepts == s.saved.accepts && now.lost == s.saved.lost &&
		int(now.next-s.saved.next) < s.saved.bytes/bytesPerRecord
	if !s.loaded || s.skipped != "" || now == s.saved || minor && !all {
		return nil, savedState{}
	}
	data := s.appendCheckpoint(make([]byte, 0, s.saved.bytes+s.saved.bytes/8))
	now.bytes = len(data)
	return data, now
}

// checkpointFiles returns the metadata partitions that have a checkpoint file.
func (c *Catalogs) checkpointFiles() (partitions []kafka.PartitionID) {
	names, err := c.cfg.FS.List(c.cfg.Dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		c.cfg.Logger.Warn("failed to list the remote segment catalog checkpoints", "error", err)
	}
	for _, name := range names {
		if number, ok := sidecar.RemoteCatalog.Cut(name); ok {
			if n, err := strconv.ParseUint(number, 10, 31); err == nil {
				partitions = append(partitions, kafka.PartitionID(n))
			}
		}
	}
	return partitions
}

// removeStaleCheckpoints removes the files of a previous topic that the new shards do not replace. No fetcher may be running.
func (c *Catalogs) removeStaleCheckpoints() {
	shards := c.allShards()
	for _, partition := range c.checkpointFiles() {
		if int(partition) < len(shards) && shards[partition].loaded {
			continue
		}
		if err := c.cfg.FS.Remove(c.path(partition)); err != nil {
			c.cfg.Logger.Warn("failed to remove a remote segment catalog checkpoint", "error", err)
		}
	}
}

// loadCheckpoints creates the shards from the checkpoint files, if any is valid.
func (c *Catalogs) loadCheckpoints() {
	var shards []*shard
	var foreign []fold
	var data bytes.Buffer
	for _, partition := range c.checkpointFiles() {
		var f fold
		err := c.readCheckpoint(partition, &data)
		if err == nil {
			f, err = decodeCheckpoint(data.Bytes(), partition, &c.totals)
		}
		if err != nil {
			c.cfg.Logger.Warn("ignoring a remote segment catalog checkpoint", "file", c.path(partition), "error", err)
			continue
		}
		if shards == nil {
			shards = c.newShards(f.topicID, f.count)
		}
		if f.topicID != shards[0].topicID || f.count != shards[0].count {
			foreign = append(foreign, f) // The broker crashed while it replaced the files of a deleted topic.
			continue
		}
		s := c.newShard(f)
		s.loaded, s.saved = true, savedState{next: f.next, lost: f.lost, catalogs: len(f.catalogs), bytes: data.Len()}
		shards[partition] = s
	}
	for i := range foreign {
		c.inherit(shards, &foreign[i])
	}
	c.shards.Store(&shards)
}

// readCheckpoint reads a checkpoint file into a buffer, replacing its contents.
func (c *Catalogs) readCheckpoint(partition kafka.PartitionID, into *bytes.Buffer) error {
	file, err := c.cfg.FS.Open(c.path(partition))
	if err != nil {
		return err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return err
	}
	if info.Size() > c.cfg.MaxBytes {
		return fmt.Errorf("its size of %d bytes exceeds the catalog's size limit", info.Size())
	}
	into.Reset()
	into.Grow(int(info.Size()) + bytes.MinRead)
	_, err = into.ReadFrom(file)
	return err
}
