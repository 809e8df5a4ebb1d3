package repair

import (
	"context"
	"slices"

	"kvorum/broker/repair/core"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// A source that is behind with its compaction has records whose tombstones the damaged log has purged. The tombstones are then still in that source, so the
// repair reads them there. Where that source is corrupt, any other source that has not purged those offsets can stand in as a witness.

// findSuperseded returns the records of a patch that the log must not get back. mayRevive is true if there may be others, because some offsets have no witness.
func (a *attempt) findSuperseded(ctx context.Context, f *filling, edits *core.Edits) (superseded *core.Offsets, mayRevive bool, _ error) {
	superseded = new(core.Offsets)
	unapplied := f.Unapplied()
	if unapplied.Empty() {
		return superseded, false, nil
	}
	keys := &core.Keys{Superseded: superseded}
	endRound := func() error {
		unseenEnd, err := a.consultWitnesses(ctx, f, keys, unapplied)
		mayRevive = mayRevive || keys.MayRevive(unseenEnd)
		keys = &core.Keys{Superseded: superseded}
		return err
	}
	var records recordReader
	for v, err := range f.patch.Batches() {
		if err == nil && keys.Full() {
			err = endRound()
		}
		if err == nil && !edits.Dropped.Has(v.BaseOffset()) && !edits.Aborted.Has(v.BaseOffset()) {
			err = records.each(v, unapplied.To, func(r batch.Record, at kafka.Offset) { keys.Restore(r.Key, at, r.Value == nil) })
		}
		if err != nil {
			return nil, false, err
		}
	}
	err := endRound()
	return superseded, mayRevive, err
}

// consultWitnesses shows the committed records of a range to keys. It returns the end of the last offsets that no witness has, or 0. Offsets that an operator
// is skipping need no witness.
func (a *attempt) consultWitnesses(ctx context.Context, f *filling, keys *core.Keys, r core.Range) (unseenEnd kafka.Offset, _ error) {
	usableFrom := make([]kafka.Offset, len(a.sources))
	for at := max(r.From, a.log.LogStart()); at < r.To && !keys.Empty() && ctx.Err() == nil; {
		i := slices.IndexFunc(usableFrom, func(from kafka.Offset) bool { return from <= at })
		if i < 0 {
			unseen := core.Range{From: at, To: slices.Min(append(slices.Clone(usableFrom), r.To))}
			if at = unseen.To; !slices.ContainsFunc(f.skipped, func(skipped core.Range) bool { return skipped.Contains(unseen) }) {
				unseenEnd = unseen.To
			}
			continue
		}
		var err error
		if at, usableFrom[i], err = a.consult(ctx, f, a.sources[i], keys, core.Range{From: at, To: r.To}); err != nil {
			return 0, err
		}
	}
	return unseenEnd, ctx.Err()
}

// consult shows the start of a range to keys, as one source has it. It returns the offset that it has reached, and the offset from which the source may be a
// witness again. At least one of them is above the start of the range.
func (a *attempt) consult(ctx context.Context, f *filling, s Source, keys *core.Keys, r core.Range) (at, usableFrom kafka.Offset, _ error) {
	var reply Reply
	if at = r.From; a.failures[s.Name] == nil {
		reply, a.failures[s.Name] = a.read(ctx, s, at, maxReadBytes)
	}
	switch {
	case a.failures[s.Name] == nil && reply.Answer == core.Lacks && reply.Next > at:
		return at, reply.Next, nil
	case a.failures[s.Name] != nil, reply.Answer != core.Intact, !reply.Compaction.Known, f.patch.Loses(reply.Compaction.Basis), reply.Next <= at:
		return at, r.To, nil
	case !reply.Compaction.Witnesses(at):
		return at, reply.Compaction.Purged, nil
	}
	if !slices.Contains(f.witnesses, reply.Compaction.Basis) { // The source may lack a tombstone in favor of a later record.
		f.witnesses = append(f.witnesses, reply.Compaction.Basis)
	}
	if len(reply.Records) == 0 {
		return reply.Next, 0, nil
	}
	var records recordReader
	for v, err := range batch.All(reply.Records) {
		if err != nil || v.CheckCRC() != nil || v.EndOffset() <= at {
			break
		}
		if at = max(at, v.BaseOffset()); at >= r.To {
			break
		}
		switch outcome := reply.outcomeOf(v); {
		case v.Epoch() != a.log.Epochs().At(v.LastOffset()): // The gap before the batch may belong to another history too.
			return r.From, r.To, nil
		case outcome == core.Undecided && v.Count() > 0:
			return at, max(reply.Next, v.EndOffset()), nil
		case outcome == core.Committed:
			if err := records.each(v, r.To, func(record batch.Record, at kafka.Offset) { keys.Witness(record.Key, at) }); err != nil {
				return 0, 0, err
			}
		}
		at = v.EndOffset()
	}
	if at == r.From {
		return at, r.To, nil
	}
	return at, 0, nil
}

// recordReader reads the records of batches, and reuses its buffer.
type recordReader struct{ inflated []byte }

// each calls a function for the records of a data batch that have a key and lie below an offset.
func (r *recordReader) each(v batch.View, end kafka.Offset, use func(batch.Record, kafka.Offset)) (err error) {
	if v.Control() || v.Count() == 0 || v.BaseOffset() >= end {
		return nil
	}
	if r.inflated, err = v.AppendInflated(r.inflated[:0], batch.MaxInflated); err != nil {
		return err
	}
	it := v.RecordsIn(r.inflated)
	for it.Next() {
		if it.Record().Key != nil && it.Offset() < end {
			use(it.Record(), it.Offset())
		}
	}
	return it.Err()
}
