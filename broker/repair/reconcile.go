package repair

import (
	"context"
	"slices"

	"kvorum/broker/repair/core"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// reconcile edits a patch that is in another state of compaction than the log, and reports whether the log may use the result. accepted is true if an operator
// has accepted the risks that the edits cannot remove.
func (a *attempt) reconcile(ctx context.Context, f *filling, accepted bool) (usable bool, err error) {
	fitness := f.Fitness()
	switch {
	case fitness == core.Unusable, fitness == core.Risky && !accepted:
		return false, nil
	case fitness == core.Ready && (!f.Compacted() || f.Identical() && f.Own.Purged <= f.To || f.indexErr != nil):
		return true, nil
	case f.indexErr != nil:
		return false, f.indexErr
	}
	edits, err := a.transactionEdits(ctx, f)
	if err != nil {
		return false, err
	}
	if fitness == core.Ready {
		// Even the log's own batches can have lost their marker, if a later range has been repaired first. Any other edit shows that equal sizes are a
		// coincidence, unless the edit is due to an unknown outcome.
		coincidence := !f.Identical() && !f.indexLost && !f.undecided && (!edits.Dropped.Empty() || len(edits.Markers) > 0 || edits.Risky)
		markerMayBeGone := edits.Purged || edits.Risky && f.Own.Purged > f.To
		if f.Reconciled = markerMayBeGone || coincidence; !f.Reconciled {
			return true, nil
		}
		if (f.Fitness() != core.Reconcilable || f.ignoresEarlier) && !accepted {
			return false, nil
		}
	}
	if f.Reconciled = true; edits.Risky && !accepted {
		return false, nil
	}
	superseded, mayRevive, err := a.findSuperseded(ctx, f, &edits)
	switch {
	case err != nil, mayRevive && !accepted:
		return false, err
	case edits.Dropped.Empty() && superseded.Empty() && len(edits.Markers) == 0:
		return true, nil
	case f.Partial: // The rest of the corrupt bytes would no longer match the rest of the range.
		return false, nil
	}
	return true, a.rewrite(f, &edits, superseded)
}

// transactionEdits closes the ledger of a patch.
func (a *attempt) transactionEdits(ctx context.Context, f *filling) (_ core.Edits, err error) {
	s := core.Surroundings{Purged: f.PurgedAfter(), EverCleaned: f.EverCleaned || f.Own.Cleaned > f.From, IndexLost: f.indexLost, Identical: f.Identical()}
	if !s.Identical && slices.ContainsFunc(f.Sources, func(c core.Compaction) bool { return !c.Witnesses(f.From) }) {
		before, err := a.transactionsBefore(ctx, f.patch)
		if err != nil {
			return core.Edits{}, err
		}
		if s.OpenBefore = before.open(); a.history.incomplete && f.Fitness() == core.Ready { // Two ranges that fit must not wait for each other's markers.
			f.ignoresEarlier = len(s.OpenBefore) > 0
			s.OpenBefore = nil
		}
	}
	if s.Sequels, err = sequels(ctx, a.log, f.ledger.Unfinished(s.OpenBefore), f.To); err != nil {
		return core.Edits{}, err
	}
	return f.ledger.Close(s), nil
}

// rewrite applies edits to a patch.
func (a *attempt) rewrite(f *filling, edits *core.Edits, superseded *core.Offsets) error {
	p, markers, producers := f.patch, edits.Markers, transactions{}
	for _, e := range a.log.Producers().All() {
		producers[e.ID] = e
	}
	addMarkersBefore := func(end kafka.Offset) error {
		for ; len(markers) > 0 && markers[0].At < end; markers = markers[1:] {
			m, e := markers[0], producers[markers[0].Producer]
			marker := batch.EndTxn{ProducerID: m.Producer, ProducerEpoch: e.Epoch, CoordinatorEpoch: max(e.CoordinatorEpoch, 0), Commit: m.Commit}
			if err := p.AppendMarker(m.At, marker, a.nowMs); err != nil {
				return err
			}
		}
		return nil
	}
	for v, err := range p.Rewind() {
		if err == nil {
			err = addMarkersBefore(v.BaseOffset())
		}
		switch {
		case err != nil || edits.Dropped.Has(v.BaseOffset()):
		case superseded.Empty():
			err = p.Append(v)
		default:
			err = p.AppendWithout(v, superseded.Has)
		}
		if err != nil {
			return err
		}
	}
	err := addMarkersBefore(f.To)
	p.Next = f.To
	return err
}
