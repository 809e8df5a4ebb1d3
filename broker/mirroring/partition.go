package mirroring

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/broker/mirroring/core"
	"kvorum/broker/replica"
	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
	"kvorum/protocol/mirror"
)

var errUnconfirmed = errors.New("no controller has confirmed that the topic is still being mirrored")

// assignment is what the metadata says about a mirrored partition. If any of it changes, a new partition value takes over.
type assignment struct {
	mirror            string
	name              kafka.TopicPartition
	topicID, sourceID kafka.TopicID
	leader            kafka.BrokerID
	epoch             kafka.LeaderEpoch
	phase             mirror.Phase
	sinceMs           int64
	paused            bool
	attempt           int
	// sourceCompacts is true if the source topic is known to be compacted.
	sourceCompacts bool
	// suspectUpTo is the end offset of the partition's mirror.Suspicion, or 0.
	suspectUpTo kafka.Offset
	repairable  bool
	// emptyMs is a time that precedes the fetches of all records in the log, or 0.
	emptyMs int64
}

func (a assignment) fetches() bool { return a.phase == mirror.Mirroring && !a.paused }

// partition applies the core's decisions to one log.
type partition struct {
	assignment
	cfg         *Config
	mirrorBytes *atomic.Int64
	// progress has its own lock, so that a status request never waits for the disk.
	progress progress
	// unreported is the suspicion that the partition waits for, or nil.
	unreported atomic.Pointer[mirror.Suspicion]

	// mu guards the remaining fields, and is held during appends. A partition passes between fetchers when its source leader changes, and the previous
	// fetcher may still be waiting for a response.
	mu     sync.Mutex
	closed bool
	// route is the only route whose responses count. It is nil if the source's leader is unknown.
	route      *route
	core       *core.Partition
	tombstones core.TombstoneWindow
	// truncation is nil once the log is known not to need it.
	truncation *mirror.Truncation
	// recopyUnsure is true if the log was empty when this leader began, so that it may still be the log that a recopy was to replace.
	recopyUnsure bool
	// logStart is the log start offset to adopt when it is committed, or 0.
	logStart kafka.Offset
	// leadingGap is true if the log may begin with a gap that an earlier leader has not removed.
	leadingGap bool
	// rejected is true if the last append has failed.
	rejected bool
	// lastBatchRead is true once the timestamp of the log's last batch has been read.
	lastBatchRead bool
	backpressure  core.Backpressure
}

// newPartition returns a partition that takes over from previous, which may be nil.
func newPartition(cfg *Config, a assignment, stored mirror.Partition, mirrorBytes *atomic.Int64, previous *partition) *partition {
	p := &partition{assignment: a, cfg: cfg, truncation: stored.Truncate, mirrorBytes: mirrorBytes, core: core.NewPartition(a.epoch, stored)}
	p.leadingGap = stored.AcceptGapAt != nil && *stored.AcceptGapAt == 0
	p.progress.observed, p.progress.activeAt = observed{sourceStart: kafka.NoOffset, sourceEnd: kafka.NoOffset}, time.Now()
	p.tombstones.SinceMs = a.emptyMs
	if previous != nil {
		previous.close()
		if stored.Truncate == nil || stored.Truncate.LeaderEpoch <= previous.epoch {
			p.tombstones = previous.tombstones
		}
		p.progress.observed = previous.progress.load().observed
		if previous.epoch == a.epoch { // A new truncation comes with a new epoch.
			p.truncation, p.logStart, p.recopyUnsure = previous.truncation, previous.logStart, previous.recopyUnsure
		}
	}
	return p
}

// close waits for an append in progress, and prevents further ones.
func (p *partition) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed, p.route = true, nil
}

func (p *partition) logger() *slog.Logger {
	return p.cfg.Logger.With("mirror", p.mirror, "partition", p.name)
}

// open returns the replica and its log, after carrying out a pending truncation. The caller must hold mu.
func (p *partition) open() (*replica.Partition, LocalLog, error) {
	if p.cfg.Unconfirmed() {
		return nil, LocalLog{}, errUnconfirmed
	}
	r, err := p.cfg.Lookup(p.name)
	if err != nil {
		return nil, LocalLog{}, err
	}
	if epoch, leads := r.LeaderEpoch(); !leads || epoch != p.epoch || r.TopicID() != p.topicID {
		return nil, LocalLog{}, errcode.New(errcode.NotLeaderOrFollower, "broker %d is not the leader of %s in epoch %d", p.cfg.Self, p.name, p.epoch)
	}
	l := LocalLog{r.Log()}
	if err := p.truncate(r, l); err != nil {
		return nil, l, err
	}
	if t := p.truncation; t != nil {
		p.truncation, p.recopyUnsure = nil, t.Recopy != nil && t.LeaderEpoch < p.epoch && l.LogStart() == l.LogEnd()
	}
	return r, l, nil
}

