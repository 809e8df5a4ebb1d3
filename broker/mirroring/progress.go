package mirroring

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"kvorum/broker/mirroring/core"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
	"kvorum/protocol/mirror"
)

const (
	// freshFor is how long a response proves that a partition has no lag. A fetcher confirms its idle partitions several times in that period.
	freshFor = 3 * sweepInterval
	// throttledFor is how long a delay by the source's quota shows in the status.
	throttledFor = 30 * time.Second
	// stalledAfter is how long a partition may be behind without progress or an error before its status reports it. An Apache Kafka source reads only one
	// partition from remote storage for each fetch, so a long wait can be normal.
	stalledAfter = 2 * time.Minute
	// maxErrorBytes limits an error text, which can come from the source and is repeated for each partition.
	maxErrorBytes = 400
)

var errStalled = fmt.Errorf("the source has returned no new records for over %v, although the partition has not caught up; "+
	"check the log of the source's leader and its remote storage", stalledAfter)

var errAwaitsRecord = errors.New("the source has no batch for its last offsets, and this log already ends with an empty batch; " +
	"the partition catches up with the next record that is produced at the source")

// observed is what a leader has learned about a partition. It outlasts a pause and a new leader epoch on the same broker.
type observed struct {
	sourceStart, sourceEnd kafka.Offset
	// caughtUpAt is when the log last had all records of the source. lastBatchMs is the largest timestamp in the last appended batch, or 0.
	caughtUpAt  time.Time
	lastBatchMs int64
	bytes       int64
}

// condition is a partition's progress and errors at one time.
type condition struct {
	observed
	following    bool
	awaitsRecord bool
	stop         core.Stop // the zero value if the partition has not stopped
	err          error
	failingAt    time.Time // when the partition began to fail or stopped
	throttledAt  time.Time
	// activeAt is when the partition last appended, or had to wait because of a limit.
	activeAt time.Time
}

// progress holds the condition of a partition. It is safe for concurrent use, and its lock is never held during I/O.
type progress struct {
	mu sync.Mutex
	condition
}

func (p *progress) load() condition {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.condition
}

// fail records an error. A nil error ends the failure.
func (p *progress) fail(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.err == nil && p.stop.State == "" {
		p.failingAt = time.Now()
	}
	p.err = err
}

// backdate moves the beginning of a failure back to when the source stopped responding.
func (p *progress) backdate(since time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.err != nil && p.stop.State == "" && since.Before(p.failingAt) {
		p.failingAt = since
	}
}

