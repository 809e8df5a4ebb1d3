// Package repair replaces the corrupt ranges of a broker's logs with intact batches from other replicas or from the bucket
// (docs/internals/design/0027-corruption.md). It treats leaders and followers alike, and changes neither the leadership nor the ISR.
//
// Package storage finds the ranges and rewrites the segments. Package core decides which copy is safe to use. Package replica supplies the sources, and
// package rebuild takes over if a log needs a complete copy.
package repair

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"kvorum/broker/internal/loop"
	"kvorum/broker/repair/core"
	"kvorum/broker/storage"
	"kvorum/broker/storage/logdirs"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
)

const (
	// scanInterval is the interval between scans for corrupt logs, once any has been found.
	scanInterval = time.Second
	maxBackoff   = 15 * time.Second
	// retryBytesPerSecond limits the average traffic of attempts that repair nothing.
	retryBytesPerSecond = 1 << 20
)

// Replicas gives access to the partitions of a broker.
type Replicas interface {
	// Logs returns the logs that are online.
	Logs() []*storage.Log
	// LeaderLog returns the log of a partition, or a protocol error unless this broker is the leader.
	LeaderLog(kafka.TopicPartition) (*storage.Log, error)
	// Sources returns the other copies of a log in order of preference, and a function that closes their connections.
	Sources(*storage.Log) ([]Source, func(), error)
	// SetAside durably retains bytes that are about to be removed from a log.
	SetAside(storage.Tail) error
}

// Config configures a Repairer.
type Config struct {
	Self     kafka.BrokerID
	Dirs     *logdirs.Dirs
	Replicas Replicas
	Clock    clock.Clock
	Log      *slog.Logger
}

// Repairer repairs one segment at a time. It is safe for concurrent use.
type Repairer struct {
	cfg  Config
	busy chan struct{} // holds an element during an attempt

	mu       sync.Mutex // never held during I/O
	segments map[segmentKey]*progress
	repaired recentRepairs
	counts   Counts
}

type segmentKey struct {
	log  *storage.Log
	base kafka.Offset
}

// progress is what the attempts for a corrupt segment have found.
type progress struct {
	verdicts map[kafka.Offset]Verdict // by the first offset of the corrupt range
	retryAt  time.Time
	failures int
}

// New returns a Repairer that does nothing until Run is called.
func New(c Config) *Repairer {
	return &Repairer{cfg: c, busy: make(chan struct{}, 1), segments: map[segmentKey]*progress{}, repaired: recentRepairs{}}
}

// Run repairs corrupt logs until ctx is done.
func (r *Repairer) Run(ctx context.Context) {
	for loop.Sleep(ctx, r.cfg.Clock, scanInterval) {
		if r.cfg.Dirs.MayNeedRepair() {
			r.RepairAll(ctx)
		}
	}
}

// RepairAll makes one attempt for each corrupt segment and each lost snapshot of remote records that is not backing off.
func (r *Repairer) RepairAll(ctx context.Context) {
	corrupt := map[segmentKey]bool{}
	for _, l := range r.cfg.Replicas.Logs() {
		_ = l.Producers().Resume() // Retention may have deleted the corrupt range. The log reports its own failure.
		if key := snapshotKey(l); l.Tiering().NeedsSnapshot() {
			if corrupt[key] = true; r.due(key) {
				r.trySnapshot(ctx, l)
			}
		}
		for _, base := range segmentsOf(l, func(storage.Corruption) bool { return true }) {
			key := segmentKey{l, base}
			if corrupt[key] = true; r.due(key) {
				_, _ = r.try(ctx, l, base, core.Range{}, SkipOptions{}) // The verdicts have the error.
			}
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.segments, func(key segmentKey, _ *progress) bool { return !corrupt[key] })
}

func (r *Repairer) due(key segmentKey) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.segments[key] == nil || !r.cfg.Clock.Now().Before(r.segments[key].retryAt)
}

// segmentsOf returns the base offsets of the segments that have a selected corrupt range.
func segmentsOf(l *storage.Log, selected func(storage.Corruption) bool) (bases []kafka.Offset) {
	for _, c := range l.Corruptions().All() {
		if selected(c) {
			bases = append(bases, c.Segment)
		}
	}
	return slices.Compact(bases)
}

