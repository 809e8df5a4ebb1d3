package catalog

import (
	"errors"
	"log/slog"
	"sync"
	"time"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol/batch"
)

// shard makes the fold of one metadata partition available to concurrent readers and waiters. Its source and logger never change.
type shard struct {
	logger *slog.Logger
	// writer is held by update, and while a checkpoint is encoded. If the encoder held mu instead, a waiting update would block all readers.
	writer sync.Mutex
	// saved describes the checkpoint file. Only Run and the goroutine that writes checkpoints access it, never at the same time.
	saved savedState

	mu sync.RWMutex
	fold
	loaded bool
	// verified is the latest leader epoch in which the leader has confirmed that its log contains the records before next.
	verified kafka.LeaderEpoch
	// seeks counts the calls of seek. An offset that was obtained before such a call may no longer identify the same record.
	seeks int
	// accepts counts the times that the operator has accepted an incomplete fold. Each one makes a checkpoint due, so that it survives a crash.
	accepts int
	// readErr is the reason why fetches have failed since failingSince, or nil.
	readErr      error
	failingSince time.Time
	// changed is closed and replaced by every update.
	changed chan struct{}
}

func (c *Catalogs) newShard(f fold) *shard {
	return &shard{fold: f, verified: kafka.NoEpoch, changed: make(chan struct{}), logger: c.cfg.Logger.With("partition", f.source.String())}
}

func (c *Catalogs) newShards(topicID kafka.TopicID, count int32) []*shard {
	shards := make([]*shard, count)
	for i := range shards {
		shards[i] = c.newShard(newFold(source{topicID, kafka.PartitionID(i), count}, &c.totals))
	}
	return shards
}

// update runs change with exclusive access and wakes the waiters.
func (s *shard) update(change func()) {
	s.writer.Lock()
	defer s.writer.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
	close(s.changed)
	s.changed = make(chan struct{})
}

// position returns the offset to read next and the leader epoch of the record before it.
func (s *shard) position() kafka.EpochOffset {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return kafka.EpochOffset{Offset: s.next, Epoch: s.lastEpoch}
}

// applyFetched applies the batches of a Fetch response. It releases the lock after each batch, so that readers are not delayed while the shard catches up.
func (c *Catalogs) applyFetched(s *shard, records []byte) error {
	homes := map[kafka.PartitionID]bool{}
	defer func() {
		for home := range homes {
			other := c.allShards()[home]
			c.degrade(other, func() {
				other.skip("%s holds a record that belongs here; the topic's partition count may have changed", s.source)
			})
		}
	}()
	for b, err := range batch.All(records) {
		if errors.Is(err, batch.ErrShort) {
			break // A response may end with part of a batch.
		}
		if err == nil {
			err = b.CheckCRC()
		}
		if err != nil {
			return err
		}
		c.degrade(s, func() { s.applyBatch(b, func(home kafka.PartitionID) { homes[home] = true }) })
	}
	return nil
}

// degrade is update for a change that may make the shard incomplete. It logs that event, and undoes it if the operator has accepted it in advance.
func (c *Catalogs) degrade(s *shard, change func()) {
	s.update(func() {
		complete := s.lost == "" && s.skipped == ""
		change()
		switch err := s.incomplete(); {
		case err == nil:
		case c.cfg.AcceptIncomplete():
			s.lost, s.skipped, s.accepts = "", "", s.accepts+1
			s.logger.Warn("accepted an incomplete remote segment catalog", "error", err)
		case complete:
			s.logger.Error("remote segment catalog is incomplete", "error", err)
		}
	})
}

// seekTo continues reading at another offset.
func (c *Catalogs) seekTo(s *shard, to kafka.Offset) {
	c.degrade(s, func() {
		s.seek(to)
		s.seeks++
		s.verified = kafka.NoEpoch
	})
}

// confirm records a successful fetch from the leader of the given epoch.
func (s *shard) confirm(epoch kafka.LeaderEpoch, highWatermark kafka.Offset) {
	s.update(func() {
		if s.readErr != nil && time.Since(s.failingSince) >= stallTime {
			s.logger.Info("resumed reading the remote segment catalog")
		}
		s.verified, s.readErr, s.loaded = epoch, nil, s.loaded || s.next >= highWatermark
	})
}

// failRead records why the shard cannot be read.
func (s *shard) failRead(err error) {
	s.update(func() {
		if s.readErr == nil {
			s.failingSince = time.Now()
		}
		if denied(err) && !denied(s.readErr) {
			s.logger.Error("not authorized to read the remote segment catalog", "error", err)
		}
		s.readErr = err
	})
}

// forgetDeleted removes the catalogs that have no segments and whose topic no longer exists.
func (s *shard) forgetDeleted(im *image.Image) {
	if im.At().Offset == kafka.NoOffset {
		return // The broker has no metadata yet.
	}
	s.update(func() {
		for p, v := range s.catalogs {
			if v.catalog.Len() == 0 && im.Topic(p.TopicID) == nil {
				s.remove(p)
			}
		}
	})
}
