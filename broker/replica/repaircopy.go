package replica

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/deletion"
	"kvorum/broker/replica/core"
	"kvorum/broker/replica/follower"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// repairCopy fills the repair copy of a corrupt log from the leader of one epoch.
type repairCopy struct {
	ps       *Partitions
	p        *Partition
	remedy   core.RepairMethod
	source   kafka.BrokerID
	link     *follower.Source
	log      *storage.Log // the copy
	follower *core.Follower
	progress core.RepairProgress // used only with core.CopyAsReplica
	// committed is true if the copy has reached the high watermark of the last response.
	committed bool
}

// errRepairFull abandons a copy.
var errRepairFull = errors.New("not enough disk space in the log directory for a repair copy")

// errRepairWaits replaces errRepairFull for a copy that was fetched as the replica and has all committed records. Such a copy must not be dropped,
// because the replica may be in the ISR on the strength of it and has those records nowhere else.
var errRepairWaits = errors.New("not enough disk space in the log directory; the repair copy is kept until space is freed")

// newRepairCopy connects to the leader of a partition. The caller must close the link.
func (ps *Partitions) newRepairCopy(ctx context.Context, p *Partition, remedy core.RepairMethod) (*repairCopy, error) {
	state := ps.image.Load().Partition(p.topicID, p.name.Partition)
	if state == nil || state.Leader < 0 || state.Leader == ps.self {
		return nil, errLeaderChanged
	}
	l, err := ps.copyOf(ctx, p, state.Leader)
	if err != nil {
		return nil, err
	}
	link, err := ps.client.Open(ctx, state.Leader, p, state.LeaderEpoch)
	if err != nil {
		return nil, err
	}
	return &repairCopy{ps: ps, p: p, remedy: remedy, source: state.Leader, link: link, log: l, follower: core.NewFollower(state.LeaderEpoch)}, nil
}

// copyOf returns a partition's repair copy. It creates one if no usable copy exists.
func (ps *Partitions) copyOf(ctx context.Context, p *Partition, leader kafka.BrokerID) (*storage.Log, error) {
	if ps.dirs.Repairing(p.name) {
		l, err := ps.dirs.Future(p.name) // loads the copy after a restart, without holding role
		if err == nil && l.Err() == nil && l.TopicID() == p.topicID {
			return l, nil
		}
		ps.dropCopy(p)
	}
	var leaderBytes int64
	if l := p.Log(); l != nil && (l.LacksPrefix() || p.missesPrefix() || p.stale()) { // The copy may be much larger than the local log.
		var err error
		if leaderBytes, err = ps.client.LogSize(ctx, leader, p.name); err != nil {
			return nil, fmt.Errorf("request the log size from leader %d: %w", leader, err)
		}
	}
	p.role.Lock()
	defer p.role.Unlock()
	if _, other := ps.dirs.FutureIn(p.name); other || p.fault() != nil && !p.lost() {
		return nil, fmt.Errorf("partition %s is being moved or was removed from this broker", p.name)
	}
	if err := ps.dirs.BeginRepair(p.name, p.topicID, leaderBytes); err != nil {
		return nil, err
	}
	return ps.dirs.Future(p.name)
}

// nextFetch returns what the copy requests next. It flushes the copy first if that fetch could complete a reassignment.
func (c *repairCopy) nextFetch() (core.FetchRequest, error) {
	requested, ok := c.follower.NextFetch(follower.PositionOf(c.log))
	switch {
	case !ok:
		return requested, errLeaderChanged
	case c.remedy == core.CopyAsReplica && c.p.mustFlushToJoin(c.follower, requested, c.log):
		if err := c.log.Flush(); err != nil {
			return requested, err
		}
		return c.nextFetch() // The follower must see the new recovery point.
	}
	return requested, nil
}

// skipRemote restarts the copy of a tiered log after a remote segment, so that the copy does not download the records that are only remote.
func (c *repairCopy) skipRemote(ctx context.Context) error {
	if !c.p.tiered(c.log) {
		return nil
	}
	requested, err := c.nextFetch()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, c.ps.client.Fetch.Timeout)
	defer cancel()
	start, required, err := c.link.RemoteStart(ctx, c.p.tier, requested, c.replicaLog())
	switch {
	case err == nil && start != nil:
		return c.log.RestartFromRemote(*start)
	case errors.Is(err, follower.ErrDiverged):
		return nil // The next fetch truncates the copy.
	case required:
		return err
	default:
		return nil // The leader's disk has the next records. If the connection has failed, the next fetch reports that.
	}
}

