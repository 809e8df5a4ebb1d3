package core

import (
	"errors"
	"fmt"

	"kvorum/internal/invariant"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// load tracks the progress of a core that is not active yet.
type load struct {
	confirmEnd kafka.Offset // end offset of the leadership confirmation record; 0 until it is appended
	began      bool
	from, end  kafka.Offset // the range that remains to be read
	hw         kafka.Offset // the high watermark when the load started
	retryAtMs  int64        // when to retry after a failed load
	data       []byte
	scratch    []byte
	// undecodable is the end offset of a batch that has a valid checksum and could not be loaded; 0 if there is none.
	undecodable kafka.Offset
}

const (
	// loadBytes is the number of log bytes read at a time (offsets.load.buffer.size).
	loadBytes = 1 << 20
	// ReloadAfterMs is the backoff before a failed load is retried.
	ReloadAfterMs = 5_000
)

// advanceLoad performs the next step toward the active phase. A failed load is retried.
func (c *Core) advanceLoad() {
	if c.phase == backingOff {
		if c.env.NowMs < c.retryAtMs {
			return
		}
		c.phase = confirming
	}
	if c.phase == confirming {
		switch confirmed, err := c.confirmLeadership(); {
		case err != nil:
			c.failed(err)
			return
		case !confirmed:
			return
		}
		c.phase = loading
		return // the owner may have to wait for a load slot
	}
	if err := c.loadChunk(); err != nil {
		c.failed(err)
	}
}

func (c *Core) failed(err error) {
	c.Notify(Note{Kind: LoadFailed, Err: err, Corrupt: isCorruption(err), Offset: c.load.from, Wanted: c.load.undecodable})
	c.enter(backingOff, errcode.CoordinatorLoadInProgress)
	c.retryAtMs = c.env.NowMs + ReloadAfterMs
}

// loadChunk folds one chunk of the log into the state and activates the core after the last chunk. Records above the initial high watermark become
// visible once they are committed.
func (c *Core) loadChunk() error {
	l := &c.load
	if !l.began {
		hw, err := c.Log.HighWatermark()
		if err != nil {
			return err
		}
		*l = load{began: true, from: c.Log.Start(), end: c.Log.End(), hw: hw}
	}
	if l.from < l.end {
		var err error
		if l.data, err = c.Log.Read(l.data[:0], l.from, loadBytes); err == nil {
			err = c.fold(l.data)
		}
		if err != nil && !c.skipMissing(err) {
			return err
		}
		if (err != nil || len(l.data) > 0) && l.from < l.end {
			return nil // an empty read also ends the load, because compaction may have removed the last offsets
		}
	}
	c.state.Advance(l.end)
	c.loaded(l.hw)
	begun := c.state.Step(c.env, 0, Loaded{})
	invariant.Check(len(begun.Records)+len(begun.Replies) == 0, "the Loaded event produced %d records and %d responses, want none",
		len(begun.Records), len(begun.Replies))
	c.apply(begun, c.state.End())
	c.Notify(Note{Kind: LoadedAll, Offset: l.end})
	c.phase, c.load = active, load{}
	return nil
}

// isCorruption reports whether an error indicates corrupt data.
func isCorruption(err error) bool {
	return errcode.CodeOf(err) == errcode.CorruptMessage || errors.Is(err, batch.ErrCorrupt) || errors.Is(err, batch.ErrShort)
}

// Missing reports that the records from offset from up to next are corrupt and that no replica has an intact copy. A State that implements Incomplete
// is then loaded without them, and the result is true.
func (c *Core) Missing(from, next kafka.Offset) bool {
	if _, can := c.state.(Incomplete); !can {
		return false // an immediate retry would fail again
	}
	if c.missing == nil {
		c.missing = map[kafka.Offset]kafka.Offset{}
	}
	c.missing[from], c.retryAtMs = next, 0
	return true
}

// Restored reports that the record at an offset is intact. A load that has failed there is retried immediately, but only once, because it may have failed for
// another reason. A state that was loaded without the record is loaded again.
func (c *Core) Restored(at kafka.Offset) {
	_, skipped := c.missing[at]
	if delete(c.missing, at); skipped && (c.phase == active || c.phase == loading) {
		c.enter(backingOff, errcode.CoordinatorLoadInProgress)
	}
	if skipped || c.restoredEnd != at+1 {
		c.retryAtMs, c.restoredEnd = 0, at+1
	}
}

// skipMissing skips corrupt records that are known to be missing on all replicas.
func (c *Core) skipMissing(err error) bool {
	next, known := c.missing[c.load.from]
	if !known || !isCorruption(err) {
		return false
	}
	c.Notify(Note{Kind: RecordsSkipped, Offset: c.load.from, Wanted: next})
	c.state.(Incomplete).Lose()
	c.state.Advance(next)
	c.load.from = next
	return true
}

// fold loads batches, skipping those that are already loaded.
func (c *Core) fold(data []byte) error {
	l := &c.load
	for v, err := range batch.All(data) {
		if err != nil {
			return err
		}
		if v.EndOffset() <= l.from {
			continue
		}
		if err := v.CheckCRC(); err != nil {
			return err
		}
		if c.committed == nil && v.EndOffset() > l.hw {
			c.committed = c.state.Clone()
		}
		if l.scratch, err = LoadBatch(repairing{c.state, c.Notify}, v, l.scratch); err != nil {
			l.undecodable = v.EndOffset()
			return err
		}
		l.from = v.EndOffset()
	}
	return nil
}

// repairing loads records into a State, and lets a Repairer replace the records that the State rejects.
type repairing struct {
	State
	notify func(Note)
}

// Load implements Fold.
func (s repairing) Load(at kafka.Offset, producer kafka.ProducerID, key, value []byte) error {
	defect := s.State.Load(at, producer, key, value)
	repairer, can := s.State.(Repairer)
	if defect == nil || !can {
		return defect
	}
	replacement, ok := repairer.Repair(Record{key, value})
	if !ok {
		return defect
	}
	for _, r := range replacement {
		if err := s.State.Load(at, producer, r.Key, r.Value); err != nil {
			return err
		}
	}
	s.notify(Note{Kind: Repaired, Offset: at, Err: defect})
	return nil
}

// LoadBatch folds one log batch into s. Batches must be passed in offset order. scratch is a decompression buffer and is returned, possibly enlarged.
// Neither scratch nor the batch is retained. After an error, s is as it was before the record that the error names.
func LoadBatch(s Fold, v batch.View, scratch []byte) ([]byte, error) {
	if v.Control() {
		m, ok, err := v.EndTxn()
		if err != nil {
			return scratch, err
		}
		if ok {
			s.LoadEnd(v.BaseOffset(), m.ProducerID, m.Commit)
		}
		s.Advance(v.EndOffset())
		return scratch, nil
	}
	producer := kafka.ProducerID(-1)
	if v.Transactional() {
		producer = v.ProducerID()
	}
	it := v.Records()
	if v.Codec() != batch.None {
		// The limit is above the writer's, because earlier releases and Apache Kafka have written larger batches.
		inflated, err := v.AppendInflated(scratch[:0], batch.MaxInflated)
		if err != nil {
			return scratch, err
		}
		scratch, it = inflated, v.RecordsIn(inflated)
	}
	for it.Next() {
		r := it.Record()
		if err := s.Load(it.Offset(), producer, r.Key, r.Value); err != nil {
			return scratch, err
		}
	}
	if err := it.Err(); err != nil {
		return scratch, fmt.Errorf("batch at offset %d: %w", v.BaseOffset(), err)
	}
	s.Advance(v.EndOffset())
	return scratch, nil
}
