package core

import (
	"math/rand/v2"
	"slices"
	"testing"

	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// perOffset expands a list of batches to the state of each offset below 100.
func perOffset(list []Batch) (states [100]Batch) {
	for _, b := range list {
		for o := max(b.First, 0); o <= b.Last && o < 100; o++ {
			if states[o] == (Batch{}) || b.supersedes(states[o]) {
				states[o] = Batch{State: b.State, Deliveries: b.Deliveries}
			}
		}
	}
	return states
}

// The merged list gives every record the same state as its inputs, using the fewest possible batches.
func TestMerge(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 20_000 {
		var parts [2][]Batch
		for i := range parts {
			for range r.IntN(8) {
				first := r.Int64N(80)
				parts[i] = append(parts[i], Batch{kafka.Offset(first), kafka.Offset(first + r.Int64N(20) - 1), int8(r.IntN(5)), int16(1 + r.IntN(3))})
			}
		}
		start := kafka.Offset(r.Int64N(30) - 1)
		got := merge(parts[0], parts[1], start)
		want := perOffset(slices.Concat(parts[0], parts[1]))
		clear(want[:max(start, 0)])
		if perOffset(got) != want {
			t.Fatalf("merge(%v, %v, %d) = %v: wrong record states", parts[0], parts[1], start, got)
		}
		for i := 1; i < len(got); i++ {
			a, b := got[i-1], got[i]
			if a.Last >= b.First || a.Last+1 == b.First && a.State == b.State && a.Deliveries == b.Deliveries {
				t.Fatalf("merge(%v, %v, %d) = %v: overlapping or unmerged batches", parts[0], parts[1], start, got)
			}
		}
	}
}

// After any sequence of operations, replaying the log yields the live state, even after pruning. A rejected operation writes nothing.
func TestRandomOperations(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	for range 100 {
		w := newWorld(t)
		w.config.Updates, w.config.ColdMs, w.config.PruneMs = r.IntN(6), 500, 700
		topics := []kafka.TopicID{{1}, {2}, {3}}
		w.topic(topics[0], 2)
		w.topic(topics[1], 1)
		w.step(logcore.Loaded{})
		for range 200 {
			var qs []Op
			for range 1 + r.IntN(3) {
				q := Op{Type: OpType(r.IntN(5)), Part: Part{[]string{"a", "b"}[r.IntN(2)], topics[r.IntN(3)], int32(r.IntN(4) - 1)}}
				q.StateEpoch, q.LeaderEpoch, q.Complete, q.Start = int32(r.IntN(5)-1), int32(r.IntN(5)-1), int32(r.IntN(5)), kafka.Offset(r.IntN(50)-1)
				for range r.IntN(4) {
					first := kafka.Offset(r.IntN(60))
					q.Batches = append(q.Batches, Batch{first, first + kafka.Offset(r.IntN(9)), 2, int16(r.IntN(4))})
				}
				qs = append(qs, q)
			}
			before, written := w.state.String(), len(w.log)
			results := w.put(qs...)
			if !slices.ContainsFunc(results, func(a Result) bool { return a.Err == nil }) && (len(w.log) != written || w.state.String() != before) {
				t.Fatalf("rejected operations %+v changed the state or the log", qs)
			}
			w.advance(r.Int64N(100))
		}
		if len(w.log) == 0 || len(w.tasks) == 0 {
			t.Fatalf("got %d records and %d prune tasks, want at least one of each", len(w.log), len(w.tasks))
		}
		before := w.tasks[len(w.tasks)-1].(Prune).Before
		for _, from := range []kafka.Offset{0, before} {
			live, reloaded := w.state.Clone().(*state), w.replayed(from)
			if from > 0 { // pruning loses leader epochs from before a reinitialization; the state epoch still fences those leaders
				live.forgetLeaders()
				reloaded.forgetLeaders()
			}
			if live.String() != reloaded.String() {
				t.Fatalf("live:\n%s\nreplayed from offset %d:\n%s", live, from, reloaded)
			}
		}
	}
}

// The log of idle share-partitions is pruned to a few records and then stops growing.
func TestLogIsPruned(t *testing.T) {
	w := newWorld(t)
	topic := kafka.TopicID{1}
	w.topic(topic, 2)
	w.step(logcore.Loaded{})
	for p := range int32(2) {
		w.put(Op{Type: Initialize, Part: Part{"g", topic, p}})
	}
	for range 2000 {
		w.put(Op{Type: Write, Part: Part{"g", topic, 0}, Batches: []Batch{{5, 6, 0, 1}}})
	}
	w.advance(11 * 300_000)
	last := w.tasks[len(w.tasks)-1].(Prune).Before
	if left := w.state.End() - last; len(slices.Compact(slices.Clone(w.tasks))) > 2 || left > 3 {
		t.Errorf("after prune tasks %v, %d records remain", w.tasks, left)
	}
	w.tasks = nil
	if w.advance(300_000); !slices.Equal(w.tasks, []any{Prune{last}}) {
		t.Errorf("got tasks %v, want the last task again in case it failed", w.tasks)
	}
	if w.step(TopicsDeleted{topic: true}); w.state.parts.Len() != 0 {
		t.Error("state remains after its topic was deleted")
	}
	w.config.Image = Defaults.Image
	a := w.put(Op{Type: Write, Part: Part{"g", topic, 0}}, Op{Type: Summarize, Part: Part{"g", topic, 0}})
	if errcode.CodeOf(a[0].Err) != errcode.InvalidRequest || errcode.CodeOf(a[1].Err) != errcode.UnknownTopicOrPartition {
		t.Errorf("operations on a deleted topic: got %+v, want INVALID_REQUEST and UNKNOWN_TOPIC_OR_PARTITION", a)
	}
}

// If one request writes many partitions, its records may be split across batches.
func TestLargeRequestIsSplittable(t *testing.T) {
	w := newWorld(t)
	topic := kafka.TopicID{1}
	w.topic(topic, 10_000)
	var qs Ops
	for p := range int32(10_000) {
		qs = append(qs, Op{Type: Initialize, Part: Part{"g", topic, p}})
	}
	out := w.state.Step(logcore.Env{World: &w.config, MaxBatch: 1 << 20}, 1, qs)
	if len(out.Records) != 10_000 || !out.Splittable {
		t.Errorf("got %d records, splittable=%v, want 10000 and true", len(out.Records), out.Splittable)
	}
}

// Any record is either rejected without changing the state or survives a round trip through the encoder. The state machine keeps working afterward.
func FuzzLoad(f *testing.F) {
	for _, r := range records(f)[:40] {
		f.Add(r.Key, r.Value, r.Value == nil)
	}
	f.Fuzz(func(t *testing.T, key, value []byte, tombstone bool) {
		if tombstone {
			value = nil
		}
		w := newWorld(t)
		if err := w.state.Load(0, -1, key, value); err != nil {
			if w.state.End() != 0 || w.state.parts.Len() != 0 {
				t.Fatalf("record was rejected (%v) but changed the state:\n%s", err, w.state)
			}
			return
		}
		w.log = append(w.log, logcore.Record{})
		w.config.ColdMs = 0
		w.step(logcore.Loaded{})
		w.state.parts.Scan(func(part string, d *partitionState) bool {
			p, err := parseKey(part)
			if err != nil || p.key() != part {
				t.Fatalf("key %q parses as %+v, %v", part, p, err)
			}
			w.put(Op{Type: Read, Part: p, LeaderEpoch: 7}, Op{Type: Initialize, Part: p, StateEpoch: 7})
			reloaded, err := parse(typeSnapshot, d.snapshot())
			if err != nil || !slices.Equal(reloaded.batches, d.batches) || reloaded.start != d.start || reloaded.complete != d.complete {
				t.Fatalf("%+v decodes as %+v, %v", d, reloaded, err)
			}
			return true
		})
	})
}

// If log records are lost, the leader of a share-partition that has no remaining state redelivers all records and continues from there.
func TestLostRecordsAreDeliveredAgain(t *testing.T) {
	topic := kafka.TopicID{1}
	submit := func(w *world, verb OpType, q Op) Result {
		q.Type, q.Part = verb, Part{"g", topic, 0}
		return w.put(q)[0]
	}
	for _, lossy := range []bool{false, true} {
		w := newWorld(t)
		w.topic(topic, 1)
		if lossy {
			w.state.Lose()
			w.state = w.state.Clone().(*state)
		}
		read, written := submit(w, Read, Op{LeaderEpoch: 3}), submit(w, Write, Op{LeaderEpoch: 3, StateEpoch: 7, Start: 5})
		if (read.Err == nil) != lossy || (written.Err == nil) != lossy || read.Start != 0 {
			t.Errorf("lossy %v: %+v, %+v", lossy, read, written)
		}
		w.state = w.replayed(0)
		if read = submit(w, Read, Op{LeaderEpoch: 4}); (read.Err == nil) != lossy || lossy && read.Start != 5 {
			t.Errorf("lossy %v, after reload: %+v", lossy, read)
		}
		if begun := submit(w, Initialize, Op{StateEpoch: 1, Start: 9}); begun.Err != nil {
			t.Errorf("lossy %v: failed to reset offsets: %v", lossy, begun.Err)
		}
	}
}

func TestLogWithCorruptRecordsIsNotPruned(t *testing.T) {
	w := newWorld(t)
	topic := kafka.TopicID{1}
	w.topic(topic, 1)
	w.state.Lose()
	w.step(logcore.Loaded{})
	for epoch := range int32(3) {
		w.put(Op{Type: Initialize, Part: Part{"g", topic, 0}, StateEpoch: epoch})
	}
	if w.advance(3 * 300_000); len(w.tasks) > 0 {
		t.Errorf("got the tasks %v, want none", w.tasks)
	}
}

func TestSnapshotFromAFastClockIsRewrittenOnce(t *testing.T) {
	w, topic := newWorld(t), kafka.TopicID{1}
	w.topic(topic, 1)
	w.nowMs = 1 << 40
	w.put(Op{Type: Initialize, Part: Part{"g", topic, 0}})
	w.nowMs = 1000
	w.step(logcore.Loaded{})
	if w.advance(10 * w.config.ColdMs); len(w.log) != 2 || !slices.Contains(w.tasks, any(Prune{1})) {
		t.Errorf("got %d records and tasks %v, want 2 records of which the first is pruned", len(w.log), w.tasks)
	}
}
