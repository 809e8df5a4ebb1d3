package storage

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"kvorum/broker/storage/internal/batchscan"
	"kvorum/broker/storage/internal/index"
	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/protocol/batch"
)

// The producer state is rebuilt from the latest snapshot at or before an offset and the verified batches after that snapshot.
// The functions in this file run while the log is being opened, or with Log.appending held.

// rewind rebuilds the producer state as of offset end.
func (p *Producers) rewind(end kafka.Offset) error {
	if err := p.log.snapshots.dropFrom(end + 1); err != nil {
		return err
	}
	return p.load(end)
}

// loadSnapshot loads the latest copy or snapshot at or before offset until, and returns its offset. It deletes corrupt snapshots. If there is no
// snapshot, the state starts empty at the base offset of the first segment.
func (p *Producers) loadSnapshot(until kafka.Offset) (kafka.Offset, error) {
	l := p.log
	if at, found := p.loadCopy(until); found {
		return at, nil
	}
	for _, at := range slices.Backward(l.snapshots.offsets) {
		if at > until {
			continue
		}
		switch _, entries, err := l.snapshots.read(at); {
		case snapshotLost(err):
			if err := l.snapshots.discard(at, err); err != nil {
				return 0, err
			}
		case err != nil:
			return 0, err
		case p.canReplayFrom(at, entries):
			p.mu.Lock()
			p.state.Load(entries, at)
			p.mu.Unlock()
			return at, p.restoreBatches(at)
		}
	}
	// Also replay the batches that retention or DeleteRecords left below the log start offset, because their producers may still retry their last batch.
	start := until
	if all := *l.segments.Load(); len(all) > 0 {
		start = min(all[0].base, until)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.state.Clear(start)
	if open, ok := l.dir.manifest.OpenTransactions(start); ok && !l.tiering.IsLocal() {
		p.state.Load(open, start)
	}
	return start, nil
}

// load loads the latest snapshot, and folds the batches from there up to an offset into the producer state. It suspends the state if any of them is
// corrupt, or if the state of the remote records is unknown.
func (p *Producers) load(to kafka.Offset) error {
	l := p.log
	p.mu.Lock()
	p.replaying = true // A concurrent SetHighWatermark must not publish the last stable offset of a partial state.
	p.mu.Unlock()
	from, err := p.loadSnapshot(to)
	if err != nil {
		return err
	}
	p.mu.Lock()
	p.placeReset(p.state)
	p.mu.Unlock()
	all, corrupt := *l.segments.Load(), cmp.Or(l.tiering.unknownRemoteRange(from), l.corruptions.in(from, to))
	for i := max(floor(all, from), 0); corrupt == nil && from < to && i < len(all) && all[i].base < to; i++ {
		s := all[i]
		if err = p.replaySegment(s, from, to); batchscan.IsCorrupt(err) {
			l.corruptions.record(s, err, from)
			if s.corrupt() && l.corruptions.in(from, to) == nil { // The search for the first batch has failed, and now skips the range.
				err = p.replaySegment(s, from, to)
			}
		}
		if s.corrupt() {
			corrupt = l.corruptions.in(from, to)
		}
		if err != nil && corrupt == nil {
			return fmt.Errorf("rebuild producer state from %s: %w", s.log.Name(), err)
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.replaying = false; corrupt == nil {
		p.state.SetEnd(to)
		p.state.EnterEpoch(l.epochs.At(to))
	}
	p.state.LogStart(l.LogStart())
	l.high.Store(min(max(l.high.Load(), int64(l.LocalStart())), int64(to)))
	p.state.HighWatermark(l.HighWatermark())
	p.publishUnstableBefore(corrupt)
	p.suspended.Store(corrupt)
	return nil
}

func (p *Producers) replaySegment(s *segment, from, to kafka.Offset) error {
	h, found, err := s.find(from)
	if errors.Is(err, index.ErrCorrupt) {
		if err := p.log.derived.rebuildIndexes(s); err != nil {
			return err
		}
		h, found, err = s.find(from)
	}
	if err != nil || !found {
		return err
	}
	return s.eachBatch(h.Position, from, to, func(h batchscan.Header, v batch.View) error { return p.fold(s, h, v) })
}

// fold applies one batch to the producer state. If the batch aborts a transaction, fold adds that transaction to the segment's transaction index.
func (p *Producers) fold(s *segment, h batchscan.Header, v batch.View) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	ended, err := s.foldBatch(h, v, p.state)
	if err != nil || planted.Is(planted.ForgetAborted) {
		return err
	}
	if err := s.abort(ended); FaultOf(err) != CorruptionFault { // A corrupt index is rebuilt on its first use.
		return err
	}
	return nil
}

// foldBatch applies a verified batch of the segment to the producer state, and returns the transactions that the batch completes.
func (s *segment) foldBatch(h batchscan.Header, v batch.View, states *producer.State) ([]producer.Completed, error) {
	if producer.AffectedBy(v) && h.Base < states.End() { // Either this batch or the previous one is corrupt.
		return nil, batchscan.Errorf(s.log.Name(), h.Position, batch.ErrCorrupt, "base offset %d, expected at least %d", h.Base, states.End())
	}
	ended, err := states.Replay(v)
	if err != nil {
		return nil, batchscan.Errorf(s.log.Name(), h.Position, batch.ErrCorrupt, "inconsistent producer state: %v", err)
	}
	return ended, nil
}

// abort adds the aborted transactions among the completed ones to the transaction index.
func (s *segment) abort(ended []producer.Completed) error {
	for _, a := range abortedOf(ended) {
		if err := s.aborted.Add(a); err != nil {
			return err
		}
	}
	return nil
}
