package remote

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"kvorum/broker/remote/core"
	"kvorum/broker/remote/tasks"
	"kvorum/broker/storage"
	"kvorum/internal/backoff"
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

// scheduler is the loop that owns the state of the hosted partitions that are tiered or still have remote segments.
type scheduler struct {
	*Service
	partitions map[Replica]*tracked
	scannedAt  time.Time
	// queues holds the partitions that wait for a free task slot. A partition rejoins at the back after each task, so a backlog cannot starve others.
	queues  [tasks.Kinds][]*tracked
	running [tasks.Kinds]int
	tasks   sync.WaitGroup
	ended   chan taskResult
}

// tracked is the scheduler's state for one partition.
type tracked struct {
	replica Replica
	name    core.Partition
	tasks   *tasks.Partition
	// seen is the state at the last evaluation, which took place at evaluatedAt.
	seen        fingerprint
	evaluatedAt time.Time
	work        [tasks.Kinds]taskState
	dropped     bool
	// missingSince is the time of the first of the latest evaluations that all found an offset in neither tier, or zero.
	missingSince time.Time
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
	kind      tasks.Kind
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
	return &scheduler{Service: s, partitions: map[Replica]*tracked{}, ended: make(chan taskResult)}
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
		if l := r.Log(); l != nil && tasks.ModeOf(l.Config()) == core.Untiered && !s.hasSegments(name) {
			continue
		}
		if next[r] = s.partitions[r]; next[r] == nil {
			next[r] = &tracked{replica: r, name: name, tasks: tasks.NewPartition(s.runner, name, r)}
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
		log: l, start: l.LogStart(), localStart: l.LocalStart(), activeBase: l.ActiveBase(), latestEpoch: l.Epochs().Latest(), confirmed: confirmed,
		catalog: s.cfg.Catalogs.Version(t.name), mode: tasks.ModeOf(config), policy: tasks.PolicyOf(config),
		selected: l.Tiering().SelectedEnd(), proven: l.Deletions().ProvenStart(),
	}
	f.copyable = min(l.LastStable(), f.activeBase)
	f.epoch, f.leads = t.replica.LeaderEpoch()
	if cancel := t.work[tasks.Copy].cancel; cancel != nil && tasks.CancelsCopy(f.leads, config) {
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

// evaluate surveys a partition, notes the tasks that have work, and publishes the partition's status.
func (s *scheduler) evaluate(t *tracked) {
	v, ok := t.tasks.Survey()
	if !ok {
		return
	}
	if !v.Missing {
		t.missingSince = time.Time{}
	} else if t.missingSince.IsZero() {
		t.missingSince = time.Now()
	}
	status := PartitionStatus{
		Partition: t.name, Leader: v.Leads, Loaded: v.Loaded, LogStart: v.Layout.Start, LocalStart: v.Layout.LocalStart(), CopiedEnd: v.CopiedEnd,
		RetentionBytes: v.Config.RetentionBytes, LocalRetentionBytes: v.Config.LocalRetentionBytes, Usage: v.Usage,
		log: v.Log, tasks: t.tasks, tiered: v.Config.Tiered, retentionBlocked: v.RetentionBlocked, missingSince: t.missingSince, missingFrom: v.MissingFrom,
	}
	for kind, wanted := range v.Wanted {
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
	limits := [tasks.Kinds]int{tasks.Copy: tuning.CopierThreads, tasks.Expire: tuning.ExpirationThreads, tasks.Align: 1, tasks.Release: releaseThreads}
	if !s.prober.up() {
		limits[tasks.Copy] = 0
	}
	if !s.prober.reachable() {
		limits[tasks.Expire], limits[tasks.Align], limits[tasks.Release] = 0, 0, 0
	}
	for kind, limit := range limits {
		for len(s.queues[kind]) > 0 && s.running[kind] < limit {
			t := s.queues[kind][0]
			s.queues[kind], t.work[kind].queued = s.queues[kind][1:], false
			if !t.dropped && t.work[kind].wanted {
				s.start(ctx, t, tasks.Kind(kind))
			}
		}
		s.report.running[kind].Store(int32(s.running[kind]))
	}
}

func (s *scheduler) start(ctx context.Context, t *tracked, kind tasks.Kind) {
	taskCtx, cancel := context.WithCancel(ctx)
	t.work[kind].cancel = cancel
	s.running[kind]++
	s.tasks.Go(func() {
		defer cancel()
		select {
		case s.ended <- taskResult{t, kind, t.tasks.Run(taskCtx, kind)}:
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
	case errors.Is(r.err, context.Canceled), errors.Is(r.err, tasks.ErrNoWork), errors.Is(r.err, errCatalogLoading):
		w.retryAt = now.Add(minBackoff)
	case errors.Is(r.err, tasks.ErrPostponed):
		limit := maxWaitBackoff
		if errors.Is(r.err, tasks.ErrDefaultsDiffer) { // This lasts until an operator acts.
			limit = maxBackoff
		}
		w.retryAt = now.Add(backoff.Schedule{Initial: minBackoff, Max: limit}.Jittered(w.failures+1, rand.Float64()))
		w.err, w.failures = r.err, w.failures+1
	default:
		w.retryAt = now.Add(backoff.Schedule{Initial: minBackoff, Max: maxBackoff}.Jittered(w.failures+1, rand.Float64()))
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
