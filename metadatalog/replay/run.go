package replay

import (
	"fmt"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol/batch"
)

// run applies a sequence of batches to a copy of the state. The batches share one delta as far as transactions allow, because the intermediate images
// are never published and each would repeat the copy-on-write work. On error the run is discarded.
type run struct {
	state
	delta    *image.Delta   // on top of current; nil until a record follows current
	at       image.Position // position of the last applied record
	steps    []Published
	controls []record.Control // records of the last batch, if it is a control batch
}

// applyBatch applies a batch, or skips it if it has already been applied.
func (w *run) applyBatch(v batch.View) (err error) {
	if v.EndOffset() <= w.next {
		return nil
	}
	if v.BaseOffset() != w.next {
		return fmt.Errorf("the next batch is not contiguous: it has offsets %d to %d", v.BaseOffset(), v.LastOffset())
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
	w.advance(v, v.LastOffset())
	w.controls, err = record.DecodeControls(v)
	return err
}

// advance moves the position to the given record of a batch.
func (w *run) advance(v batch.View, offset kafka.Offset) {
	if w.delta == nil {
		w.delta = image.NewDelta(w.current)
	}
	w.at = image.Position{Offset: offset, Epoch: v.Epoch(), TimestampMs: v.MaxTimestamp()}
}

// end merges the applied records into the current image.
func (w *run) end() {
	if w.delta == nil {
		return
	}
	next := w.delta.Apply(w.at)
	changes := w.delta.Changes(next)
	if w.pending == nil {
		w.pending = changes
	} else {
		// Extend a copy, so that the original still ends at the same image if the run fails. The key sets are shared, but the extra keys are harmless
		// because their values are unchanged in the original's images.
		merged := *w.pending
		merged.Extend(changes)
		w.pending = &merged
	}
	w.current, w.delta = next, nil
}

// apply replays the records of a data batch. Errors include the offset.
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
		if w.advance(v, offset); marker {
			continue
		}
		if err := w.delta.ReplayAt(offset, m.Record); err != nil {
			return err
		}
	}
	return it.Err()
}

// mark handles a transaction marker and reports whether rec is one.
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

// beginTransaction publishes everything before the transaction (MetadataBatchLoader.replay), so that an abort can roll back to that image.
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

// abortTransaction rolls back to the image from before the transaction. The position still advances.
func (w *run) abortTransaction() error {
	if !w.inTransaction {
		return fmt.Errorf("no transaction is open")
	}
	w.current, w.pending, w.delta = w.before, nil, nil
	w.inTransaction, w.before = false, nil
	return nil
}
