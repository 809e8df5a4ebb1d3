package remote

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/broker/remote/core"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
)

const (
	// pollInterval is how often the scheduler compares each tiered partition with its last state. Polling keeps tiered storage off the produce path.
	pollInterval = 250 * time.Millisecond
	// A failed task is retried after minBackoff, which doubles up to maxBackoff.
	minBackoff = 250 * time.Millisecond
	maxBackoff = 30 * time.Second
	// maxWaitBackoff replaces maxBackoff for a task that waits for other nodes.
	maxWaitBackoff = 4 * time.Second
	// releaseThreads limits the partitions whose remote copies are verified concurrently.
	releaseThreads = 16
)

// taskKind is a kind of work on a partition. A partition runs at most one task of each kind.
type taskKind int

const (
	copyTask taskKind = iota
	expireTask
	alignTask
	releaseTask
	taskKinds
)

// scheduler is the loop that owns the state of the hosted partitions that are tiered or still have remote segments.
type scheduler struct {
	*Service
	partitions map[Replica]*tracked
	scannedAt  time.Time
	// queues holds the partitions that wait for a free task slot. A partition rejoins at the back after each task, so a backlog cannot starve others.
	queues  [taskKinds][]*tracked
	running [taskKinds]int
	tasks   sync.WaitGroup
	ended   chan taskResult
	disks   diskForecasts
}

// tracked is the scheduler's state for one partition.
type tracked struct {
	replica Replica
	name    core.Partition
	// seen is the state at the last evaluation, which took place at evaluatedAt.
	seen        fingerprint
	evaluatedAt time.Time
	work        [taskKinds]taskState
	dropped     bool
	// missingSince is the time of the first of the latest evaluations that all found an offset in neither tier, or zero.
	missingSince time.Time
	// copying is the segment that the copy task uploads. The task sets it before the segment enters the catalog.
	copying inFlight
	// deletions and outages belong to the expire task.
	deletions deletionCursor
	outages   map[kafka.BrokerID]outage
	// examined is the last attempt of the align task.
	examined atomic.Pointer[alignment]
}

type taskState struct {
	// wanted is true if the last evaluation found work. cancel is set while the task runs.
	wanted, queued bool
	cancel         context.CancelFunc
	// err is the error of the last task, failures the number of consecutive ones, and retryAt the earliest time of the next attempt.
	err      error
	failures int
	retryAt  time.Time
}

type taskResult struct {
	partition *tracked
	kind      taskKind
	err       error
}

// fingerprint holds the inputs, other than time, on which a partition's work depends. It is cheap to read.
type fingerprint struct {
	log                                     *storage.Log
	start, localStart, activeBase, copyable kafka.Offset
	epoch, latestEpoch                      kafka.LeaderEpoch
	leads, confirmed                        bool
	proven, selected                        kafka.Offset
	catalog                                 uint64
	mode                                    core.Mode
	policy                                  core.Policy
}

func newScheduler(s *Service) *scheduler {
	return &scheduler{Service: s, partitions: map[Replica]*tracked{}, ended: make(chan taskResult), disks: diskForecasts{byPath: map[string]*core.DiskForecast{}}}
}

func (s *scheduler) run(ctx context.Context) {
	defer s.tasks.Wait()
	ticker := time.NewTicker(pollInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case r := <-s.ended:
			s.finish(r)
		case now := <-ticker.C:
			if s.rescan.Swap(false) || now.Sub(s.scannedAt) >= s.cfg.Interval {
				s.scan(now)
			}
			s.forecastDisks(now)
			confirmed := s.cfg.Confirmed()
			for _, t := range s.partitions {
				s.poll(t, confirmed, now)
			}
		}
		s.startTasks(ctx)
	}
}

