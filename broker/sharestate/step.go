package sharestate

import (
	"fmt"

	"kvorum/broker/statelog/core"
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/metadatalog/image"
)

// World is what decisions need from the cluster and the configuration: core.Env.World is a
// *World.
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

// Defaults are Kafka's.
var Defaults = World{Image: image.Empty(), Updates: 500, ColdMs: 300_000, PruneMs: 300_000}

// Prune is a task: no record before an offset is needed any more.
type Prune struct{ Before kafka.Offset }

// The timers of a state.
const (
	coldTimer core.TimerKind = iota // quiet partitions are to get snapshots
	pruneTimer
	retentionTimer // the restore window of a deleted topic ends; Of is the 16 bytes of its ID
)

// step is one decision under way.
type step struct {
	*state
	env   core.Env
	world *World
	out   core.Effects
	bytes int // of the records
}

// Step implements core.State. Events are Asked, TopicsDeleted, and those of package core.
func (s *state) Step(env core.Env, token core.Token, e core.Event) core.Effects {
	t := &step{state: s, env: env, world: env.World.(*World)}
	switch e := e.(type) {
	case Asked:
		answers := make([]Answer, len(e))
		for i := range e {
			answers[i] = t.ask(&e[i])
		}
		t.answer(token, answers)
	case TopicsDeleted:
		t.topicsDeleted(e)
		t.answer(token, nil)
	case core.Loaded:
		t.timer(coldTimer, t.world.ColdMs)
		t.timer(pruneTimer, t.world.PruneMs)
		t.resumeRetention()
	case core.RolledBack: // no request waits in this state
	case core.Fired:
		t.fired(e.Timer)
	default:
		panic(fmt.Sprintf("sharestate: an event of type %T", e))
	}
	// Each record counts by itself, so that many of them need not be in one batch.
	t.out.Splittable = t.bytes > env.MaxBatch/2
	return t.out
}

func (t *step) answer(token core.Token, a any) {
	t.out.Answers = append(t.out.Answers, core.Answer{Token: token, Response: a})
}

func (t *step) timer(k core.TimerKind, afterMs int64) {
	t.out.Timers = append(t.out.Timers, core.TimerChange{Timer: core.Timer{Kind: k}, AtMs: t.env.NowMs + max(afterMs, 1)})
}

func (t *step) fired(timer core.Timer) {
	switch timer.Kind {
	case coldTimer:
		t.refresh()
		t.timer(coldTimer, t.world.ColdMs)
	case retentionTimer:
		t.endRetention(timer)
	case pruneTimer:
		if before := t.needed(); before > t.cut {
			t.cut = before
			t.out.Tasks = append(t.out.Tasks, Prune{before})
		}
		t.timer(pruneTimer, t.world.PruneMs)
	}
}

// write writes a record of one of the types and folds it.
func (t *step) write(of uint16, part string, d *deliveries) {
	value := d.update
	if of == typeSnapshot {
		value = d.snapshot
	}
	t.append(entry(of, part, value()))
	t.fold(t.end, of, part, d)
}

func (t *step) delete(part string) {
	t.append(entry(typeSnapshot, part, nil))
	t.parts.Delete(part)
	t.end++
}

func (t *step) append(r core.Record) {
	t.out.Records = append(t.out.Records, r)
	t.bytes += len(r.Key) + len(r.Value)
}

// refresh gives partitions that have been quiet a new snapshot, so that what lies before it in
// the log can go; not if all are quiet and have one, because then there is nothing to gain
// (ShareCoordinatorShard.snapshotColdPartitions).
func (t *step) refresh() {
	quiet := true
	t.parts.Scan(func(_ string, d *deliveries) bool {
		quiet = d.createdMs != d.writtenMs
		return quiet
	})
	if quiet {
		return
	}
	for _, part := range t.parts.Keys() {
		if d, _ := t.parts.Get(part); t.env.WallMs-d.writtenMs >= t.world.ColdMs {
			again := *d
			again.snapshotEpoch, again.writtenMs = d.snapshotEpoch+1, t.env.WallMs
			t.write(typeSnapshot, part, &again)
		}
	}
}

// needed is the first offset of a record that anything depends on.
func (t *step) needed() kafka.Offset {
	first := t.end
	t.parts.Scan(func(_ string, d *deliveries) bool {
		first = min(first, d.at)
		return true
	})
	if planted.Is(planted.PruneToNewest) {
		t.parts.Scan(func(_ string, d *deliveries) bool {
			first = max(first, d.at)
			return true
		})
	}
	return first
}
