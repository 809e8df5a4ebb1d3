package storage

import (
	"sync/atomic"

	"kvorum/broker/deletion"
	"kvorum/broker/storage/internal/manifest"
	"kvorum/broker/storage/tier"
)

// Tiering owns what a log knows about the copies of its records in remote storage. The log itself never contacts the bucket. Its owner reports which
// segments are copied, and verifies the copies before the log deletes the local segments.
//
// A tiered log has two start offsets. The records from LogStart up to LocalStart are only in remote storage, but the log retains their leader epochs
// and their producer state. Local retention advances only LocalStart, and never past CopiedEnd.
//
// The fields may be read without a lock. The offsets change only with Log.appending held.
type Tiering struct {
	log *Log
	// copied is the offset below which the local records are also remote, or 0.
	copied atomic.Int64
	// expired and evicted are the offsets below which local retention and a full disk have selected the segments. See SelectedEnd.
	expired, evicted atomic.Int64
	// presumed is tier.Facts.Presumed.
	presumed atomic.Bool
	// needsSnapshot is true from a replay that lacked the state of the remote records until RestoreSnapshot succeeds.
	needsSnapshot atomic.Bool
}

// State returns the log's state. It acquires none of the log's locks, but may call Owner.ConfirmsUntiered.
func (t *Tiering) State() tier.State { return t.facts().State(t.log.owner.ConfirmsUntiered) }

// IsLocal reports whether the state is tier.Local. It never calls the owner.
func (t *Tiering) IsLocal() bool { return t.facts().Local() }

func (t *Tiering) facts() tier.Facts {
	l, c := t.log, t.log.config.Load()
	return tier.Facts{
		Enabled: c.EnablesTiering(), Disabled: c.DisablesTiering(), Presumed: t.presumed.Load(), TopicKnown: l.TopicConfirmed(),
		Marked: l.deletions.tiered.Load(), Prefix: l.LocalStart() > l.LogStart(),
	}
}

// Reconcile performs the transitions that the config or newly confirmed metadata call for. Retention checks also do this.
func (t *Tiering) Reconcile() {
	if s := t.State(); s != tier.Entering && s != tier.Tiered {
		_ = t.log.modify(t.reconcile) // The owner is notified of a failure.
	}
}

// reconcile decides a presumption, and requests the repair of a log that may lack its prefix. Log.appending must be held.
func (t *Tiering) reconcile() error {
	l, s := t.log, t.State()
	switch {
	case s == tier.Entering || s == tier.Tiered:
		return nil
	case s == tier.Presumed && l.config.Load().EnablesTiering():
		defer t.presumed.Store(false)
		return l.deletions.markTiered()
	}
	t.copied.Store(0) // The catalog of a topic that is not tiered justifies no local deletion.
	switch {
	case s == tier.Presumed && l.owner.ConfirmsUntiered():
		return t.refutePresumption()
	case s != tier.Presumed && l.LocalStart() > l.LogStart():
		l.owner.Schedule(l, RepairTask)
	}
	return nil
}

// refutePresumption durably advances the log start offset to the first segment, where ordinary retention had moved it before the crash.
func (t *Tiering) refutePresumption() error {
	l := t.log
	if local := l.LocalStart(); local > l.LogStart() {
		l.logger.Info("topic is not tiered, advancing the log start offset", "partition", l.options.Partition.String(),
			"from", int64(l.LogStart()), "to", int64(local))
		l.deletions.raiseUnproven(local)
		l.RequestFlush()
	}
	t.presumed.Store(false)
	if l.dir.manifest.Tiering() == manifest.Presumed {
		l.dir.manifest.SetTiering(manifest.Untiered)
	}
	return nil
}

// leave is like reconcile, but also removes the mark of a log in tier.Leaving, so that ordinary retention resumes. A log that reconcile has just
// moved to that state keeps the mark until the next call. Log.appending must be held.
func (t *Tiering) leave() error {
	if t.State() == tier.Leaving {
		if err := t.log.deletions.unmarkTiered(); err != nil {
			return err
		}
	}
	return t.reconcile()
}

// expireStranded applies the topic's retention to the remote records of a tier.Stranded log. Their sizes and timestamps are unknown here, so they
// expire together, once the local segments alone prove that retention no longer covers them. nowMs comes from a confirmed permit. Log.appending must
// be held.
func (t *Tiering) expireStranded(nowMs int64) error {
	l := t.log
	c, all := l.Config(), *l.segments.Load()
	if !c.Delete || c.Held || t.State() != tier.Stranded {
		return nil
	}
	expired := c.RetentionBytes >= 0 && sizeOf(all) >= c.RetentionBytes
	if !expired && c.RetentionMs >= 0 {
		written, err := l.lastWritten(all[0])
		if err != nil {
			return l.searchFailed(err)
		}
		expired = nowMs-written > c.RetentionMs
	}
	if !expired {
		return nil
	}
	l.logger.Info("topic is not tiered, and retention has expired its remote records", "partition", l.options.Partition.String(),
		"from", int64(l.LogStart()), "to", int64(l.LocalStart()))
	defer l.RequestFlush()
	return l.deletions.expireBelow(l.LocalStart(), c.Retention(), deletion.Permit{NowMs: nowMs, Confirmed: true})
}

// Outline returns the part of Layout that a remote read needs: the offsets, the leader epochs, and the base offset of the first segment, which is the
// only one that it lists. Unlike Layout, it does not wait for appends and reads no file. The result is consistent unless the log is truncated during the
// call.
func (t *Tiering) Outline() tier.Layout {
	l := t.log
	// Each offset is read before the ones that bound it from above. The epochs are read after the end and before the start, so that they cover both.
	outline := tier.Layout{Segments: []tier.LocalSegment{{Base: l.FirstSegmentBase()}}, LastStable: l.LastStable(), End: l.LogEnd()}
	outline.Epochs, outline.Start = l.epochs.All(), l.LogStart()
	return outline
}
