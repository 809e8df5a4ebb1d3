package replay

import (
	"fmt"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol/batch"
)

// run is batches being applied to a copy of the state. They share a delta as far as transactions let
// them: nobody sees the images between them, and each would copy its way through the tables.
// At an error the run is dropped.
type run struct {
	state
	delta    *image.Delta   // on top of current; nil while no record follows that
	at       image.Position // of the last record that was taken
	steps    []Published
	controls []record.Control // of the last batch, if it is a control batch
}

// take applies a batch, or passes over one that was applied before.
func (w *run) take(v batch.View) (err error) {
	if v.EndOffset() <= w.next {
		return nil
	}
	if v.BaseOffset() != w.next {
		return fmt.Errorf("the next batch is from offset %d to %d", v.BaseOffset(), v.LastOffset())
	}
	if err := v.CheckCRC(); err != nil {
		return err
	}
	w.manifest.Batches++
	w.manifest.Bytes += int64(v.Size())
	w.next = v.EndOffset()
	if !v.Control() {
		return w.apply(v)
	}
	w.reach(v, v.LastOffset())
	w.controls, err = record.DecodeControls(v)
	return err
}

// reach moves the position to a record of a batch.
func (w *run) reach(v batch.View, offset kafka.Offset) {
	if w.delta == nil {
		w.delta = image.NewDelta(w.current)
	}
	w.at = image.Position{Offset: offset, Epoch: v.Epoch(), TimestampMs: v.MaxTimestamp()}
}

// end makes the records that were taken part of the current image.
func (w *run) end() {
	if w.delta == nil {
		return
	}
	next := w.delta.Apply(w.at)
	changes := w.delta.Changes(next)
	if w.pending == nil {
		w.pending = changes
	} else {
		// If the run fails, the old value still ends where it did. The keys that
		// this adds to its sets are those of values that did not change there.
		merged := *w.pending
		merged.Extend(changes)
		w.pending = &merged
	}
	w.current, w.delta = next, nil
}

// apply replays the records of a data batch. Errors name the offset.
func (w *run) apply(v batch.View) error {
	it := v.MetadataRecords()
	for it.Next() {
		offset := it.Offset()
		m, err := record.Decode(it.Value())
		if err != nil {
			return fmt.Errorf("record at offset %d: %w", offset, err)
		}
		marker, err := w.mark(m.Record, offset)
		if err != nil {
			return fmt.Errorf("%s at offset %d: %w", m.Record.RecordName(), offset, err)
		}
		if w.reach(v, offset); marker {
			continue
		}
		if err := w.delta.ReplayAt(offset, m.Record); err != nil {
			return err
		}
	}
	return it.Err()
}

// mark acts on a record that begins or ends a transaction, and reports whether it is one.
func (w *run) mark(rec record.Record, offset kafka.Offset) (marker bool, err error) {
	switch rec.(type) {
	case *record.BeginTransactionRecord:
		return true, w.beginTransaction(offset)
	case *record.EndTransactionRecord:
		return true, w.endTransaction()
	case *record.AbortTransactionRecord:
		return true, w.abortTransaction()
	}
	return false, nil
}

// beginTransaction publishes what came before the transaction
// (MetadataBatchLoader.replay), so that an abort has something to return to.
func (w *run) beginTransaction(offset kafka.Offset) error {
	if w.inTransaction {
		return fmt.Errorf("the transaction that began at offset %d is still open", w.began)
	}
	w.end()
	w.steps = w.flush(w.steps)
	w.inTransaction, w.began, w.before = true, offset, w.current
	return nil
}

func (w *run) endTransaction() error {
	if !w.inTransaction {
		return fmt.Errorf("no transaction is open")
	}
	w.inTransaction, w.before = false, nil
	return nil
}

// abortTransaction goes back to the image before the transaction. The position
// moves on.
func (w *run) abortTransaction() error {
	if !w.inTransaction {
		return fmt.Errorf("no transaction is open")
	}
	w.current, w.pending, w.delta = w.before, nil, nil
	w.inTransaction, w.before = false, nil
	return nil
}
