package storage

import (
	"fmt"
	"math"
	"slices"

	"kvorum/broker/storage/internal/logfile"
	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
)

// canReplayFrom reports whether the batches after a snapshot still end its open transactions. Compaction or shortening may have removed their markers.
func (p *Producers) canReplayFrom(at kafka.Offset, entries []producer.Entry) bool {
	if !slices.ContainsFunc(entries, func(e producer.Entry) bool { return e.TransactionFirst != kafka.NoOffset }) {
		return true
	}
	return (at >= p.log.deletions.state.Load().Purge.End || !p.log.tiering.IsLocal()) && !p.wasShortened(at)
}

// wasShortened reports whether a segment has lost its first batches because they are below the log start offset.
func (p *Producers) wasShortened(base kafka.Offset) bool {
	l := p.log
	if base >= max(l.LogStart(), l.options.LogStart) {
		return false
	}
	header, _ := vfs.ReadStart(l.dir.FS, l.dir.At(logfile.Name(base, logfile.Log)), batch.HeaderSize) // The replay reports an error.
	return len(header) == batch.HeaderSize && batch.View(header).BaseOffset() > base
}

// statesBefore returns the producer state from the latest usable snapshot at or before base, and the offset of that snapshot. If there is no such
// snapshot, it returns the state at offset first, which is the base offset of the first segment. Log.appending must be held.
func (p *Producers) statesBefore(first, base kafka.Offset) (*producer.State, kafka.Offset, error) {
	l := p.log
	states := producer.New(first, math.MaxInt64)
	defer p.placeReset(states)
	for _, at := range slices.Backward(l.snapshots.offsets) {
		if at > base || at < first {
			continue
		}
		if _, entries, err := l.snapshots.read(at); err == nil && p.canReplayFrom(at, entries) {
			states.Load(entries, at)
			return states, at, nil
		} else if err != nil && !snapshotLost(err) {
			return nil, 0, err
		}
	}
	if first <= l.LogStart() {
		return states, first, nil
	}
	open, ok := l.dir.manifest.OpenTransactions(first)
	if !ok {
		l.tiering.requestSnapshot(first)
		return nil, 0, fmt.Errorf("%w before offset %d; see `kvorum cluster health` for the repair", errNoRemoteSnapshot, first)
	}
	states.Load(open, first)
	return states, first, nil
}

// snapshotAt returns the producer snapshot at the base offset of a segment. If that file is missing or corrupt, it replays the batches since the
// previous snapshot. Log.appending must not be held, and is not held during the replay.
func (p *Producers) snapshotAt(base kafka.Offset) ([]byte, error) {
	if data, _, err := p.log.snapshots.read(base); !snapshotLost(err) {
		return data, err
	}
	p.log.appending.Lock()
	r := p.planReplay(base, base)
	p.log.appending.Unlock()
	if base < r.all[0].base {
		return nil, ErrSegmentGone
	}
	return r.snapshot()
}

// writeSnapshot writes a producer snapshot at an offset that is at or after the log end offset. Log.appending must be held.
func (p *Producers) writeSnapshot(at kafka.Offset) error {
	if all := p.log.snapshots.offsets; len(all) > 0 && all[len(all)-1] >= at || !p.known() {
		return nil
	}
	p.mu.Lock()
	p.state.SetEnd(at)
	snapshot, history := p.state.Snapshot(), p.state.History()
	p.mu.Unlock()
	return p.log.snapshots.add(at, snapshot, history)
}

// planReplay selects the snapshot from which a replay starts. Log.appending must be held.
func (p *Producers) planReplay(base, to kafka.Offset) replayPlan {
	r := replayPlan{all: *p.log.segments.Load(), base: base, to: to}
	r.states, r.from, r.err = p.statesBefore(r.all[0].base, base)
	return r
}
