package core

import (
	"fmt"

	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/metadatalog/image"
)

// World holds the cluster metadata and configs that decisions depend on. logcore.Env.World must be a *World.
type World struct {
	Image *image.Image
	// Updates is share.coordinator.snapshot.update.records.per.snapshot, ColdMs
	// share.coordinator.cold.partition.snapshot.interval.ms, and PruneMs
	// share.coordinator.state.topic.prune.interval.ms.
	Updates         int
	ColdMs, PruneMs int64
	// RestoreWindowMs is kvorum.topic.restore.window.ms.
	RestoreWindowMs int64
}

// Defaults holds Apache Kafka's default values.
var Defaults = World{Image: image.Empty(), Updates: 500, ColdMs: 300_000, PruneMs: 300_000}

// Prune is a task that deletes the redundant records before an offset. It is repeated in every interval, so a failed task is retried.
type Prune struct{ Before kafka.Offset }

// Timer kinds.
const (
	coldTimer logcore.TimerKind = iota // snapshot cold share-partitions
	pruneTimer
	retentionTimer // the restore window of a deleted topic ends; Of is the 16 bytes of its ID
)

// step holds the context of one call to Step.
type step struct {
	*state
	env   logcore.Env
	world *World
	out   logcore.Effects
	bytes int // total size of the records
}

// Step implements logcore.State. It handles Ops, TopicsDeleted and the events of package core.
func (s *state) Step(env logcore.Env, token logcore.Token, e logcore.Event) logcore.Effects {
	t := &step{state: s, env: env, world: env.World.(*World)}
	switch e := e.(type) {
	case Ops:
		results := make([]Result, len(e))
		for i := range e {
			results[i] = t.execute(&e[i])
		}
		t.answer(token, results)
	case TopicsDeleted:
		t.topicsDeleted(e)
		t.answer(token, nil)
	case logcore.Loaded:
		t.timer(coldTimer, t.world.ColdMs)
		t.timer(pruneTimer, t.world.PruneMs)
		t.resumeRetention()
	case logcore.RolledBack: // this state machine never parks requests
	case logcore.Fired:
		t.fired(e.Timer)
	default:
		panic(fmt.Sprintf("sharestate: unexpected event type %T", e))
	}
	// The records are independent of each other, so a large set may be split across batches.
	t.out.Splittable = t.bytes > env.MaxBatch/2
	return t.out
}

func (t *step) answer(token logcore.Token, a any) {
	t.out.Replies = append(t.out.Replies, logcore.Reply{Token: token, Response: a})
}

func (t *step) timer(k logcore.TimerKind, afterMs int64) {
	t.out.Timers = append(t.out.Timers, logcore.TimerChange{Timer: logcore.Timer{Kind: k}, AtMs: t.env.NowMs + max(afterMs, 1)})
}

func (t *step) fired(timer logcore.Timer) {
	switch timer.Kind {
	case coldTimer:
		t.snapshotCold()
		t.timer(coldTimer, t.world.ColdMs)
	case retentionTimer:
		t.endRetention(timer)
	case pruneTimer:
		// The corrupt records are the only evidence that an unknown share-partition had state, so a log that has any is not pruned.
		if before := t.firstNeededOffset(); before > 0 && !t.lossy {
			t.out.Tasks = append(t.out.Tasks, Prune{before})
		}
		t.timer(pruneTimer, t.world.PruneMs)
	}
}

// write emits a record of the given type and folds it into the state.
func (t *step) write(recordType uint16, part string, d *partitionState) {
	value := d.update
	if recordType == typeSnapshot {
		value = d.snapshot
	}
	t.append(entry(recordType, part, value()))
	t.fold(t.end, recordType, part, d)
}

func (t *step) delete(part string) {
	t.append(entry(typeSnapshot, part, nil))
	t.parts.Delete(part)
	t.end++
}

func (t *step) append(r logcore.Record) {
	t.out.Records = append(t.out.Records, r)
	t.bytes += len(r.Key) + len(r.Value)
}

// snapshotCold writes a new snapshot for each cold share-partition, so that its earlier records can be pruned. It does nothing if every
// share-partition already has a cold snapshot, because pruning would gain nothing (ShareCoordinatorShard.snapshotColdPartitions).
func (t *step) snapshotCold() {
	allCold := true
	t.parts.Scan(func(_ string, d *partitionState) bool {
		allCold = d.createdMs != d.writtenMs
		return allCold
	})
	if allCold {
		return
	}
	for _, part := range t.parts.Keys() {
		// A timestamp from a fast clock would stop pruning until that time. The new snapshot replaces the timestamp.
		if d := t.parts.Find(part); d.writtenMs > t.env.WallMs || t.env.WallMs-d.writtenMs >= t.world.ColdMs {
			snap := *d
			snap.snapshotEpoch, snap.writtenMs = d.snapshotEpoch+1, t.env.WallMs
			t.write(typeSnapshot, part, &snap)
		}
	}
}

// firstNeededOffset returns the offset of the oldest record that the state depends on.
func (t *step) firstNeededOffset() kafka.Offset {
	first := t.end
	for _, d := range t.parts.Scan {
		first = min(first, d.at)
	}
	if planted.Is(planted.PruneToLatest) {
		for _, d := range t.parts.Scan {
			first = max(first, d.at)
		}
	}
	return first
}
