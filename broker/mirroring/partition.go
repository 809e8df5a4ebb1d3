package mirroring

import (
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/broker/mirroring/core"
	"kvorum/broker/replica"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
	"kvorum/protocol/mirror"
)

// maxUncommittedBytes is about how far a leader may get ahead of its high watermark. Without a limit, the first copy of a large topic would outrun the
// followers and remove them from the ISR.
const maxUncommittedBytes = 32 << 20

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
}

func (a assignment) fetches() bool { return a.phase == mirror.Mirroring && !a.paused }

// partition applies the core's decisions to one log.
type partition struct {
	assignment
	cfg         *Config
	mirrorBytes *atomic.Int64
	// progress has its own lock, so that a status request never waits for the disk.
	progress progress

	// mu guards the remaining fields, and is held during appends. A partition passes between fetchers when its source leader changes, and the previous
	// fetcher may still be waiting for a response.
	mu     sync.Mutex
	closed bool
	// route is the only route whose responses count. It is nil if the source's leader is unknown.
	route *route
	core  *core.Partition
	// truncation is nil once the log is known not to need it.
	truncation *mirror.Truncation
	// logStart is the log start offset to adopt when it is committed, or 0.
	logStart kafka.Offset
	// checkpoint is an earlier log end offset, and sinceCheckpoint counts the bytes that were appended after it.
	checkpoint      kafka.Offset
	sinceCheckpoint int
}

// newPartition returns a partition that takes over from previous, which may be nil.
func newPartition(cfg *Config, a assignment, stored mirror.Partition, mirrorBytes *atomic.Int64, previous *partition) *partition {
	p := &partition{assignment: a, cfg: cfg, truncation: stored.Truncate, mirrorBytes: mirrorBytes, core: core.NewPartition(a.epoch, stored)}
	p.progress.observed = observed{sourceStart: kafka.NoOffset, sourceEnd: kafka.NoOffset}
	if previous != nil {
		previous.close()
		p.progress.observed, p.logStart = previous.progress.load().observed, previous.logStart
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
	if due, err := core.MustTruncate(l, p.truncation); err != nil {
		return nil, l, err
	} else if !due {
		p.truncation = nil
		return r, l, nil
	}
	to, end := p.truncation.Offset, l.LogEnd()
	if l.LogStart() < l.LocalStart() && to < l.LocalStart() {
		return nil, l, fmt.Errorf("cannot truncate to offset %d, because the records below offset %d are only in remote storage and cannot be set aside",
			to, l.LocalStart())
	}
	if err := r.TruncateMirrored(to, p.epoch); err != nil {
		return nil, l, fmt.Errorf("truncate to offset %d: %w", to, err)
	}
	p.logger().Warn("truncated a diverged mirror partition as requested", "from", end, "to", l.LogEnd())
	return r, l, nil
}

// reroute makes a route the only valid one. It may be nil.
func (p *partition) reroute(r *route) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.closed {
		p.route = r
		p.core.SourceLeaderChanged()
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
		p.progress.fail(err)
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

// next returns the partition's next request. ok is false after an error.
func (p *partition) next(r *route) (next plan, ok bool) {
	ok = p.use(r, func(local *replica.Partition, l LocalLog) error {
		if p.logStart > 0 && l.HighWatermark() >= p.logStart {
			if err := local.AdvanceLogStart(p.epoch, p.logStart); err != nil {
				return err
			}
			p.logStart = 0
		}
		if p.sinceCheckpoint >= maxUncommittedBytes/2 && l.HighWatermark() >= min(p.checkpoint, l.LogEnd()) {
			p.checkpoint, p.sinceCheckpoint = l.LogEnd(), 0
		}
		next = plan{Request: p.core.Next(l), held: p.sinceCheckpoint >= maxUncommittedBytes/2, unsettled: p.logStart > 0}
		next.following = p.core.Following()
		return nil
	})
	return next, ok
}

// fetched applies the source's response, and reports whether that succeeded. It returns the replica if that needs a flush.
func (p *partition) fetched(r *route, requested core.Request, response core.Response) (appendedTo *replica.Partition, ok bool) {
	ok = p.use(r, func(local *replica.Partition, l LocalLog) error {
		a, err := p.core.HandleFetch(l, requested, response)
		if err == nil && len(a.Records) > 0 {
			err, appendedTo = local.AppendMirrored(a.Records, p.epoch), local
		}
		switch errcode.CodeOf(err) {
		case errcode.None:
			p.logStart = max(p.logStart, a.LogStart)
			p.sinceCheckpoint += len(a.Records)
			p.mirrorBytes.Add(int64(len(a.Records)))
			p.progress.succeed(a.Records, p.core.Following() && l.LogEnd() >= response.HighWatermark, time.Now())
		case errcode.CorruptMessage, errcode.InvalidTxnState:
			if appendedTo != nil { // Otherwise the local log is corrupt.
				p.core.RejectBatch(err)
				return nil
			}
		}
		return err
	})
	return appendedTo, ok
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

// seal appends what the log lacks for its promotion. It returns the stop point once that is committed, and nil before.
func (p *partition) seal() (*mirror.StopPoint, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, nil
	}
	local, l, err := p.open()
	if err != nil {
		return nil, err
	}
	records, err := core.Seal(l, p.epoch, p.sinceMs)
	if err == nil && len(records) > 0 {
		err = local.AppendMirrored(records, p.epoch)
	}
	if err == nil {
		err = local.Flush()
	}
	if err != nil {
		return nil, err
	}
	if committed, err := local.CommittedUpTo(p.epoch); err != nil || committed < l.LogEnd() {
		return nil, err
	}
	stop, err := core.StopPointOf(l, p.sinceMs)
	if err != nil {
		return nil, err
	}
	stop.SourceEndOffset = p.progress.load().sourceEnd
	return &stop, nil
}
