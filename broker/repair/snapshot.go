package repair

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"kvorum/broker/storage"
	"kvorum/internal/backoff"
	"kvorum/internal/kafka"
	"kvorum/internal/problem"
)

// replayBytes is the size of one read of the remote batches that follow a producer snapshot.
const replayBytes = 1 << 20

// snapshotKey identifies the attempts to restore the producer snapshot of a tiered log.
func snapshotKey(l *storage.Log) segmentKey { return segmentKey{l, kafka.NoOffset} }

// trySnapshot makes one attempt to restore the producer snapshot of a tiered log, and backs off after a failure.
func (r *Repairer) trySnapshot(ctx context.Context, l *storage.Log) {
	err := r.restoreSnapshot(ctx, l)
	if err == nil || ctx.Err() != nil {
		return
	}
	r.cfg.Log.Warn("cannot restore producer snapshot, will retry", "partition", l.Partition().String(), "error", err)
	r.mu.Lock()
	defer r.mu.Unlock()
	failures := 1
	if p := r.segments[snapshotKey(l)]; p != nil {
		failures += p.failures
	}
	pause := backoff.Schedule{Initial: scanInterval, Max: maxBackoff}.Delay(failures)
	r.segments[snapshotKey(l)] = &progress{failures: failures, retryAt: r.cfg.Clock.Now().Add(pause)}
}

// CannotRestoreSnapshot reports whether a log still needs the producer snapshot of its remote records after a failed attempt.
func (r *Repairer) CannotRestoreSnapshot(l *storage.Log) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return l.Tiering().NeedsSnapshot() && r.segments[snapshotKey(l)] != nil
}

func (r *Repairer) restoreSnapshot(ctx context.Context, l *storage.Log) error {
	sources, closeSources, err := r.cfg.Replicas.Sources(l)
	if err != nil {
		return err
	}
	defer closeSources()
	bucket := slices.IndexFunc(sources, func(s Source) bool { return s.Snapshot != nil })
	return l.Tiering().RestoreSnapshot(storage.RemoteRecords{
		Snapshot: func(until kafka.Offset) ([]byte, kafka.Offset, error) {
			if bucket < 0 {
				return nil, 0, errors.New("tiered storage is disabled")
			}
			return sources[bucket].Snapshot(ctx, until)
		},
		Read: func(from kafka.Offset) ([]byte, kafka.Offset, error) {
			reply, err := sources[bucket].Read(ctx, from, replayBytes)
			return reply.Records, reply.Next, err
		},
	})
}

// snapshotProblems reports the logs that wait for a producer snapshot from the bucket.
func (r *Repairer) snapshotProblems() (all []problem.Problem) {
	if !r.cfg.Dirs.MayNeedRepair() {
		return nil
	}
	for _, l := range r.cfg.Replicas.Logs() {
		if l.Tiering().NeedsSnapshot() {
			all = append(all, problem.Problem{
				Kind: problem.LogCorrupt, Partitions: []string{l.Partition().String()},
				Summary: fmt.Sprintf("broker %d is restoring a lost producer snapshot from remote storage", r.cfg.Self),
				Impact:  "while this replica is the leader, uploads, idempotent producers and read_committed consumers may have to wait",
				Remedy:  "wait; if this persists, look for \"cannot restore producer snapshot\" in the broker's log",
			})
		}
	}
	return all
}
