package quorum

import (
	"context"
	stderrors "errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/metadatalog"
	"kvorum/metadatalog/loader"
	"kvorum/metadatalog/record"
	"kvorum/protocol/errors"
	"kvorum/quorum/core"
	"kvorum/snapshot"
)

// SnapshotConfig says when snapshots are made and what is kept.
type SnapshotConfig struct {
	// Bytes is metadata.log.max.record.bytes.between.snapshots.
	Bytes int64
	// Interval is metadata.log.max.snapshot.interval.ms; 0 makes none by time.
	Interval time.Duration
	// RetentionBytes and Retention are metadata.max.retention.bytes and .ms; below
	// 0 is no limit.
	RetentionBytes int64
	Retention      time.Duration
}

// cleanInterval is how often old snapshots and the log below them are looked at
// (KafkaMetadataLog's cleaner runs once a minute).
const cleanInterval = time.Minute

const (
	// leastBetween is the least number of bytes of the log between two snapshots that are not asked for
	// by the configuration.
	leastBetween = 1 << 20
	// unhurried is how long a controller has run when it makes the first of these: what its start has read
	// is not to be written while clients come back.
	unhurried = 10 * time.Second
)

// snapshotCatalog is the controller's snapshots: it makes them from committed
// images, drops old ones, and serves them. Safe for concurrent use.
type snapshotCatalog struct {
	path   string
	cfg    SnapshotConfig
	logger *slog.Logger
	steady clock.Steady
	dir    atomic.Pointer[snapshot.Dir] // replaced when another controller's files were received

	mu     sync.Mutex
	newest snapshotMade
}

// snapshotMade describes the newest snapshot that was made here, for metrics.
type snapshotMade struct {
	at    time.Time
	bytes int64
	loads int64
}

func openSnapshots(path string, cfg SnapshotConfig, logger *slog.Logger) (*snapshotCatalog, error) {
	s := &snapshotCatalog{path: path, cfg: cfg, logger: logger, steady: clock.SteadyFrom(time.Now()), newest: snapshotMade{at: time.Now()}}
	return s, s.reopen()
}

// reopen lists the directory again.
func (s *snapshotCatalog) reopen() error {
	dir, err := snapshot.OpenDir(nil, s.path)
	if err != nil {
		return err
	}
	s.dir.Store(dir)
	return nil
}

func (s *snapshotCatalog) made() snapshotMade {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.newest
}

// Range returns the newest and the oldest snapshot, false if there is none.
func (s *snapshotCatalog) Range() (latest, earliest kafka.EpochOffset, ok bool) {
	dir := s.dir.Load()
	newest, ok := dir.Latest()
	oldest, _ := dir.Earliest()
	return newest.ID, oldest.ID, ok
}

// ReadChunk reads a piece of a snapshot. Errors are wire errors.
func (s *snapshotCatalog) ReadChunk(id kafka.EpochOffset, position int64, maxBytes int) (piece []byte, size int64, err error) {
	chunk, err := s.dir.Load().ReadChunk(id, position, maxBytes)
	switch {
	case stderrors.Is(err, snapshot.ErrNotFound):
		return nil, 0, errors.SnapshotNotFound.Err()
	case stderrors.Is(err, snapshot.ErrPosition):
		return nil, 0, errors.PositionOutOfRange.Err()
	case err != nil:
		s.logger.Error("read a snapshot for another node", "snapshot", snapshot.Name(id), "position", position, "error", err)
		return nil, 0, errors.UnknownServerError.Err()
	}
	return chunk.Bytes, chunk.Size, nil
}

// loadSnapshot feeds the core the newest whole snapshot that the log continues.
// Without one the log must begin at offset 0.
func (c *Controller) loadSnapshot() error {
	start := c.log.Store().LogStart() // first: the snapshot of a copy is there before its store
	if err := c.snapshots.reopen(); err != nil {
		return err
	}
	id, ok, damaged, err := c.snapshots.dir.Load().LoadNewest(start, func(id kafka.EpochOffset, r *snapshot.Reader) error {
		if id.Offset > c.read {
			c.tellBehind(true)
		}
		if s := c.cfg.Ahead.take(id); s != nil {
			return c.step(core.Loaded{Snapshot: *s})
		}
		s, err := loader.ReadSnapshot(id, r)
		if err != nil {
			return err
		}
		return c.step(core.Loaded{Snapshot: s})
	})
	for _, d := range damaged {
		c.logger.Error("a snapshot is damaged and was set aside", "error", d)
	}
	if err != nil {
		return fmt.Errorf("load the metadata: %w", err)
	}
	if ok {
		c.read = id.Offset
		c.snapshots.loaded()
		c.logger.Info("loaded a snapshot", "snapshot", snapshot.Name(id))
	}
	return nil
}

