package cluster

import (
	"math/rand/v2"

	"kvorum/broker/replica/core"
	"kvorum/broker/storage/wal"
	"kvorum/internal/kafka"
)

// With Plan.WAL, each broker runs the production write-ahead log. An append then returns before it is durable, and a later step of the broker completes
// the flush, so every fault can occur between the two. Until that step, the leader's high watermark stays below the records, and a follower sends no fetch
// that would report them. A commit, a checkpoint and a replay each take one step. The crash model of package logdirs interrupts them.

// walFileBytes is small, so that a run fills and recycles many files.
const walFileBytes = 16 << 10

// walPace is the average number of a broker's steps between two commits, and between two rounds of maintenance. It differs between processes. A slow
// commit lets followers overtake their leader, and rare checkpoints leave old entries for the replay.
type walPace struct{ commit, maintenance int }

const fastCommit, slowCommit = 3, 40

// openWAL replays what the previous process has left, and starts a new write-ahead log. No log may be open yet.
func (b *Broker) openWAL() {
	r, err := wal.Replay(b.fs, "/", wal.ReplayOptions{})
	if err != nil {
		b.w.Failf("Recovery", "broker %d: %v", b.ID, err)
	}
	if r.Restored > 0 {
		b.w.Tracef("broker %d restores %d of %d entries from its write-ahead log", b.ID, r.Restored, r.Entries)
		b.w.Event("records restored from the WAL")
	}
	b.pace = walPace{commit: []int{fastCommit, fastCommit, slowCommit}[b.w.Rand.IntN(3)], maintenance: []int{20, 400}[b.w.Rand.IntN(2)]}
	b.wal = wal.New(wal.Options{
		FS: b.fs, Dir: "/", FileBytes: walFileBytes, Random: rand.NewChaCha8([32]byte{byte(b.Starts), byte(b.Starts >> 8)}), Flush: b.flushNamed,
	})
}

// flushNamed flushes the open log in a partition directory, and reports whether it succeeded.
func (b *Broker) flushNamed(dir string) bool {
	for _, p := range b.Replicas {
		if p.Name.String() == dir {
			return p.Log.Flush() == nil
		}
	}
	return false
}

// stepWAL sometimes completes the due flushes, which then share one commit. More rarely, it performs the maintenance of package logdirs.
func (b *Broker) stepWAL() {
	w := b.w
	if w.Healing { // A slow commit is a fault.
		b.pace.commit = fastCommit
	}
	switch {
	case w.Chance(b.pace.commit):
		for _, p := range b.Replicas {
			p.completeFlush()
		}
	case !w.Chance(b.pace.maintenance):
	case b.lowDisk > 0 || w.Chance(30):
		w.Event("WAL drained")
		must(b.wal.Drain())
	default:
		if must(b.wal.Resume()); b.wal.NeedsCheckpoint() || w.Chance(8) {
			w.Event("WAL checkpointed")
			must(b.wal.Checkpoint(nil))
		}
	}
}

// completeFlush makes the appended records as durable as flush.messages requires, and lets the high watermark pass them.
func (p *Replica) completeFlush() {
	if !p.Log.FlushDue() {
		return
	}
	if must(p.Log.CompleteFlush()); p.Leader != nil {
		p.applyEffects(p.Leader.Step(core.Flushed{End: p.Log.FlushedEnd(), NowMs: p.w.Now}))
	}
}

// noteDurable records what each log of a stopping broker must still have when it is opened again. With flush.messages=1, that is everything which the
// broker may have reported to a leader or committed as the leader.
func (b *Broker) noteDurable() {
	if !b.w.Plan.Flush {
		return
	}
	for _, p := range b.Replicas {
		end := p.Log.FlushedEnd()
		if end < p.Log.LogEnd() {
			b.w.Event("stopped before a flush")
		}
		if p.Leader != nil {
			end = max(end, p.Leader.HighWatermark())
		}
		b.durable[p.Name] = end
	}
}

// checkDurable checks a log that has just been opened against noteDurable.
func (b *Broker) checkDurable(name kafka.TopicPartition, end kafka.Offset) {
	if want := b.durable[name]; end < want {
		b.w.Failf("FlushedRecordsSurvive", "broker %d relied on the records of %s below offset %d, but recovers only those below %d", b.ID, name, want, end)
	}
	delete(b.durable, name)
}
