package rebuild

import (
	"context"
	"slices"

	"kvorum/broker/deletion"
	"kvorum/broker/replica/core"
	"kvorum/broker/replica/follower"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// replicaCopy is the Copy for core.CopyAsReplica. The old log cannot be opened, so it neither grows nor takes a role, and the copy is the replica as far
// as the leader is concerned. core.RepairProgress explains when it is complete.
type replicaCopy struct {
	fetchedCopy
	progress core.RepairProgress
}

// CatchUp implements Copy.
func (c *replicaCopy) CatchUp(ctx context.Context) (n int, ready bool, err error) {
	got, err := c.fetch(ctx)
	if err != nil {
		return 0, false, err
	}
	if got.matched {
		c.progress.Fetched()
	}
	if got.matched && c.progress.NeedsLeaderEnd() {
		end, ok, err := c.source.LogEnd(ctx)
		if err != nil {
			return got.bytes, false, err
		}
		if ok {
			c.progress.LeaderEnd(end)
		}
	}
	return got.bytes, c.progress.Complete(c.log.LogEnd()), nil
}

// setAside sets aside what the files of the old log have beyond the records that they share with the copy.
func (c *replicaCopy) setAside() error {
	tail, err := c.r.dirs.Moves.UnreadableTail(c.log)
	if err == nil {
		err = c.r.guard.PreserveTail(tail, core.CommitmentFrom(tail.Start, tail.HighWatermark))
	}
	c.r.guard.block(blocker{c.r, byRepair}, c.follower.Epoch(), c.log, err)
	return err
}

func (c *replicaCopy) check() error {
	if !c.r.p.State().Unopenable || !c.r.dirs.Moves.Repairing(c.r.p.Name()) {
		return ErrLeaderChanged
	}
	return nil
}

func (c *replicaCopy) seal() (int, bool, error) { return 0, true, nil }

// finish fails if the old log has been opened after all, because that log may have grown.
func (c *replicaCopy) finish() (*storage.Log, error) {
	l, err := c.r.dirs.Moves.FinishRepair(c.r.p.Name())
	if err != nil {
		return nil, err
	}
	return l, nil
}

// consumerCopy is the Copy for core.CopyAsConsumer. The old log keeps following the leader, and the copy has only committed records. The old log can
// therefore have three kinds of records that the copy lacks:
//
//   - Records at its start, which the leader lacks without a proof of their deletion, or values that compaction has removed from the leader's log but not
//     from this one. They are set aside (lostPrefix).
//   - Records at its end that continue the copy. The leader may have counted them toward a commit, so they are appended to the copy (AddTail).
//   - Records at its end that diverge from the copy. The swap normally declines until the fetcher has set them aside and truncated them. If corruption
//     prevents that truncation, each would wait for the other, so the swap sets the records aside and takes the place of the truncation (lostTail).
type consumerCopy struct {
	fetchedCopy
	// replaces is the truncation whose records the latest setAside has covered, or nil.
	replaces *pendingTruncation
}

// CatchUp implements Copy.
func (c *consumerCopy) CatchUp(ctx context.Context) (n int, ready bool, err error) {
	got, err := c.fetch(ctx)
	return got.bytes, got.matched && c.log.LogEnd() >= got.highWatermark && !c.r.dirs.Cleaner.Busy(c.r.p.Log()), err
}

// check requires that the replica still follows the leader from which the copy was fetched. A leader must never exchange its log for another's.
func (c *consumerCopy) check() error {
	if s := c.r.p.State(); s.Leads || s.Epoch != c.follower.Epoch() || s.Fault != nil || !c.r.dirs.Moves.Repairing(c.r.p.Name()) {
		return ErrLeaderChanged
	}
	return nil
}

// pendingTruncation is a truncation that the leader of an epoch requires, and that corruption prevents.
type pendingTruncation struct {
	log   *storage.Log
	epoch kafka.LeaderEpoch
	// to is the offset of the truncation, and end the log end offset.
	to, end kafka.Offset
}

// pendingIn returns the pending truncation of a log in a leader epoch, or nil.
func (r *Replica) pendingIn(l *storage.Log, epoch kafka.LeaderEpoch) *pendingTruncation {
	if t := r.pending.Load(); t != nil && t.log == l && t.epoch == epoch {
		return t
	}
	return nil
}

// TruncationPending reports whether corruption prevents a truncation that the leader of an epoch requires.
func (r *Replica) TruncationPending(epoch kafka.LeaderEpoch) bool {
	return r.pendingIn(r.p.Log(), epoch) != nil
}

// Changed records the result of a change to a follower's own log. The caller must hold Partition.Role.
func (r *Replica) Changed(epoch kafka.LeaderEpoch, d core.LogChange, err error) {
	if d.Truncate && errcode.CodeOf(err) == errcode.CorruptMessage {
		r.pending.Store(&pendingTruncation{r.p.Log(), epoch, d.To, r.p.Log().LogEnd()})
	} else if r.pending.Load() != nil {
		r.pending.Store(nil)
	}
	if err == nil {
		r.guard.unblock(blocker{r, byTruncation})
	}
}

// preservedPrefix states that the set-aside copy with the given ID has a log's records below end.
type preservedPrefix struct {
	log        *storage.Log
	end        kafka.Offset
	commitment core.Commitment
	id         string
}

// covers reports whether the copy has a log's records below end, with at least their commitment. p may be nil.
func (p *preservedPrefix) covers(l *storage.Log, end kafka.Offset, c core.Commitment) bool {
	return p != nil && p.log == l && p.end >= end && p.commitment >= c
}

// setAside writes at most one set-aside copy. Every such copy runs to the end of the log, so the one that starts earlier covers both the prefix and the
// tail. A swap can decline many times while the log grows, so it renews the prefix that an earlier attempt has set aside, whose retention then starts at
// this attempt. The tail is always written again, because an earlier set-aside file may lack a repaired range.
func (c *consumerCopy) setAside() error {
	r, l := c.r, c.r.p.Log()
	highWatermark := l.HighWatermark()
	prefix, err := c.lostPrefix(l)
	if err != nil {
		return err
	}
	if done := r.prefixAside.Load(); done.covers(l, min(c.log.LogStart(), l.HighWatermark()), prefix.Commitment) && r.guard.Renew(done.id) {
		prefix = core.Discard{}
	}
	var tail core.Discard
	c.replaces, tail = c.lostTail(l)
	lost := prefix.Union(tail)
	if lost.Commitment == core.Uncommitted {
		return nil
	}
	// The records were classified by the log's high watermark. A replica that has been elected may have raised it past them, and would report a loss
	// although no swap will follow. The check comes after the classification, so that it also detects an election in between.
	if err := c.check(); err != nil {
		return err
	}
	id, err := r.guard.preserve(l, lost)
	if r.guard.block(blocker{r, byRepair}, c.follower.Epoch(), l, err); err != nil {
		return err
	}
	if prefix.Commitment != core.Uncommitted {
		r.prefixAside.Store(&preservedPrefix{l, highWatermark, lost.Commitment, id})
	}
	return nil
}

// lostPrefix returns the whole log if the copy lacks its earliest records, or if the log is overcompacted.
func (c *consumerCopy) lostPrefix(l *storage.Log) (core.Discard, error) {
	from, discards, err := ReconcileStarts(c.log, l)
	if discards == core.Uncommitted && l.Deletions().Note().Overcompacted() {
		from, discards = l.LocalStart(), c.overcompactedCommitment()
	}
	return core.Discard{From: from, Commitment: discards}, err
}

// lostTail returns the pending truncation and what it would remove, if the swap can take its place.
func (c *consumerCopy) lostTail(l *storage.Log) (*pendingTruncation, core.Discard) {
	t := c.r.pendingIn(l, c.follower.Epoch())
	// The records below the truncation may be committed although the leader's high watermark lags, so the copy must have them.
	if t == nil || c.log.LogEnd() < t.to {
		return nil, core.Discard{}
	}
	from := sharedEnd(c.log, l, t.to)
	discards := core.CommitmentFrom(from, l.HighWatermark())
	if l.Deletions().Note().Compaction.End > from { // The truncation would have left the log overcompacted.
		if from = l.LocalStart(); discards != core.Committed {
			discards = c.overcompactedCommitment()
		}
	} else if c.log.Deletions().Note().MayHideDivergence(from) { // This is usual after an outage in a compacted topic, so it raises no alarm by itself.
		from = l.LocalStart()
	}
	return t, core.Discard{From: from, Commitment: discards}
}

// overcompactedCommitment classifies the records of an overcompacted log that the copy replaces. The leader may lack other values than that log does.
// Apache Kafka would not report that.
func (c *consumerCopy) overcompactedCommitment() core.Commitment {
	if c.log.Deletions().Note().Overcompacted() || !c.r.p.State().LeaderReportsLosses {
		return core.Committed
	}
	return core.PossiblyCommitted
}

// seal reports whether the end of the log is in the copy, or has been set aside. The fetcher keeps running during setAside, so the second case holds only
// if the same truncation is still pending.
func (c *consumerCopy) seal() (int, bool, error) {
	l, s := c.r.p.Log(), c.r.p.State()
	if t := c.r.pendingIn(l, c.follower.Epoch()); t != nil && c.replaces != nil && *t == *c.replaces {
		return 0, true, nil
	}
	if end := l.LogEnd(); end > max(l.LogStart(), c.log.LogStart()) && c.log.Deletions().Note().MayHideDivergence(end) && !s.Matched {
		return 0, false, nil // The fetcher will compare the log with the leader's.
	}
	covered, err := AddTail(c.log, l, s.Stale, c.r.client.Clock.Now().UnixMilli())
	return 0, covered, err
}

func (c *consumerCopy) finish() (*storage.Log, error) { return nil, c.r.replaceOpenLog(true) }

// ReconcileStarts makes sure that replacing l with a repair copy neither brings back records that l has rightly deleted, nor drops records that only the
// leader wrongly lacks. It returns the offset from which l must be set aside, and the classification of those records.
func ReconcileStarts(replacement, l *storage.Log) (kafka.Offset, core.Commitment, error) {
	_, err := replacement.Deletions().Learn(l.Deletions().Note(), deletion.FromSelf)
	if err == nil {
		_, err = l.Deletions().Learn(deletion.Note{State: replacement.Deletions().Note().State}, deletion.FromSelf)
	}
	if err != nil || l.LocalStart() >= min(replacement.LogStart(), l.HighWatermark()) {
		return 0, core.Uncommitted, err
	}
	return l.LocalStart(), core.Committed, nil
}

// maxTail limits the bytes that are copied from the corrupt log while its fetches are blocked.
const maxTail = 8 * chunkBytes

// AddTail appends the records that l has beyond the end of its repair copy, and reports whether the copy then reaches the end of l. stale is true if l may
// have missed a purge.
func AddTail(replacement, l *storage.Log, stale bool, nowMs int64) (bool, error) {
	// A log that has diverged is not replaced. Its fetcher truncates it first, and sets the records aside. The leader has already confirmed that a stale
	// log has not diverged, and compaction may have removed every record of its last epoch from the copy.
	if end := l.LogEnd(); !stale && end > max(l.LogStart(), replacement.LogStart()) && end <= replacement.LogEnd() &&
		!core.TailFits(core.Position{LastEpoch: replacement.Epochs().At(end - 1)}, l.Epochs().At(end-1)) {
		return false, nil
	}
	for added := 0; replacement.LogEnd() < l.LogEnd(); {
		at := follower.PositionOf(replacement)
		if added > maxTail || !core.TailFits(at, l.Epochs().At(at.End-1)) {
			return false, nil
		}
		records, arrivalMs, err := readChunk(l, at.End, nowMs)
		if err != nil || len(records) == 0 {
			return false, err
		}
		// The leader can still supply any awaited records that l lacks.
		if err := follower.AppendCompacted(replacement, l.Deletions().Note().Compaction, deletion.Present, records, l.HighWatermark(), arrivalMs); err != nil {
			return false, err
		}
		added += len(records)
	}
	return true, nil
}

// sharedEnd returns the highest offset up to limit below which a log and its copy have the same leader epochs, or else the log's start offset. It can
// be below the offset of a truncation, because a follower may have to truncate several times.
func sharedEnd(copied, l *storage.Log, limit kafka.Offset) kafka.Offset {
	shared := l.LogStart()
	for _, e := range slices.Concat(copied.Epochs().All(), l.Epochs().All(), []kafka.EpochStart{{Start: limit}}) {
		if e.Start <= limit && core.TailFits(core.Position{LastEpoch: copied.Epochs().At(e.Start - 1)}, l.Epochs().At(e.Start-1)) {
			shared = max(shared, e.Start)
		}
	}
	return shared
}
