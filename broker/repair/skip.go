package repair

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"kvorum/broker/repair/core"
	"kvorum/broker/storage"
	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// SkipOptions modifies Skip.
type SkipOptions struct {
	DryRun bool
	// Force also skips records that a replica which does not respond may have, records of the transaction state, and markers with an unknown outcome.
	// If an overcompacted replica has some of the skipped records, the log receives that replica's version.
	Force bool
}

// Skip replaces the corrupt offsets in [from, to) of which no intact copy exists with empty batches, and returns those offsets. It sets the corrupt bytes
// aside first. If a compacted range has copies, but each may revive a deleted key, Skip uses such a copy and returns the whole range.
//
// This broker must be the leader, and the other replicas then repair themselves from it. The errors are protocol errors.
func (r *Repairer) Skip(ctx context.Context, tp kafka.TopicPartition, from, to kafka.Offset, o SkipOptions) (skipped []core.Range, err error) {
	l, err := r.cfg.Replicas.LeaderLog(tp)
	if err != nil {
		return nil, err
	}
	if tp.Topic == kafka.TransactionsTopic && !o.Force {
		return nil, errcode.New(errcode.InvalidRequest, "skipping records of %s hides that the outcome of transactions is unknown; "+
			"resolve all that `kvorum transaction list --states Unknown` shows, and then use --force", tp)
	}
	wanted := func(c storage.Corruption) bool { return c.From < to && from < c.To }
	for _, base := range segmentsOf(l, wanted) {
		some, err := r.try(ctx, l, base, core.Range{From: from, To: to}, o)
		if err != nil {
			return skipped, errcode.New(errcode.KafkaStorageError, "skip corrupt records of %s: %v", tp, err)
		}
		skipped = append(skipped, some...)
	}
	if len(skipped) > 0 {
		return skipped, nil
	}
	why := "the leader knows of no corruption there; run `kvorum cluster scrub`"
	if d, found := r.Find(l, func(d Damage) bool { return wanted(d.Corruption) }); found {
		switch why = d.Explain(); {
		case d.State == Waiting && len(d.Lost) > 0:
			why += "; start all replicas, or give up their copies with --force"
		case d.needsForce && !o.Force:
			why += "; the outcome of a transaction is unknown, so use --force"
		}
	} else if !o.DryRun {
		return nil, nil // The skip of an earlier range can lead to the repair of this one.
	}
	return nil, errcode.New(errcode.InvalidRequest, "cannot skip corrupt records of %s: %s", tp, why)
}

// skip appends batches without records for a range. It recreates the transaction markers of the range, because consumers and new replicas would otherwise
// apply the outcome of one transaction to the next.
func (f *filling) skip(ctx context.Context, l *storage.Log, r core.Range, force bool, nowMs int64) error {
	markers, err := f.transactions.markersIn(ctx, l, r, force)
	if err != nil {
		return err
	}
	boundaries := append(slices.Collect(maps.Keys(markers)), r.To)
	for _, e := range l.Epochs().All() {
		boundaries = append(boundaries, e.Start)
	}
	slices.Sort(boundaries)
	for at := r.From; at < r.To; at = f.patch.Next {
		var v batch.View
		if m, ok := markers[at]; ok {
			v = batch.AppendEndTxn(nil, at, l.Epochs().At(at), nowMs, m)
		} else {
			next, _ := slices.BinarySearch(boundaries, at+1)
			v = batch.AppendEmpty(nil, at, boundaries[next], l.Epochs().At(at))
		}
		if err := f.add(v, core.Committed, core.Recreated); err != nil {
			return err
		}
	}
	return nil
}

// markersIn returns the markers that a lost range must have. The transaction index has the aborts. Any other transaction that is open before the range and
// no longer open was committed, or is aborted if the index is lost too. While the producer state is unknown, a transaction without a later marker stays open.
func (t transactions) markersIn(ctx context.Context, l *storage.Log, r core.Range, force bool) (map[kafka.Offset]batch.EndTxn, error) {
	open := l.Producers().Open() // It is read first, so that the index has every transaction that has been aborted since.
	unknown := l.Producers().Check() != nil
	_, unverified := l.AbortedTransactions(r.From, l.LogEnd())
	aborted, indexLost, err := l.RecordedAborts(r.From, l.LogEnd())
	if err != nil {
		return nil, err
	}
	markers := map[kafka.Offset]batch.EndTxn{}
	add := func(at kafka.Offset, id kafka.ProducerID, commit bool) {
		markers[at] = batch.EndTxn{ProducerID: id, ProducerEpoch: t[id].Epoch, CoordinatorEpoch: t[id].CoordinatorEpoch, Commit: commit}
	}
	for _, a := range aborted {
		if a.Last < r.To {
			add(a.Last, a.Producer, false)
		}
	}
	at := r.From
	for _, id := range slices.Sorted(maps.Keys(t)) {
		if t[id].TransactionFirst == kafka.NoOffset ||
			!unknown && slices.ContainsFunc(open, func(e producer.Entry) bool { return e.ID == id && e.TransactionFirst < r.From }) ||
			slices.ContainsFunc(aborted, func(a storage.AbortedTransaction) bool { return a.Producer == id && a.First < r.From }) {
			continue
		}
		next, found, err := nextMarker(ctx, l, id, r.To)
		if err != nil {
			return nil, err
		}
		abortFollows := slices.ContainsFunc(aborted, func(a storage.AbortedTransaction) bool { return a.Producer == id && a.Last <= next })
		if !force && (indexLost || !abortFollows && (unverified != nil || unknown && !found)) {
			return nil, fmt.Errorf("the lost offsets may have the marker of producer %d's transaction from offset %d, and no verified file has its outcome; "+
				"use --force to accept that it may be committed or aborted wrongly", id, t[id].TransactionFirst)
		}
		if (found || unknown) && !abortFollows && !indexLost {
			continue // A later marker ends the transaction.
		}
		for _, taken := markers[at]; taken; _, taken = markers[at] {
			at++
		}
		if at >= r.To {
			break // The range cannot have had more markers, so the others are in another corrupt range.
		}
		add(at, id, !indexLost)
	}
	return markers, nil
}

// nextMarker returns the offset of a producer's first intact marker from an offset on, or the log end offset.
func nextMarker(ctx context.Context, l *storage.Log, id kafka.ProducerID, from kafka.Offset) (at kafka.Offset, found bool, err error) {
	at = l.LogEnd()
	err = walk(ctx, l, core.Range{From: from, To: at}, func(storage.Corruption) error { return nil }, func(v batch.View) bool {
		if found = v.ProducerID() == id && ends(kindOf(v)); found {
			at = v.BaseOffset()
		}
		return !found
	})
	return at, found, err
}
