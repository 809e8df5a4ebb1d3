package replica

import (
	"slices"

	"kvorum/broker/replica/core"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// pendingTruncation is a truncation that the leader of an epoch requires, and that corruption prevents. If the log needs a repair copy, the swap takes the
// place of the truncation, because each would otherwise wait for the other.
type pendingTruncation struct {
	log   *storage.Log
	epoch kafka.LeaderEpoch
	// to is the offset of the truncation, and end the log end offset.
	to, end kafka.Offset
}

// trackTruncation records the result of a change to a follower's log. The caller must hold role.
func (p *Partition) trackTruncation(epoch kafka.LeaderEpoch, d core.LogChange, err error) {
	if d.Truncate && errcode.CodeOf(err) == errcode.CorruptMessage {
		p.pendingTruncation.Store(&pendingTruncation{p.Log(), epoch, d.To, p.Log().LogEnd()})
	} else if p.pendingTruncation.Load() != nil {
		p.pendingTruncation.Store(nil)
	}
}

// truncationPending returns the pending truncation of the current log in a leader epoch.
func (p *Partition) truncationPending(epoch kafka.LeaderEpoch) (pendingTruncation, bool) {
	if t := p.pendingTruncation.Load(); t != nil && t.log == p.Log() && t.epoch == epoch {
		return *t, true
	}
	return pendingTruncation{}, false
}

// preserveDiverged sets aside what a pending truncation would remove, if the copy can take its place. It returns that truncation, or the zero value. It can
// take a long time, so the caller must not hold role.
func (c *repairCopy) preserveDiverged() (pendingTruncation, error) {
	t, pending := c.p.truncationPending(c.follower.Epoch())
	// A shorter copy could end below the stored recovery point. With the same end, the follower would accept the response to an earlier fetch.
	if !pending || c.log.LogEnd() <= t.end {
		return pendingTruncation{}, nil
	}
	highWatermark := t.log.HighWatermark()
	if epoch, leads := c.p.LeaderEpoch(); leads || epoch != t.epoch { // The high watermark may already cover the records in question.
		return pendingTruncation{}, errLeaderChanged
	}
	from := sharedEnd(c.log, t.log, t.to)
	discards := core.CommitmentFrom(from, highWatermark)
	if t.log.DeletionNote().Compaction.End > from { // The truncation would have left the log overcompacted.
		if from = t.log.LocalStart(); discards != core.Committed {
			discards = c.overcompactedCommitment()
		}
	} else if c.mayHideDivergence(from) { // This is usual after an outage in a compacted topic, so it raises no alarm by itself.
		from = t.log.LocalStart()
	}
	return t, c.ps.truncationGuard.preserve(t.log, from, discards)
}

// coverTail reports whether the end of the log is in the copy, or has been set aside by preserveDiverged. The caller must hold role.
func (c *repairCopy) coverTail(preserved pendingTruncation) (bool, error) {
	if t, pending := c.p.truncationPending(c.follower.Epoch()); pending && t == preserved {
		return true, nil
	}
	l := c.p.Log()
	if end := l.LogEnd(); end > max(l.LogStart(), c.log.LogStart()) && c.mayHideDivergence(end) && !c.p.followerIs((*core.Follower).Matched) {
		return false, nil // The fetcher will compare the log with the leader's.
	}
	return AddTail(c.log, l, c.p.stale(), c.ps.clock.Now().UnixMilli())
}

// mayHideDivergence reports whether a log can differ from the copy below an offset although their leader epochs match. Compaction can remove the first records
// of an epoch, and the copy then attributes their offsets to the previous epoch.
func (c *repairCopy) mayHideDivergence(end kafka.Offset) bool {
	return c.log.DeletionNote().LateEpochStart >= max(end, 1)
}

// sharedEnd returns the highest offset up to limit below which a log and its copy have the same leader epochs, or else the log's start offset. It can
// be below the offset of a truncation, because a follower may have to truncate several times.
func sharedEnd(copied, l *storage.Log, limit kafka.Offset) kafka.Offset {
	shared := l.LogStart()
	for _, e := range slices.Concat(copied.Outline().Epochs, l.Outline().Epochs, []kafka.EpochStart{{Start: limit}}) {
		if e.Start <= limit && core.TailFits(core.Position{LastEpoch: copied.EpochAt(e.Start - 1)}, l.EpochAt(e.Start-1)) {
			shared = max(shared, e.Start)
		}
	}
	return shared
}