// truncate carries out the operator's truncation, if the log still needs it.
func (p *partition) truncate(r *replica.Partition, l LocalLog) error {
	if due, err := core.MustTruncate(l, p.truncation); err != nil || !due && !core.MustTruncateEmpty(l, p.truncation, p.epoch) {
		return err
	}
	to, end := p.truncation.Offset, l.LogEnd()
	if l.LogStart() < l.LocalStart() && to < l.LocalStart() {
		if p.phase == mirror.Sealing { // The instruction cannot be withdrawn, so it must not prevent the failover.
			p.logger().Warn("sealing a mirror partition without its truncation, because the records are in remote storage", "offset", to)
			return nil
		}
		return fmt.Errorf("cannot truncate to offset %d, because the records below offset %d are only in remote storage and cannot be set aside; "+
			"fail the topic over, and then delete it to mirror it again", to, l.LocalStart())
	}
	if l.Config().Compact && p.phase == mirror.Mirroring { // The diverged records may have replaced earlier ones.
		if err := p.requireSuspicion(to, mirror.Suspicion{}); err != nil {
			return err
		}
	}
	if err := r.TruncateMirrored(to, p.epoch); err != nil {
		return fmt.Errorf("truncate to offset %d: %w", to, err)
	}
	p.logger().Warn("truncated a diverged mirror partition as requested", "from", end, "to", l.LogEnd())
	return nil
}

// adoptLogStart moves the log start offset to the end of a leading gap, once that is committed.
func (p *partition) adoptLogStart(r *replica.Partition, l LocalLog) error {
	if p.leadingGap {
		end, err := core.LeadingGapEnd(l)
		if err != nil {
			return err
		}
		p.leadingGap, p.logStart = false, max(p.logStart, end)
	}
	if p.logStart > 0 && l.HighWatermark() >= p.logStart {
		if err := r.AdvanceLogStart(p.epoch, p.logStart); err != nil {
			return err
		}
		p.logStart = 0
	}
	return nil
}

// reroute makes a route the only valid one. If it is nil, cause tells why. ctx belongs to the router, which must not overrule its successor.
func (p *partition) reroute(ctx context.Context, r *route, cause error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed || ctx.Err() != nil {
		return
	}
	p.route = r
	p.core.SourceLeaderChanged()
	if r == nil {
		p.recordError(cause)
	}
}

// recordError shows an error in the status. A leader that has not reached the source knows its lag only from the log. The caller must hold mu.
func (p *partition) recordError(cause error) {
	defer p.progress.fail(cause)
	if p.lastBatchRead {
		return
	}
	if r, err := p.cfg.Lookup(p.name); err == nil && r.Log() != nil {
		timestampMs, _ := core.LastTimestamp(LocalLog{r.Log()}) // After an error the lag stays unknown.
		p.lastBatchRead = true
		p.progress.foundLastBatch(timestampMs)
	}
}

// use calls f if r is the valid route, and reports whether f was called and succeeded. An error interrupts the partition and shows in its status.
func (p *partition) use(r *route, f func(*replica.Partition, LocalLog) error) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.route != r {
		return false
	}
	local, l, err := p.open()
	if err == nil {
		err = f(local, l)
	}
	if err != nil {
		p.core.Interrupt()
		p.recordError(err)
	}
	if stop, isNew := p.progress.follow(p.core); isNew {
		p.logger().Error("mirroring of a partition has stopped; see `kvorum mirror status`", "state", stop.State, "reason", stop.Reason)
	}
	return err == nil
}

// plan is what a fetcher does next for a partition.
type plan struct {
	core.Request
	following bool
	// held is true if the partition must wait for its followers, and unsettled if it needs another look soon even without a response.
	held, unsettled bool
}

