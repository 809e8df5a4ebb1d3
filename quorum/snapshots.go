package quorum

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/internal/aging"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/internal/periodic"
	"kvorum/metadatalog"
	"kvorum/metadatalog/record"
	"kvorum/protocol/errcode"
	"kvorum/quorum/core"
	"kvorum/snapshot"
	"kvorum/snapshot/loader"
)

// SnapshotConfig controls when snapshots are generated and how long they are retained.
type SnapshotConfig struct {
	// Bytes is metadata.log.max.record.bytes.between.snapshots.
	Bytes int64
	// Interval is metadata.log.max.snapshot.interval.ms. Zero disables time-based snapshots.
	Interval time.Duration
	// RetentionBytes and Retention are metadata.max.retention.bytes and metadata.max.retention.ms. A negative value means no limit.
	RetentionBytes int64
	Retention      time.Duration
}

// cleanInterval is how often retention is enforced on snapshots and the log below them. KafkaMetadataLog's cleaner also runs once a minute.
const cleanInterval = time.Minute

const (
	// minExtraSnapshotBytes is the minimum log growth before the controller generates a snapshot that the configuration does not require.
	minExtraSnapshotBytes = 1 << 20
	// extraSnapshotDelay is the minimum uptime before the first such snapshot. It avoids rewriting the metadata that was just replayed while clients are
	// reconnecting.
	extraSnapshotDelay = 10 * time.Second
)

// snapshotCatalog generates snapshots from committed images, deletes old snapshots, and serves them. It is safe for concurrent use.
type snapshotCatalog struct {
	path   string
	cfg    SnapshotConfig
	logger *slog.Logger
	steady clock.Steady
	dir    atomic.Pointer[snapshot.Dir] // replaced after receiving another controller's files
	// changing is held while files are written or removed. A scan removes unfinished files, and fails if a listed file vanishes.
	changing sync.Mutex

	mu     sync.Mutex
	latest snapshotStats
}

// snapshotStats holds metrics about the latest snapshot that this node generated.
type snapshotStats struct {
	at    time.Time
	bytes int64
	loads int64
}

func openSnapshots(path string, cfg SnapshotConfig, logger *slog.Logger) (*snapshotCatalog, error) {
	s := &snapshotCatalog{path: path, cfg: cfg, logger: logger, steady: clock.SteadyFrom(time.Now()), latest: snapshotStats{at: time.Now()}}
	return s, s.reopen()
}

// reopen rescans the snapshot directory.
func (s *snapshotCatalog) reopen() error {
	s.changing.Lock()
	defer s.changing.Unlock()
	dir, err := snapshot.OpenDir(nil, s.path)
	if err != nil {
		return err
	}
	s.dir.Store(dir)
	return nil
}

func (s *snapshotCatalog) stats() snapshotStats {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.latest
}

// Range returns the latest and the earliest snapshot. ok is false if there are no snapshots.
func (s *snapshotCatalog) Range() (latest, earliest kafka.EpochOffset, ok bool) {
	dir := s.dir.Load()
	last, ok := dir.Latest()
	oldest, _ := dir.Earliest()
	return last.ID, oldest.ID, ok
}

// ReadChunk reads one chunk of a snapshot. The errors that it returns are Kafka protocol errors.
func (s *snapshotCatalog) ReadChunk(id kafka.EpochOffset, position int64, maxBytes int) (piece []byte, size int64, err error) {
	chunk, err := s.dir.Load().ReadChunk(id, position, maxBytes)
	switch {
	case errors.Is(err, snapshot.ErrNotFound):
		return nil, 0, errcode.SnapshotNotFound.Err()
	case errors.Is(err, snapshot.ErrPosition):
		return nil, 0, errcode.PositionOutOfRange.Err()
	case err != nil:
		s.logger.Error("failed to read a snapshot for another node", "snapshot", snapshot.Name(id), "position", position, "error", err)
		return nil, 0, errcode.UnknownServerError.Err()
	}
	return chunk.Bytes, chunk.Size, nil
}