// succeed records a response, and the batches that were appended for it.
func (p *progress) succeed(appended []byte, caughtUp bool, now time.Time) {
	var lastBatchMs int64
	for v, err := range batch.All(appended) {
		if err == nil && v.MaxTimestamp() > 0 {
			lastBatchMs = v.MaxTimestamp()
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.err = nil
	if p.bytes += int64(len(appended)); len(appended) > 0 {
		p.activeAt = now
	}
	if lastBatchMs > 0 {
		p.lastBatchMs = lastBatchMs
	}
	if caughtUp {
		p.caughtUpAt = now
	}
}

// foundLastBatch records the timestamp of a batch that an earlier leader may have appended.
func (p *progress) foundLastBatch(timestampMs int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.lastBatchMs == 0 {
		p.lastBatchMs = max(0, timestampMs)
	}
}

// delayed records when the source's quota last delayed the partition's fetcher, and when any limit last did.
func (p *progress) delayed(throttledAt, limitedAt time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.throttledAt = throttledAt; limitedAt.After(p.activeAt) {
		p.activeAt = limitedAt
	}
}

// unchanged records that the source has had nothing new for the partition since its last response.
func (p *progress) unchanged(end kafka.Offset, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.following && p.err == nil && p.sourceEnd != kafka.NoOffset && end >= p.sourceEnd && now.After(p.caughtUpAt) {
		p.caughtUpAt = now
	}
}

// follow copies the state of the core, and reports whether the partition has just stopped.
func (p *progress) follow(c *core.Partition) (stop core.Stop, isNew bool) {
	stop, stopped := c.Stopped()
	if !stopped {
		stop = core.Stop{}
	}
	start, end := c.SourceOffsets()
	p.mu.Lock()
	defer p.mu.Unlock()
	if isNew = stopped && stop != p.stop; isNew {
		p.failingAt = time.Now()
	}
	p.stop, p.following, p.awaitsRecord = stop, c.Following(), c.AwaitsRecord()
	if start != kafka.NoOffset {
		p.sourceStart = start
	}
	if end != kafka.NoOffset {
		p.sourceEnd = end
	}
	return stop, isNew
}

// status describes a partition. l is nil if the log is offline.
func (c condition) status(a assignment, l *storage.Log, now time.Time) mirror.PartitionStatus {
	s := mirror.PartitionStatus{
		Partition: a.name.Partition, LeaderEpoch: a.epoch, StartOffset: kafka.NoOffset, EndOffset: kafka.NoOffset, HighWatermark: kafka.NoOffset,
		SourceStartOffset: c.sourceStart, SourceEndOffset: c.sourceEnd, LagRecords: -1, LagMs: -1, Bytes: c.bytes,
		Throttled: now.Sub(c.throttledAt) < throttledFor,
	}
	if c.err == nil && c.stop.State == "" && c.awaitsRecord {
		c.err, c.failingAt = errAwaitsRecord, c.activeAt
	}
	if c.err == nil && c.stop.State == "" && a.fetches() && min(now.Sub(c.activeAt), now.Sub(c.caughtUpAt)) > stalledAfter {
		c.err, c.failingAt = errStalled, now.Add(-min(now.Sub(c.activeAt), now.Sub(c.caughtUpAt)))
	}
	s.State, s.Error = c.state(a)
	if s.Error != "" {
		s.Error, s.ErrorMs = strings.ToValidUTF8(s.Error[:min(len(s.Error), maxErrorBytes)], ""), now.Sub(c.failingAt).Milliseconds()
	}
	if s.State == mirror.StateDiverged {
		s.DivergedAt = &c.stop.DivergedAt
	}
	if l != nil {
		s.StartOffset, s.HighWatermark, s.EndOffset, s.OpenTransactions = l.LogStart(), l.HighWatermark(), l.LogEnd(), len(l.Producers().Open())
		if c.sourceEnd != kafka.NoOffset && s.State != mirror.StateDiverged && s.State != mirror.StateSourceRecreated {
			s.LagRecords = int64(max(0, c.sourceEnd-s.HighWatermark))
			if s.HighWatermark == 0 && s.State != mirror.StateGap { // The log is about to start where the source's log starts.
				s.LagRecords = int64(max(0, c.sourceEnd-max(0, c.sourceStart)))
			}
		}
	}
	switch {
	case s.State == mirror.StateMirroring && s.EndOffset >= c.sourceEnd && now.Sub(c.caughtUpAt) < freshFor:
		s.LagMs = 0
	case !c.caughtUpAt.IsZero() && now.Sub(c.caughtUpAt) < now.Sub(time.UnixMilli(c.lastBatchMs)):
		s.LagMs = now.Sub(c.caughtUpAt).Milliseconds()
	case c.lastBatchMs > 0:
		s.LagMs = max(0, now.UnixMilli()-c.lastBatchMs)
	}
	if s.State == mirror.StateMirroring && a.suspectUpTo > 0 {
		s.State, s.Error = mirror.StateSuspect, suspicionReason
	}
	return s
}

func (c condition) state(a assignment) (state mirror.State, reason string) {
	if c.err != nil {
		reason = c.err.Error()
	}
	_, recreated := c.err.(recreatedError)
	switch {
	case a.phase == mirror.Sealing:
		return mirror.StateSealing, reason
	case a.paused:
		return mirror.StatePaused, ""
	case recreated:
		return mirror.StateSourceRecreated, reason
	case c.stop.State != "":
		return c.stop.State, c.stop.Reason
	case c.err != nil:
		return mirror.StateRetrying, reason
	case c.following && c.sourceEnd != kafka.NoOffset:
		return mirror.StateMirroring, ""
	default:
		return mirror.StateVerifying, ""
	}
}
