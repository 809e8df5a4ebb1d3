package repair

import (
	"context"
	"maps"
	"slices"

	"kvorum/broker/repair/core"
	"kvorum/broker/storage"
	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// This file finds out what the damaged log knows about the transactions before and after a patch.

func kindOf(v batch.View) core.Kind {
	if !v.Control() {
		if v.Transactional() {
			return core.Data
		}
		return core.Plain
	}
	switch m, ok, _ := v.EndTxn(); {
	case v.Count() == 0:
		return core.EmptyMarker
	case !ok:
		return core.Plain
	case m.Commit:
		return core.CommitMarker
	}
	return core.AbortMarker
}

func ends(k core.Kind) bool { return k == core.CommitMarker || k == core.AbortMarker }

func newLedger(from kafka.Offset, aborted []storage.AbortedTransaction) *core.Ledger {
	indexed := make([]core.Abort, len(aborted))
	for i, a := range aborted {
		indexed[i] = core.Abort{Producer: a.Producer, First: a.First, Last: a.Last}
	}
	return core.NewLedger(from, indexed)
}

// transactions is the state of the transactional producers at an offset.
type transactions map[kafka.ProducerID]producer.Entry

func (t transactions) observe(v batch.View) {
	if t == nil || !v.Transactional() {
		return
	}
	e, known := t[v.ProducerID()]
	if !known {
		e.TransactionFirst = kafka.NoOffset
	}
	e.Epoch = v.ProducerEpoch()
	if m, isMarker, _ := v.EndTxn(); isMarker {
		e.TransactionFirst = kafka.NoOffset
		e.CoordinatorEpoch = m.CoordinatorEpoch
	} else if !v.Control() && e.TransactionFirst == kafka.NoOffset {
		e.TransactionFirst = v.BaseOffset()
	}
	t[v.ProducerID()] = e
}

// abort ends a transaction that is known to be aborted, so that a skip gives it no commit marker. Its batches are dropped unless the transaction index lists
// it, and then the index supplies the marker.
func (t transactions) abort(id kafka.ProducerID) {
	if e, known := t[id]; known {
		e.TransactionFirst = kafka.NoOffset
		t[id] = e
	}
}

// open returns the producers that have an open transaction.
func (t transactions) open() []kafka.ProducerID {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(t)), func(id kafka.ProducerID) bool { return t[id].TransactionFirst == kafka.NoOffset })
}

// history is the state of the transactions at offset end, as the log will be after the repair.
type history struct {
	transactions
	end kafka.Offset
	// incomplete is true if a corrupt range may hide markers.
	incomplete bool
}

// transactionsBefore returns the state at the start of a patch. It includes the earlier patches, and ignores the batches of other corrupt ranges. The calls of
// an attempt must be in the order of the patches.
func (a *attempt) transactionsBefore(ctx context.Context, p *storage.Patch) (transactions, error) {
	if a.history == nil {
		h := &history{transactions: transactions{}, end: a.log.LocalStart()}
		// A snapshot is no basis in a compacted log, because it lists transactions whose batches and marker have been removed since.
		if compacted := a.log.Deletions().Note().Purge.ID != 0 || a.own.Cleaned > 0; !compacted || h.end > a.log.LogStart() {
			first := append(slices.Clone(p.Earlier()), p)[0]
			entries, err := first.ProducersBefore()
			if err != nil {
				return nil, err
			}
			for _, e := range entries {
				h.transactions[e.ID] = e
			}
			h.end = max(h.end, first.From)
		}
		a.history = h
	}
	h := a.history
	patched := func(c storage.Corruption) error {
		i := slices.IndexFunc(p.Earlier(), func(earlier *storage.Patch) bool { return earlier.From == c.From })
		if h.incomplete = h.incomplete || i < 0 || !p.Earlier()[i].Complete(); i < 0 {
			return nil
		}
		for v, err := range p.Earlier()[i].Batches() {
			if err != nil {
				return err
			}
			h.observe(v)
		}
		return nil
	}
	err := walk(ctx, a.log, core.Range{From: h.end, To: p.From}, patched, func(v batch.View) bool { h.observe(v); return true })
	h.end = max(h.end, p.From)
	return maps.Clone(h.transactions), err
}

// sequels returns what a log has for some producers from an offset on.
func sequels(ctx context.Context, l *storage.Log, ids []kafka.ProducerID, from kafka.Offset) (map[kafka.ProducerID]core.Sequel, error) {
	found, pending := map[kafka.ProducerID]core.Sequel{}, map[kafka.ProducerID]bool{}
	for _, id := range ids {
		pending[id] = true
	}
	if len(pending) == 0 {
		return found, nil
	}
	open := l.Producers().Open() // It is read first, so that the walk finds the marker of every transaction that has ended since.
	unknown, hidden, repairable := l.Producers().Check() != nil, false, false
	corrupt := func(storage.Corruption) error {
		hidden = true
		repairable = true
		return nil
	}
	err := walk(ctx, l, core.Range{From: from, To: l.LogEnd()}, corrupt, func(v batch.View) bool {
		hidden = hidden || v.Skipped()
		if pending[v.ProducerID()] && ends(kindOf(v)) {
			found[v.ProducerID()] = core.Sequel{Marker: kindOf(v), Hidden: hidden, Final: !repairable}
			delete(pending, v.ProducerID())
		}
		return len(pending) > 0
	})
	for id := range pending {
		found[id] = core.Sequel{Hidden: hidden || unknown, Final: !repairable && !unknown}
	}
	for _, e := range open {
		if pending[e.ID] && !unknown {
			found[e.ID] = core.Sequel{Hidden: hidden, Final: !repairable, Open: true, First: e.TransactionFirst}
		}
	}
	return found, err
}

// walk passes the intact batches and the corrupt ranges among some offsets of a log to their functions, in order, until intact returns false.
func walk(ctx context.Context, l *storage.Log, r core.Range, corrupt func(storage.Corruption) error, intact func(batch.View) bool) error {
	var records []byte
	for at := max(r.From, l.LocalStart()); at < r.To && ctx.Err() == nil; {
		s, err := l.Read(at, maxReadBytes, r.To, true)
		if records = records[:0]; err == nil {
			records, err = s.AppendTo(records)
			s.Release()
		}
		if errcode.CodeOf(err) == errcode.CorruptMessage { // A gap can separate the offset from the range at which the read has failed.
			all := l.Corruptions().All()
			if i := slices.IndexFunc(all, func(c storage.Corruption) bool { return c.To > at }); i >= 0 {
				if at = all[i].To; all[i].From >= r.To {
					return nil
				}
				if err = corrupt(all[i]); err == nil {
					continue
				}
			}
		}
		if err != nil || len(records) == 0 {
			return err
		}
		for v := range batch.AllValidated(records) {
			if at = v.EndOffset(); v.BaseOffset() >= r.To || !intact(v) {
				return nil
			}
		}
	}
	return ctx.Err()
}