// fetch sends one fetch, applies the response, and returns the number of record bytes received.
func (c *repairCopy) fetch(ctx context.Context) (int, error) {
	requested, err := c.nextFetch()
	if err != nil {
		return 0, err
	}
	requested.Note, requested.Noted = c.log.DeletionNote(), true // A note identifies the copy as a replica, although it may fetch as a consumer.
	resp, err := c.link.Fetch(ctx, requested, c.replicaLog())
	if err != nil {
		return 0, err
	}
	a, records, err := c.read(ctx, resp)
	if err != nil {
		return 0, err
	}
	a.ReceivedMs = c.ps.nowMs()
	d, ok := c.follower.HandleResponse(requested, a, follower.PositionOf(c.log), follower.EpochEndsOf(c.log))
	if !ok {
		return 0, errLeaderChanged
	}
	if !c.log.HasSpaceFor(storage.Moves, len(records)) {
		if c.remedy == core.CopyAsReplica && c.log.LogEnd() >= a.HighWatermark {
			return 0, errRepairWaits
		}
		return 0, errRepairFull
	}
	if err := c.do(d, records); err != nil {
		return 0, err
	}
	if d.Rebuild {
		c.ps.logger.Info("repair copy has missed tombstones or was compacted beyond a truncation, restarting the copy", "partition", c.p.name)
		c.committed = false
		c.follower.Rebuilt()
		return 0, c.log.TruncateFullyAndStartAt(0)
	}
	if a.OutOfRange || a.Diverging.Epoch != kafka.NoEpoch {
		c.committed = false // the copy was truncated, and may need to be truncated further
		return 0, nil
	}
	c.committed = c.log.LogEnd() >= a.HighWatermark
	return len(records), c.updateTarget(ctx)
}

// replicaLog returns the copy if it fetches as the replica, and otherwise nil.
func (c *repairCopy) replicaLog() *storage.Log {
	if c.remedy == core.CopyAsReplica {
		return c.log
	}
	return nil
}

// read converts a Fetch response into the input for the core.
func (c *repairCopy) read(ctx context.Context, p *kmsg.FetchResponseTopicPartition) (core.FetchResponse, []byte, error) {
	switch code := errcode.Code(p.ErrorCode); code {
	case errcode.None:
		return follower.ResponseOf(p), p.RecordBatches, nil
	case errcode.OffsetOutOfRange:
		a, err := c.link.OutOfRange(ctx, core.NoteIn(&p.UnknownTags))
		if err == nil && !a.OutOfRange {
			err = fmt.Errorf("leader %d did not report its log start offset", c.source)
		}
		return a, nil, err
	case errcode.FencedLeaderEpoch, errcode.UnknownLeaderEpoch, errcode.NotLeaderOrFollower:
		return core.FetchResponse{}, nil, errLeaderChanged
	default:
		return core.FetchResponse{}, nil, fmt.Errorf("leader %d rejected the fetch: %w", c.source, code.Err())
	}
}

// do applies the core's decision to the copy.
func (c *repairCopy) do(d core.LogChange, records []byte) error {
	if err := c.ps.truncationGuard.preserve(c.log, d.DiscardsFrom, d.Discards); err != nil {
		return err
	}
	return follower.ApplyChange(c.log, d, records, c.ps.clock.Now().UnixMilli(), func() { c.log.SetHighWatermark(d.HighWatermark) })
}

// updateTarget determines the offset that the copy must reach, if it is fetched in place of a log that cannot be opened.
func (c *repairCopy) updateTarget(ctx context.Context) error {
	if c.remedy != core.CopyAsReplica {
		return nil
	}
	if c.progress.Fetched(); !c.progress.NeedsLeaderEnd() {
		return nil
	}
	end, ok, err := c.link.LogEnd(ctx)
	if err == nil && ok {
		c.progress.LeaderEnd(end)
	}
	return err
}

// readyToSwap reports whether the swap may be attempted.
func (c *repairCopy) readyToSwap() bool {
	if c.remedy == core.CopyAsReplica {
		return c.progress.Complete(c.log.LogEnd())
	}
	return c.committed && !c.ps.dirs.BeingCleaned(c.p.Log())
}

// swap replaces the log with the copy. It returns false if the partition's role has changed, or if the log has more records beyond the copy than
// can be added now.
func (c *repairCopy) swap() (bool, error) {
	if err := c.log.Flush(); err != nil { // so that little remains to flush while requests are blocked
		return false, err
	}
	if c.remedy == core.CopyAsReplica {
		return c.swapUnopenable()
	}
	p, dirs := c.p, c.ps.dirs
	if err := c.preservePrefix(); err != nil {
		return false, err
	}
	preserved, err := c.preserveDiverged()
	if err != nil {
		return false, err
	}
	p.role.Lock()
	defer p.role.Unlock()
	if epoch, leads := p.LeaderEpoch(); leads || epoch != c.follower.Epoch() || p.fault() != nil || !dirs.Repairing(p.name) {
		return false, errLeaderChanged
	}
	if covered, err := c.coverTail(preserved); !covered || err != nil {
		return false, err
	}
	l, err := dirs.FinishMove(p.name)
	if l != nil {
		p.mu.Lock()
		p.switchLog(l)
		p.preserved.Store(nil)
		p.pendingTruncation.Store(nil)
		if p.follower != nil {
			p.follower.Rebuilt()
		}
		p.mu.Unlock()
		c.ps.fetchers.Wake(p)
	}
	return err == nil, err
}