func (s *snapshotCatalog) loaded() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.newest.loads++
}

// makeSnapshots makes and drops snapshots until ctx ends. It works on immutable
// images beside the loop and never holds it up.
func (c *Controller) makeSnapshots(ctx context.Context) {
	clean := time.NewTicker(cleanInterval)
	defer clean.Stop()
	began := time.Now()
	lastBytes, lastTime := int64(0), began
	for {
		changed := c.WaitState()
		state := c.State()
		grown := state.CommittedBytes - lastBytes
		due := grown >= c.cfg.Snapshots.Bytes || grown >= c.snapshots.worthwhile() && time.Since(began) >= unhurried ||
			c.cfg.Snapshots.Interval > 0 && time.Since(lastTime) >= c.cfg.Snapshots.Interval && state.CommittedBytes > lastBytes
		if due && state.Snapshotable() {
			if err := c.snapshots.save(state); err != nil {
				c.logger.Error("make a snapshot", "error", err)
			}
			c.dropOldSnapshots()
			lastBytes, lastTime = state.CommittedBytes, time.Now()
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-clean.C:
			c.dropOldSnapshots()
		}
	}
}

// worthwhile is how many bytes the log has grown by when a snapshot saves the next start more than it
// costs: a start reads the newest one, and all records since.
func (s *snapshotCatalog) worthwhile() int64 {
	newest, _ := s.dir.Load().Latest()
	return max(leastBetween, 2*newest.Size)
}

func (c *Controller) dropOldSnapshots() {
	if err := c.snapshots.clean(c.log.Store()); err != nil {
		c.logger.Error("drop old snapshots", "error", err)
	}
}

// SaveSnapshotIn writes the committed image to a checkpoint in an existing directory and returns the file's path.
func (c *Controller) SaveSnapshotIn(dir string) (string, error) {
	state := c.State()
	if state.Image.At().Offset < 0 {
		return "", stderrors.New("the controller has no metadata yet")
	}
	target, err := openSnapshots(dir, c.cfg.Snapshots, c.logger)
	if err == nil {
		err = target.save(state)
	}
	if err != nil {
		return "", err
	}
	id, _, _ := target.Range()
	return filepath.Join(dir, snapshot.Name(id)), nil
}

func (s *snapshotCatalog) save(state *core.State) error {
	header := snapshot.Header{KRaftVersion: &record.KRaftVersion{KRaftVersion: state.KRaftVersion}, Voters: state.Voters}
	dir := s.dir.Load()
	id, err := loader.SaveSnapshot(dir, state.Image, header, s.steady.Ms(time.Now()))
	if err != nil {
		return err
	}
	info, _ := dir.Latest()
	s.mu.Lock()
	s.newest.at, s.newest.bytes = time.Now(), info.Size
	s.mu.Unlock()
	s.logger.Info("made a snapshot", "snapshot", snapshot.Name(id), "bytes", info.Size)
	return nil
}

// clean drops snapshots that are beyond retention and the log that only they
// needed.
func (s *snapshotCatalog) clean(store *metadatalog.Store) error {
	dir := s.dir.Load()
	now := s.steady.Ms(time.Now())
	retention := snapshot.Retention{MaxBytes: s.cfg.RetentionBytes, MaxAgeMs: s.cfg.Retention.Milliseconds()}
	if retention.MaxBytes < 0 {
		retention.MaxBytes = 1<<63 - 1
	}
	if s.cfg.Retention < 0 {
		retention.MaxAgeMs = now
	}
	for len(dir.List()) > 1 {
		start, deleted, err := dir.Expire(retention, now, store.LogBytes())
		if err != nil || !deleted {
			return stderrors.Join(err, dir.Purge(now))
		}
		if err := store.TrimTo(start); err != nil {
			return err
		}
		s.logger.Info("the metadata log starts later", "offset", start)
	}
	return dir.Purge(now)
}