// scan updates the set of tracked partitions.
func (s *scheduler) scan(now time.Time) {
	s.scannedAt = now
	next := make(map[Replica]*tracked, len(s.partitions))
	for _, r := range s.cfg.Hosted() {
		name := core.Partition{TopicPartition: r.Name(), TopicID: r.TopicID()}
		// A log that is not open yet is tracked until the next scan, because its config is unknown.
		if l := r.Log(); l != nil && l.Config().RemoteMode() == core.Untiered && !s.hasSegments(name) {
			continue
		}
		if next[r] = s.partitions[r]; next[r] == nil {
			next[r] = &tracked{replica: r, name: name}
		}
	}
	for r, t := range s.partitions {
		if next[r] == nil {
			t.dropped = true
			t.cancelTasks()
			s.report.forget(t)
		}
	}
	s.partitions = next
	s.report.forgetTopics(s.cfg.Image())
}

// poll evaluates a partition if it has changed or retention is due, and queues its work.
func (s *scheduler) poll(t *tracked, confirmed bool, now time.Time) {
	l := t.replica.Log()
	if l == nil || l.Err() != nil {
		t.cancelTasks()
		t.seen = fingerprint{}
		for kind := range t.work {
			t.work[kind].wanted = false
		}
		s.report.forget(t)
		return
	}
	config := l.Config()
	f := fingerprint{
		log: l, start: l.LogStart(), localStart: l.LocalStart(), activeBase: l.ActiveBase(), latestEpoch: l.LatestEpoch(), confirmed: confirmed,
		catalog: s.cfg.Catalogs.Version(t.name), mode: config.RemoteMode(), policy: config.RemotePolicy(), selected: l.SelectedEnd(), proven: l.ProvenStart(),
	}
	f.copyable = min(l.LastStable(), f.activeBase)
	f.epoch, f.leads = t.replica.LeaderEpoch()
	// A new epoch alone does not cancel a copy, because a leader that stays leader keeps its records.
	if cancel := t.work[copyTask].cancel; cancel != nil && (!f.leads || f.mode != core.Tiered || f.policy.CopyDisabled) {
		cancel()
	}
	if f != t.seen || now.Sub(t.evaluatedAt) >= s.cfg.Interval {
		t.seen, t.evaluatedAt = f, now
		s.evaluate(t)
	}
	for kind := range t.work {
		if w := &t.work[kind]; w.wanted && !w.queued && w.cancel == nil && !now.Before(w.retryAt) {
			w.queued, s.queues[kind] = true, append(s.queues[kind], t)
		}
	}
}

// evaluate tells the log how much of it is remote, and looks for work. The catalog may be behind here, so each task decides again after it has
// synchronized the catalog.
func (s *scheduler) evaluate(t *tracked) {
	r, ok := s.stateOf(t)
	if !ok {
		return
	}
	layout, config := r.layout, r.config
	status := PartitionStatus{
		Partition: t.name, Leader: r.leads, LogStart: layout.Start, LocalStart: layout.LocalStart(), CopiedEnd: kafka.NoOffset,
		RetentionBytes: config.RetentionBytes, LocalRetentionBytes: config.LocalRetentionBytes, Usage: core.Usage{OldestUncopiedMs: -1},
		log: r.log, copying: &t.copying, tiered: config.Tiered,
	}
	var copied kafka.EpochOffset
	var copies, expires, aligns, missing bool
	status.Loaded = s.cfg.Catalogs.View(t.name, func(c *core.Catalog) {
		d := s.decide(t, c, r)
		_, copies = d.nextCopy()
		expires = d.selectExpiry().Pending(layout)
		_, aligns = d.alignmentSource(t)
		copied, status.Usage = c.LastCopied(layout), c.Usage(layout)
		status.missingFrom, missing = c.FirstMissing(layout)
		if oldest, ok := c.Find(layout, layout.Start); ok && r.leads && config.Tiered {
			status.retentionBlocked = config.Retention().BlockedBy(oldest.Segment.MaxTimestampMs, d.nowMs)
		}
	})
	if !missing {
		t.missingSince = time.Time{}
	} else if t.missingSince.IsZero() {
		t.missingSince = time.Now()
	}
	status.missingSince = t.missingSince
	if status.Loaded && status.tiered {
		status.CopiedEnd = copied.Offset
		r.log.SetCopiedEnd(copied.Offset, copied.Epoch)
	}
	releases := status.Loaded && status.tiered && r.log.SelectedEnd() > layout.LocalStart()
	for kind, wanted := range [taskKinds]bool{copyTask: copies, expireTask: expires, alignTask: aligns, releaseTask: releases} {
		w := &t.work[kind]
		if w.wanted = wanted; !wanted {
			w.err, w.failures = nil, 0
		}
		status.failures[kind] = failure{w.err, w.failures}
	}
	s.report.set(t, status)
}