// preservePrefix sets the log aside if the copy lacks its earliest records, or if the log is overcompacted. A swap can fail many times, so
// later attempts reuse the result.
func (c *repairCopy) preservePrefix() error {
	l := c.p.Log()
	from, discards, err := ReconcileStarts(c.log, l)
	if discards == core.Uncommitted && l.DeletionNote().Overcompacted() {
		from, discards = l.LocalStart(), c.overcompactedCommitment()
	}
	if err != nil || discards == core.Uncommitted {
		return err
	}
	if done := c.p.preserved.Load(); done != nil && done.log == l && done.end >= min(c.log.LogStart(), l.HighWatermark()) {
		return nil
	}
	committed := l.HighWatermark()
	if err = c.ps.truncationGuard.preserve(l, from, discards); err == nil {
		c.p.preserved.Store(&preservedPrefix{l, committed})
	}
	return err
}

// overcompactedCommitment classifies the records of an overcompacted log that the copy replaces. The leader may lack other values than that log does.
// Apache Kafka and earlier releases would not report that.
func (c *repairCopy) overcompactedCommitment() core.Commitment {
	if c.log.DeletionNote().Overcompacted() || !c.p.followerIs((*core.Follower).LeaderReportsLosses) {
		return core.Committed
	}
	return core.PossiblyCommitted
}

// preservedPrefix states that a log's records below end have been set aside.
type preservedPrefix struct {
	log *storage.Log
	end kafka.Offset
}

// ReconcileStarts makes sure that replacing l with a repair copy neither brings back records that l has rightly deleted, nor drops records that only the
// leader wrongly lacks. It returns the offset from which l must be set aside, and the classification of those records.
func ReconcileStarts(replacement, l *storage.Log) (kafka.Offset, core.Commitment, error) {
	_, err := replacement.LearnDeletions(l.DeletionNote(), deletion.FromSelf)
	if err == nil {
		_, err = l.LearnDeletions(deletion.Note{State: replacement.DeletionNote().State}, deletion.FromSelf)
	}
	if err != nil || l.LocalStart() >= min(replacement.LogStart(), l.HighWatermark()) {
		return 0, core.Uncommitted, err
	}
	return l.LocalStart(), core.Committed, nil
}

// swapUnopenable implements swap for a partition whose log could not be opened.
func (c *repairCopy) swapUnopenable() (bool, error) {
	p := c.p
	tail, err := c.ps.dirs.UnreadableTail(c.log)
	if err == nil {
		err = c.ps.truncationGuard.preserveTail(tail, core.CommitmentFrom(tail.Start, tail.HighWatermark))
	}
	if err != nil {
		return false, err
	}
	p.role.Lock()
	if !p.lost() || !c.ps.dirs.Repairing(p.name) {
		p.role.Unlock()
		return false, errLeaderChanged
	}
	l, err := c.ps.dirs.FinishRepair(p.name)
	p.role.Unlock() // so that no request is blocked while the partition takes its role
	if err != nil {
		return false, err
	}
	c.ps.Reopened(l)
	return true, nil
}

// maxTail limits the bytes that are copied from the corrupt log while its fetches are blocked.
const maxTail = 8 * moveChunk

// AddTail appends the records that l has beyond the end of its repair copy, and reports whether the copy then reaches the end of l. stale is true if l may
// have missed a purge.
func AddTail(replacement, l *storage.Log, stale bool, nowMs int64) (bool, error) {
	// A log that has diverged is not replaced. Its fetcher truncates it first, and sets the records aside. The leader has already confirmed that a stale
	// log has not diverged, and compaction may have removed every record of its last epoch from the copy.
	if end := l.LogEnd(); !stale && end > max(l.LogStart(), replacement.LogStart()) && end <= replacement.LogEnd() &&
		!core.TailFits(core.Position{LastEpoch: replacement.EpochAt(end - 1)}, l.EpochAt(end-1)) {
		return false, nil
	}
	for added := 0; replacement.LogEnd() < l.LogEnd(); {
		at := follower.PositionOf(replacement)
		if added > maxTail || !core.TailFits(at, l.EpochAt(at.End-1)) {
			return false, nil
		}
		records, err := readChunk(l, at.End)
		if err != nil || len(records) == 0 {
			return false, err
		}
		// The leader can still supply any awaited records that l lacks.
		if err := follower.AppendCompacted(replacement, l.DeletionNote().Compaction, deletion.Present, records, l.HighWatermark(), nowMs); err != nil {
			return false, err
		}
		added += len(records)
	}
	return true, nil
}