// loadSnapshot feeds the core the latest intact snapshot that the log continues from. If there is no such snapshot, the log must start at offset 0.
func (c *Controller) loadSnapshot() error {
	start := c.log.Store().LogStart() // read first: a copy's snapshot is installed before its store
	if err := c.snapshots.reopen(); err != nil {
		return err
	}
	id, ok, corrupt, err := c.snapshots.dir.Load().LoadLatest(start, func(id kafka.EpochOffset, r *snapshot.Reader) error {
		if id.Offset > c.read {
			c.reportBehind(true)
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
	for _, d := range corrupt {
		c.logger.Error("set aside a corrupt snapshot", "error", d)
	}
	if err != nil {
		return fmt.Errorf("load the metadata snapshot: %w", err)
	}
	if ok {
		c.read = id.Offset
		c.snapshots.loaded()
		c.logger.Info("loaded snapshot", "snapshot", snapshot.Name(id))
	}
	return nil
}

func (s *snapshotCatalog) loaded() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.latest.loads++
}

// snapshotLoop generates and deletes snapshots until ctx is done. It works on immutable images, so the event loop waits for it only to load a snapshot.
func (c *Controller) snapshotLoop(ctx context.Context) {
	clean := time.NewTicker(aging.Scale(cleanInterval))
	defer clean.Stop()
	start := time.Now()
	lastBytes, lastTime := int64(0), start
	for {
		changed := c.WaitState()
		state := c.State()
		grown := state.CommittedBytes - lastBytes
		due := grown >= c.cfg.Snapshots.Bytes || grown >= c.snapshots.extraSnapshotBytes() && time.Since(start) >= extraSnapshotDelay ||
			c.cfg.Snapshots.Interval > 0 && time.Since(lastTime) >= c.cfg.Snapshots.Interval && state.CommittedBytes > lastBytes
		if due && state.Snapshotable() {
			if err := c.snapshots.save(state); err != nil {
				c.logger.Error("failed to generate a snapshot", "error", err)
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

// extraSnapshotBytes returns the log growth at which a new snapshot saves more time at the next startup than it costs. Startup reads the latest
// snapshot and all records after it.
func (s *snapshotCatalog) extraSnapshotBytes() int64 {
	latest, _ := s.dir.Load().Latest()
	return max(minExtraSnapshotBytes, 2*latest.Size)
}

func (c *Controller) dropOldSnapshots() {
	if err := c.snapshots.clean(c.log.Store(), c.clocks.peerMs(c.cfg.Core.Self, c.State(), time.Now())); err != nil {
		c.logger.Error("failed to delete old snapshots", "error", err)
	}
}

// SaveSnapshotIn writes the committed image to a checkpoint in an existing directory and returns the file's path.
func (c *Controller) SaveSnapshotIn(dir string) (string, error) {
	state := c.State()
	if state.Image.At().Offset < 0 {
		return "", errors.New("the controller has no metadata yet")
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
	s.changing.Lock()
	defer s.changing.Unlock()
	header := snapshot.Header{KRaftVersion: &record.KRaftVersion{KRaftVersion: state.KRaftVersion}, Voters: state.Voters}
	dir := s.dir.Load()
	id, err := loader.SaveSnapshot(dir, state.Image, header, time.Now().UnixMilli())
	if err != nil {
		return err
	}
	info, _ := dir.Latest()
	s.mu.Lock()
	s.latest.at, s.latest.bytes = time.Now(), info.Size
	s.mu.Unlock()
	periodic.ControllerSnapshot.Done()
	s.logger.Info("generated snapshot", "snapshot", snapshot.Name(id), "bytes", info.Size)
	return nil
}

// clean deletes the snapshots that exceed retention, and the log prefix that only those snapshots needed. Unless peerMs is 0, a snapshot must
// be too old at that time as well, so that one fast clock does not erase the metadata history.
func (s *snapshotCatalog) clean(store *metadatalog.Store, peerMs int64) error {
	s.changing.Lock()
	defer s.changing.Unlock()
	dir := s.dir.Load()
	now := min(s.steady.Ms(time.Now()), time.Now().UnixMilli()) // Either clock may be ahead: one since startup, the other since a jump.
	retention := snapshot.Retention{MaxBytes: s.cfg.RetentionBytes, MaxAgeMs: s.cfg.Retention.Milliseconds()}
	if peerMs != 0 && retention.MaxAgeMs >= 0 {
		retention.MaxAgeMs += max(now-peerMs, 0)
	}
	for len(dir.List()) > 1 {
		start, deleted, err := dir.Expire(retention, now, store.LogBytes())
		if err != nil || !deleted {
			return errors.Join(err, dir.Purge(now))
		}
		if err := store.TrimTo(start); err != nil {
			return err
		}
		periodic.ControllerLogTrim.Done()
		s.logger.Info("advanced the metadata log start offset", "offset", start)
	}
	return dir.Purge(now)
}