// next returns the partition's next request, which is a prefetch if a response is unapplied. ok is false after an error.
func (p *partition) next(r *route, unapplied *received) (next plan, ok bool) {
	ok = p.use(r, func(local *replica.Partition, l LocalLog) error {
		if err := p.adoptLogStart(local, l); err != nil {
			return err
		}
		request, unappliedBytes := p.core.Next(l), 0
		if unapplied != nil {
			request, unappliedBytes = p.core.NextAfter(l, unapplied.preview), unapplied.preview.Bytes
		}
		held, unsettled := p.backpressure.Holds(l.HighWatermark(), l.LogEnd(), unappliedBytes), p.logStart > 0
		// A full disk or a small ISR can last long. The partition then reports it, and downloads no records that it would have to discard.
		if p.rejected || held || unsettled {
			if err := local.CheckMirrorAppend(0, p.epoch, producer.Client); err != nil {
				return err
			}
			p.rejected = false
		}
		next = plan{Request: request, held: held, unsettled: unsettled}
		next.following = p.core.Following() || p.core.AwaitsRecord()
		return nil
	})
	return next, ok
}

// fetched applies a response that the core awaits. It returns the replica if that needs a flush. ok is false after an error, and if the source would
// immediately repeat a response that has not advanced the partition. The caller must hold mu.
func (p *partition) fetched(local *replica.Partition, l LocalLog, requested core.Request, r core.Response) (appendedTo *replica.Partition, ok bool, err error) {
	if err := p.checkRecopy(l, r); err != nil {
		return nil, false, err
	}
	a, err := p.core.HandleFetch(l, requested, r)
	if err == nil && len(a.Records) > 0 {
		err = p.checkTombstones(l, a.Records, r)
	}
	for rest := a.Records; err == nil && len(rest) > 0; {
		prefix := core.SegmentPrefix(rest)
		err = local.AppendMirrored(prefix, p.epoch, producer.Client)
		rest, appendedTo, p.rejected = rest[len(prefix):], local, err != nil
	}
	switch errcode.CodeOf(err) {
	case errcode.None:
		p.logStart = max(p.logStart, a.LogStart)
		if p.core.Following() && r.DivergingEnd < 0 {
			p.tombstones.Reached(l.LogEnd(), r.HighWatermark, r.RequestedMs)
		}
		p.backpressure.Appended(len(a.Records))
		p.mirrorBytes.Add(int64(len(a.Records)))
		p.progress.succeed(a.Records, p.core.Following() && l.LogEnd() >= r.HighWatermark, time.Now())
		ok = len(r.Records) == 0 && r.DivergingEnd < 0 || p.core.Next(l) != requested
	case errcode.CorruptMessage, errcode.InvalidTxnState:
		if appendedTo != nil { // Otherwise the local log is corrupt.
			p.core.RejectBatch(err)
			err = nil
		}
	}
	return appendedTo, ok, err
}

// apply passes an event to the core.
func (p *partition) apply(r *route, event func(*core.Partition, core.Log)) {
	p.use(r, func(_ *replica.Partition, l LocalLog) error {
		event(p.core, l)
		return nil
	})
}

// fail records an error of the source, or of the connection to it.
func (p *partition) fail(r *route, cause error) {
	p.use(r, func(*replica.Partition, LocalLog) error { return cause })
}

// seal appends what the log lacks for its promotion. It returns the report once the in-sync replicas have exactly that log, and nil before.
func (p *partition) seal() (*mirror.SealedPartition, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, nil
	}
	local, l, err := p.open()
	if err != nil {
		return nil, err
	}
	if err := l.Producers().Check(); err != nil {
		return nil, err
	}
	if records := core.Seal(l, p.epoch, p.sinceMs); len(records) > 0 {
		err = local.AppendMirrored(records, p.epoch, producer.Coordinator) // Like markers, these few bytes may use the disk's reserve.
	}
	if err == nil {
		err = local.Flush()
	}
	if err != nil {
		return nil, err
	}
	if converged, err := local.Converged(p.epoch); err != nil {
		return nil, err
	} else if !converged {
		return nil, local.CheckMirrorAppend(0, p.epoch, producer.Coordinator) // If the ISR has become too small, the status must show it.
	}
	if err := p.adoptLogStart(local, l); err != nil {
		return nil, err
	}
	stop, err := core.StopPointOf(l, p.sinceMs)
	if err != nil {
		return nil, err
	}
	stop.SourceEndOffset = p.progress.load().sourceEnd
	stop.Producers, stop.ProducerCount = core.TransactionalProducers(l.Producers().All())
	return &mirror.SealedPartition{TopicID: p.topicID, Partition: p.name.Partition, LeaderEpoch: p.epoch, StopPoint: stop, ResetOffset: l.LogEnd()}, nil
}
