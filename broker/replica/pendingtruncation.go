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
	to    kafka.Offset
}

// trackTruncation records the result of a change to a follower's log. The caller must hold role.
func (p *Partition) trackTruncation(epoch kafka.LeaderEpoch, d core.LogChange, err error) {
	if d.Truncate && errcode.CodeOf(err) == errcode.CorruptMessage {
		p.pendingTruncation.Store(&pendingTruncation{p.Log(), epoch, d.To})
	} else if p.pendingTruncation.Load() != nil {
		p.pendingTruncation.Store(nil)
	}
}

// truncationPending returns the offset of the pending truncation of the current log in a leader epoch.
func (p *Partition) truncationPending(epoch kafka.LeaderEpoch) (kafka.Offset, bool) {
	if t := p.pendingTruncation.Load(); t != nil && t.log == p.Log() && t.epoch == epoch {
		return t.to, true
	}
	return 0, false
}

// coverTail reports whether the end of the log is in the copy or has been set aside. The caller must hold role.
func (c *repairCopy) coverTail() (bool, error) {
	l := c.p.Log()
	to, pending := c.p.truncationPending(c.follower.Epoch())
	// A shorter copy could end below the stored recovery point. With the same end, the follower would accept the response to an earlier fetch.
	if !pending || c.log.LogEnd() <= l.LogEnd() {
		return AddTail(c.log, l, c.p.stale(), c.ps.clock.Now().UnixMilli())
	}
	from := sharedEnd(c.log, l, to)
	if l.DeletionNote().Compaction.End > from { // The truncation would have left the log overcompacted (see preservePrefix).
		from = l.LocalStart()
	}
	return true, c.ps.truncationGuard.preserve(l, from, core.CommitmentFrom(from, l.HighWatermark()))
}

// sharedEnd returns the highest offset up to limit below which the leader epochs prove that two logs match, or the later of their start offsets. It can be
// below the offset of a truncation, because a follower may have to truncate several times.
func sharedEnd(a, b *storage.Log, limit kafka.Offset) kafka.Offset {
	shared := max(a.LogStart(), b.LogStart())
	for _, e := range slices.Concat(a.Outline().Epochs, b.Outline().Epochs, []kafka.EpochStart{{Start: limit}}) {
		if e.Start <= limit && core.TailFits(core.Position{LastEpoch: a.EpochAt(e.Start - 1)}, b.EpochAt(e.Start-1)) {
			shared = max(shared, e.Start)
		}
	}
	return shared
}
