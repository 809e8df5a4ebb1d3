package storage

import (
	"slices"
	"sync"
	"sync/atomic"

	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// Producers owns the producer state of a log, and the last stable offset that follows from it.
//
// The state is a fold over the batches of the log. An append validates its batches against the state, writes them, and only then commits them to the state.
// After a restart or a truncation, the state is rebuilt from a snapshot (producers_replay.go). Corruption can prevent that (producers_suspend.go).
type Producers struct {
	log *Log

	// mu guards state and replaying, and the changes of the high watermark. It is acquired after Log.appending, and is held across neither write(2) nor fsync.
	mu    sync.Mutex
	state *producer.State
	// replaying is true while state covers only a part of the log, so that unstable must not be derived from it.
	replaying bool

	// unstable is the first unstable offset, or noUnstable.
	unstable atomic.Int64
	// suspended is the corrupt range that prevents a replay, or nil.
	suspended atomic.Pointer[Corruption]
	reset     knownReset // guarded by Log.appending
}

const noUnstable = int64(1<<63 - 1)

// All returns the state of the partition's producers, for DescribeProducers.
func (p *Producers) All() []producer.Entry {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.state.Entries()
}

// Open returns the producers that have an open transaction, oldest first.
func (p *Producers) Open() []producer.Entry {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.state.Open()
}

// Expire removes the producers that have been idle for producer.id.expiration.ms, and returns their number.
func (p *Producers) Expire(nowMs int64) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.state.Expire(nowMs)
}

// SetExpiration changes producer.id.expiration.ms.
func (p *Producers) SetExpiration(ms int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.state.SetExpiration(ms)
}

// inherit takes over the verification guards and the last batches of a log that this one replaces. Verification requests may be in flight for batches that
// will be appended with those guards.
func (p *Producers) inherit(old *Log) {
	// The copy lacks batches that were compacted or deleted. A batch of old beyond its end or in another leader epoch has diverged.
	history := slices.DeleteFunc(old.producers.All(), func(e producer.Entry) bool {
		last, _ := e.Last()
		own, other := p.log.epochs.At(last.LastOffset), old.epochs.At(last.LastOffset)
		return last.LastOffset >= p.log.LogEnd() || own != other && own != kafka.NoEpoch && other != kafka.NoEpoch
	})
	old.producers.mu.Lock()
	defer old.producers.mu.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.state.Inherit(old.producers.state)
	p.state.RestoreBatches(history)
}

// Guard returns the verification guard with which a transactional batch must be appended. It returns kafka.OpenTransaction if the batch
// continues an open transaction. Any other guard may be used once the transaction coordinator has confirmed, after Guard returned, that the
// partition is part of the transaction. INVALID_PRODUCER_EPOCH means that the producer was fenced.
func (p *Producers) Guard(b producer.GuardRequest, nowMs int64) (kafka.Guard, error) {
	b.EpochStart = p.log.epochs.latestStart()
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.Check(); err != nil {
		return 0, err
	}
	return p.state.Guard(b, nowMs)
}

// Transaction returns the transaction that a producer's next marker would end.
func (p *Producers) Transaction(id kafka.ProducerID) producer.Transaction {
	p.mu.Lock()
	t := p.state.Transaction(id)
	p.mu.Unlock()
	if t.Open() {
		t.LeaderEpoch = p.log.epochs.At(t.First)
	} else {
		t.LeaderEpoch = p.log.epochs.Latest()
	}
	return t
}

// Adopt lets the producer's batch that is being verified continue an open transaction of an earlier epoch.
func (p *Producers) Adopt(id kafka.ProducerID, t producer.Transaction) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.state.Adopt(id, t)
}

// CoordinatorEpoch returns the lowest coordinator epoch that a producer's next marker may have.
func (p *Producers) CoordinatorEpoch(id kafka.ProducerID) int32 {
	p.mu.Lock()
	defer p.mu.Unlock()
	e, _ := p.state.Get(id)
	return max(e.CoordinatorEpoch, 0)
}

// needsSnapshot reports whether the state has producers, or is unknown.
func (p *Producers) needsSnapshot() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.state.Len() > 0 || !p.known()
}

// validate validates the batches against the producer state and detects duplicates.
func (p *Producers) validate(records []byte, o AppendOptions) (earlier producer.Batch, duplicate bool, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.state.Begin(o.Origin)
	p.state.SetGuard(o.Guard)
	p.state.SetEnds(o.Ends)
	for v := range batch.AllValidated(records) {
		if !producer.AffectedBy(v) {
			continue
		}
		earlier, duplicate, err = p.state.Add(v, o.TransactionVersion)
		if err != nil || duplicate {
			return earlier, duplicate, err
		}
	}
	return producer.Batch{}, false, nil
}

// commit applies an append to the producer state after the batches have been written.
func (p *Producers) commit(s *segment, r appendSummary) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	defer p.keepCopy(s, s.size.Load()+r.size, r.last+1, p.log.HighWatermark())
	defer p.state.EnterEpoch(r.epoch) // The last batches may have no producer ID.
	if !r.hasProducerID {
		if p.known() {
			p.state.SetEnd(r.last + 1)
		}
		return nil
	}
	if err := s.abort(p.state.Commit(r.last + 1)); err != nil {
		return err
	}
	p.publishUnstable()
	return nil
}

// enterEpoch tells the state that the log has entered a leader epoch without an append.
func (p *Producers) enterEpoch(epoch kafka.LeaderEpoch) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.state.EnterEpoch(epoch)
}

// advanceStart applies a higher log start offset.
func (p *Producers) advanceStart(to kafka.Offset) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.state.LogStart(to)
	p.publishUnstable()
}

// restartAt forgets all producers of a log that is now empty, and moves the high watermark to its offset.
func (p *Producers) restartAt(at kafka.Offset) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.state.Clear(at)
	p.log.high.Store(int64(at))
	p.publishUnstable()
}

// SetHighWatermark moves the high watermark forward or backward, clamps it to the log's offset range, and returns the new value.
func (l *Log) SetHighWatermark(hw kafka.Offset) kafka.Offset {
	l.producers.mu.Lock()
	defer l.producers.mu.Unlock()
	hw = min(max(hw, l.LocalStart()), l.LogEnd())
	l.high.Store(int64(hw))
	l.producers.state.HighWatermark(hw)
	l.producers.publishUnstable()
	return hw
}

// publishUnstable publishes the first unstable offset. p.mu must be held. The value is at least the log start offset, because retention does
// not wait for open transactions, and consumers that were directed below the log start offset could never make progress.
func (p *Producers) publishUnstable() {
	if !p.replaying {
		p.publishUnstableBefore(p.suspended.Load())
	}
}

// publishUnstableBefore is like publishUnstable for a state that is suspended at a corrupt range, unless c is nil.
func (p *Producers) publishUnstableBefore(c *Corruption) {
	first, ok := p.state.FirstUnstable()
	if !ok {
		first = kafka.Offset(noUnstable)
	}
	if c != nil { // A transaction may start anywhere after the batches that were replayed.
		first = min(first, p.state.End(), c.From)
	}
	p.unstable.Store(int64(max(first, p.log.LogStart())))
}