// Resolve tries to repair the batch at an offset immediately, and returns the first readable offset from there on. That is a later offset only if no in-sync
// replica has the batch.
func (r *Repairer) Resolve(ctx context.Context, l *storage.Log, at kafka.Offset) (kafka.Offset, error) {
	if d, corrupt := r.Blocking(l, at); corrupt {
		_, _ = r.try(ctx, l, d.Segment, core.Range{}, SkipOptions{}) // The verdict has the error.
	}
	switch d, corrupt := r.Blocking(l, at); {
	case !corrupt:
		return at, nil
	case d.lostInSync && !d.Unreplicated:
		return d.To, nil
	default:
		return 0, fmt.Errorf("offsets %d to %d of %s are corrupt: %s", d.From, d.To-1, d.Partition, d.Explain())
	}
}

// try makes one attempt for a segment, records its verdicts, and returns the offsets that it has skipped.
func (r *Repairer) try(ctx context.Context, l *storage.Log, base kafka.Offset, skip core.Range, o SkipOptions) (skipped []core.Range, err error) {
	select {
	case r.busy <- struct{}{}:
		defer func() { <-r.busy }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	a := r.newAttempt(l, skip, o.Force)
	fillings, committed, err := r.repair(ctx, a, base, o.DryRun)
	for _, f := range fillings {
		skipped = append(skipped, f.skipped...)
	}
	if !o.DryRun && ctx.Err() == nil && !errors.Is(err, storage.ErrRewriteAborted) {
		if first := r.record(segmentKey{l, base}, a, fillings, committed, err); first {
			r.cfg.Dirs.NoteCorruptSegment(l, base)
		}
	}
	return skipped, err
}

func (r *Repairer) newAttempt(l *storage.Log, skip core.Range, force bool) *attempt {
	_, err := r.cfg.Replicas.LeaderLog(l.Partition())
	return &attempt{
		log: l, leads: err == nil, skip: skip, force: force, nowMs: r.cfg.Clock.Now().UnixMilli(),
		failures: map[string]error{}, conditions: map[string]core.Condition{}, severalRanges: len(l.Corruptions().All()) > 1,
	}
}

// repair fills the patches of a segment, and commits them if they repair anything.
func (r *Repairer) repair(ctx context.Context, a *attempt, base kafka.Offset, dryRun bool) (fillings []*filling, committed bool, err error) {
	resume, err := r.cfg.Dirs.Cleaner.Suspend(ctx, a.log)
	if err != nil {
		return nil, false, err
	}
	defer resume()
	sources, closeSources, err := r.cfg.Replicas.Sources(a.log)
	if err != nil {
		return nil, false, err
	}
	defer closeSources()
	segment, err := a.log.Corruptions().BeginRepair(ctx, base, a.nowMs)
	if err != nil {
		return nil, false, err
	}
	defer segment.Close()
	a.sources, a.own = sources, r.compactionOf(a.log)
	for _, p := range segment.Patches {
		f := &filling{patch: p}
		if !p.Complete() {
			if f, err = a.fill(ctx, p); err != nil {
				return nil, false, err
			}
			f.needsForce = !p.Complete() && a.needsForce(f)
		}
		if fillings = append(fillings, f); f.changesVersion() {
			a.own.Purged = max(a.own.Purged, f.Purged())
			a.own.Cleaned = max(min(a.own.Cleaned, p.From), a.own.Purged)
		}
	}
	if dryRun || !segment.Progressed() {
		return fillings, false, nil
	}
	if err := r.commit(ctx, a, segment, fillings); err != nil {
		return nil, false, err
	}
	return fillings, true, nil
}

// changesVersion reports whether the patch may be in another state of compaction than the range that it replaces.
func (f *filling) changesVersion() bool {
	return f.patch.Next > f.patch.From && f.Compacted() && !f.Identical()
}

func (r *Repairer) commit(ctx context.Context, a *attempt, segment *storage.SegmentRepair, fillings []*filling) error {
	var purged kafka.Offset
	for _, f := range fillings {
		if len(f.skipped) > 0 {
			remains, err := f.patch.Remains()
			if err == nil {
				err = r.cfg.Replicas.SetAside(remains)
			}
			if err != nil {
				return err
			}
		}
		if f.patch.Next > f.patch.From && !f.Identical() {
			for _, source := range f.Sources {
				f.patch.Sources = append(f.patch.Sources, source.Basis)
			}
			f.patch.Sources = append(f.patch.Sources, f.witnesses...)
		}
		if f.changesVersion() {
			// A restored record must be compacted again before the tombstone that deletes it expires.
			if err := r.cfg.Dirs.Cleaner.MarkDirty(a.log, f.patch.Segment); err != nil {
				return err
			}
			purged = max(purged, f.Purged())
		}
	}
	return segment.Commit(ctx, purged, a.nowMs)
}
