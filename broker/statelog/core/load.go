package core

import (
	stderrors "errors"
	"fmt"

	"kvorum/internal/invariant"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
	"kvorum/protocol/errors"
)

// load is how far a core has come before it is active.
type load struct {
	proof     kafka.Offset // end of the record that shows who leads; 0 before
	began     bool
	from, end kafka.Offset // what is still to be read
	hw        kafka.Offset // when it began
	againMs   int64        // of a core that rests
	data      []byte
	scratch   []byte
	// undecodable is the end offset of a batch that has a valid checksum and could not be loaded; 0 if there is none.
	undecodable kafka.Offset
}

const (
	// loadBytes is how much of the log is read at a time (offsets.load.buffer.size).
	loadBytes = 1 << 20
	// ReloadAfterMs is the pause before a partition that could not be read is tried
	// again.
	ReloadAfterMs = 5_000
)

// begin goes on with what comes before a core is active. A log that cannot be read
// is tried again.
func (c *Core) begin() {
	if c.phase == resting {
		if c.env.NowMs < c.againMs {
			return
		}
		c.phase = proving
	}
	if c.phase == proving {
		switch shown, err := c.prove(); {
		case err != nil:
			c.failed(err)
			return
		case !shown:
			return
		}
		c.phase = loading
		return // loading may have to wait for its turn
	}
	if err := c.loadSome(); err != nil {
		c.failed(err)
	}
}

func (c *Core) failed(err error) {
	c.Tell(Note{What: LoadFailed, Err: err, Damaged: isDamage(err), Offset: c.load.from, Wanted: c.load.undecodable})
	c.enter(resting, errors.CoordinatorLoadInProgress)
	c.againMs = c.env.NowMs + ReloadAfterMs
}

// loadSome folds a piece of the log into the state, and is active after the last
// one. What lies above the high watermark of the begin is seen when it is committed.
func (c *Core) loadSome() error {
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
		if err != nil && !c.pass(err) {
			return err
		}
		if (err != nil || len(l.data) > 0) && l.from < l.end {
			return nil // the last offsets may be gone by compaction
		}
	}
	c.state.Advance(l.end)
	c.loaded(l.hw)
	begun := c.state.Step(c.env, 0, Loaded{})
	invariant.Check(len(begun.Records)+len(begun.Answers) == 0, "a state that was loaded writes %d records, and answers %d requests",
		len(begun.Records), len(begun.Answers))
	c.apply(begun, c.state.End())
	c.Tell(Note{What: LoadedAll, Offset: l.end})
	c.phase, c.load = active, load{}
	return nil
}

// isDamage reports whether an error says that stored bytes are not what was written.
func isDamage(err error) bool {
	return errors.CodeOf(err) == errors.CorruptMessage || stderrors.Is(err, batch.ErrCorrupt) || stderrors.Is(err, batch.ErrShort)
}

// Missing says that no replica has the records from an offset on that were damaged here, up to
// next: a State that can do without them is loaded without them.
func (c *Core) Missing(from, next kafka.Offset) {
	if _, can := c.state.(Incomplete); !can {
		return // it would fail again at once
	}
	if c.missing == nil {
		c.missing = map[kafka.Offset]kafka.Offset{}
	}
	c.missing[from], c.againMs = next, 0
}

// pass goes on after damaged records that are known to be missing.
func (c *Core) pass(err error) bool {
	next, known := c.missing[c.load.from]
	if !known || !isDamage(err) {
		return false
	}
	c.Tell(Note{What: Passed, Offset: c.load.from, Wanted: next})
	c.state.(Incomplete).Lose()
	c.state.Advance(next)
	c.load.from = next
	return true
}

// fold loads batches; what lies below from was loaded before.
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
		if l.scratch, err = LoadBatch(repairing{c.state, c.Tell}, v, l.scratch); err != nil {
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
	tell func(Note)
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
	s.tell(Note{What: Repaired, Offset: at, Err: defect})
	return nil
}

// LoadBatch folds one batch of the log in. Batches come in the order of their offsets.
// scratch is a buffer for compressed batches, which is given back, perhaps larger; nothing of
// it or of the batch is kept. After an error all is as before the record that it names.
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
		return scratch, fmt.Errorf("the batch at offset %d: %w", v.BaseOffset(), err)
	}
	s.Advance(v.EndOffset())
	return scratch, nil
}