// startTasks starts queued tasks in the free slots. No copy starts while the bucket rejects writes, because each failed copy adds three records to
// __remote_log_metadata. The other tasks wait only while the bucket is unreachable.
func (s *scheduler) startTasks(ctx context.Context) {
	tuning := s.tuning.Load()
	possible := [taskKinds]bool{copyTask: s.prober.up(), expireTask: s.prober.reachable(), alignTask: s.prober.reachable(), releaseTask: s.prober.reachable()}
	for kind, limit := range [taskKinds]int{copyTask: tuning.CopierThreads, expireTask: tuning.ExpirationThreads, alignTask: 1, releaseTask: releaseThreads} {
		for len(s.queues[kind]) > 0 && s.running[kind] < limit && possible[kind] {
			t := s.queues[kind][0]
			s.queues[kind], t.work[kind].queued = s.queues[kind][1:], false
			if !t.dropped && t.work[kind].wanted {
				s.start(ctx, t, taskKind(kind))
			}
		}
		s.report.running[kind].Store(int32(s.running[kind]))
	}
}

func (s *scheduler) start(ctx context.Context, t *tracked, kind taskKind) {
	run := [taskKinds]func(context.Context, *tracked) error{copyTask: s.copyNext, expireTask: s.expire, alignTask: s.align, releaseTask: s.release}[kind]
	taskCtx, cancel := context.WithCancel(ctx)
	t.work[kind].cancel = cancel
	s.running[kind]++
	s.tasks.Go(func() {
		defer cancel()
		select {
		case s.ended <- taskResult{t, kind, run(taskCtx, t)}:
		case <-ctx.Done():
		}
	})
}

// finish records the result of a task, and looks for the partition's next task immediately.
func (s *scheduler) finish(r taskResult) {
	w, now := &r.partition.work[r.kind], time.Now()
	w.cancel = nil
	s.running[r.kind]--
	switch {
	case r.err == nil:
		w.err, w.failures = nil, 0
	case errors.Is(r.err, context.Canceled), errors.Is(r.err, errNoWork), errors.Is(r.err, errCatalogLoading):
		w.retryAt = now.Add(minBackoff)
	case errors.Is(r.err, errPostponed):
		limit := maxWaitBackoff
		if errors.Is(r.err, errDefaultsDiffer) { // This lasts until an operator acts.
			limit = maxBackoff
		}
		w.retryAt = now.Add(min(minBackoff<<min(w.failures, 10), limit))
		w.err, w.failures = r.err, w.failures+1
	default:
		w.retryAt = now.Add(min(minBackoff<<min(w.failures, 10), maxBackoff))
		w.err, w.failures = r.err, w.failures+1
		s.cfg.Logger.Warn("tiered storage task failed and will be retried", "partition", r.partition.name.TopicPartition.String(), "error", r.err)
		s.prober.checkNow()
	}
	if !r.partition.dropped {
		r.partition.evaluatedAt = time.Time{}
		s.poll(r.partition, s.cfg.Confirmed(), now)
	}
}

func (t *tracked) cancelTasks() {
	for _, w := range t.work {
		if w.cancel != nil {
			w.cancel()
		}
	}
}
