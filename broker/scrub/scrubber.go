// Package scrub reads every local replica from the device at regular intervals, and compares it with the other in-sync replicas. Package storage checks the
// batches and records corruption, which starts a repair.
//
// A pass is one scrub of a replica. The broker on which a partition first becomes due drives the pass: it reads a step of its log, and requests the digest
// of the same offsets from the other in-sync replicas. Their reads count toward their own passes, so the comparison costs no additional reads. A replica
// that misses a step drives the rest of its pass itself.
package scrub

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/broker/background"
	"kvorum/broker/batcher"
	"kvorum/broker/replica"
	"kvorum/broker/scrub/core"
	"kvorum/broker/storage/logdirs"
	"kvorum/broker/storage/sidecar"
	"kvorum/config"
	"kvorum/internal/aging"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
)

const (
	// plansPerInterval is how often the scrubber looks for due replicas: hourly by default.
	plansPerInterval = 7 * 24
	// saveInterval limits the progress that a crash loses. An idle scrubber also rereads its configs at this interval.
	saveInterval = time.Minute
	// retryPeriod is the longest time between two plans after a failure.
	retryPeriod = 5 * time.Minute
	// rejoinTimeout is how long after startup a pass waits for its replica to return to the ISR.
	rejoinTimeout = 30 * time.Second
	// stagger is the delay between the replicas of a partition that become due together, so that one of them drives the pass for all. The first replica
	// also waits this long, so that an operator's request reaches the others first.
	stagger = 200 * time.Millisecond
)

// Config holds the dependencies of a Scrubber.
type Config struct {
	Self     kafka.BrokerID
	Dirs     *logdirs.Dirs
	Replicas *replica.Partitions
	Image    func() *image.Image
	Dial     batcher.Dial
	// IntervalMs returns the current value of kvorum.scrub.interval.ms, and Limit the current limit on the throughput.
	IntervalMs func() int64
	Limit      func() config.Scrub
	// Scheduler paces the passes that an operator has requested. It may be nil.
	Scheduler *background.Scheduler
	// CheckMetadata verifies the metadata log. It may be nil.
	CheckMetadata func(context.Context) error
	// BeforeSave runs before each periodic write of the state, so that it can call Recall.
	BeforeSave func()
	Logger     *slog.Logger
}

// Scrubber scrubs the replicas of one broker. Its methods are safe for concurrent use.
type Scrubber struct {
	cfg       Config
	state     *state
	throttle  *throttle
	bytesRead atomic.Int64
	// requested interrupts Run after an operator's request.
	requested chan struct{}
	// starting admits one request at a time to measure the logs.
	starting sync.Mutex

	// The remaining fields belong to Run.
	peers                         peers
	failed                        bool // an attempt has failed since the last plan
	startedAt, plannedAt, savedAt time.Time
}

// New loads the state of a scrubber.
func New(cfg Config) *Scrubber {
	configuredMs := cfg.IntervalMs
	cfg.IntervalMs = func() int64 { return aging.ScaleMs(configuredMs()) }
	return &Scrubber{
		cfg: cfg, state: loadState(cfg.Dirs.Table(sidecar.ScrubState), cfg.Logger),
		throttle:  newThrottle(cfg.Limit, cfg.Scheduler),
		requested: make(chan struct{}, 1), peers: peers{dial: cfg.Dial, links: map[kafka.BrokerID]peerLink{}},
	}
}

// task is a due replica.
type task struct {
	key                  core.Key
	sinceMs, requestedMs int64
	// rank is 0 on the leader, and orders the followers.
	rank int
}

// Run scrubs until ctx is canceled.
func (s *Scrubber) Run(ctx context.Context) {
	s.cfg.Replicas.AwaitPublished(ctx)
	defer s.state.save()
	defer s.peers.close()
	s.startedAt, s.savedAt = time.Now(), time.Now()
	var queue []task
	for wait := stagger; ; {
		select {
		case <-ctx.Done():
			return
		case <-s.requested:
			s.peers.close()
			queue = s.plan()
		case <-time.After(wait):
			if s.planExpired() {
				queue = s.plan()
			}
		}
		busy, latest := len(queue) > 0, int64(0)
		if busy {
			latest = queue[0].requestedMs // Earlier requests wait for the latest one.
		}
		queue = slices.DeleteFunc(queue, func(t task) bool {
			return t.requestedMs >= latest && time.Since(s.plannedAt) >= time.Duration(t.rank+1)*stagger && !s.interrupted(ctx) && s.scrub(ctx, t.key)
		})
		if wait = stagger / 4; len(queue) == 0 {
			s.peers.close()
			if wait = min(aging.Scale(saveInterval), s.planPeriod()); busy {
				s.state.save()
			}
		}
		s.saveIfDue()
	}
}

func (s *Scrubber) planPeriod() time.Duration {
	period := time.Hour
	if s.failed {
		period = aging.Scale(retryPeriod)
	}
	if interval := time.Duration(s.cfg.IntervalMs()) * time.Millisecond; interval > 0 {
		return min(max(interval/plansPerInterval, 5*time.Second), period)
	}
	return period
}

func (s *Scrubber) planExpired() bool { return time.Since(s.plannedAt) >= s.planPeriod() }

// interrupted reports whether Run must stop or plan again.
func (s *Scrubber) interrupted(ctx context.Context) bool {
	return ctx.Err() != nil || len(s.requested) > 0 || s.planExpired()
}

func (s *Scrubber) saveIfDue() {
	if time.Since(s.savedAt) >= aging.Scale(saveInterval) {
		s.cfg.BeforeSave()
		s.state.save()
		s.savedAt = time.Now()
	}
}

// plan returns the requested replicas, or otherwise the due replicas, oldest first.
func (s *Scrubber) plan() []task {
	s.refresh()
	im, now, interval := s.cfg.Image(), nowMs(), s.cfg.IntervalMs()
	var requested, regular []task
	due := map[kafka.TopicPartition]bool{}
	s.state.each(func(r *core.Replica) {
		if !r.Due(now, interval) {
			return
		}
		t := task{key: r.Key, sinceMs: r.SinceMs}
		if p := im.Partition(r.TopicID, r.Partition); p != nil && p.Leader != s.cfg.Self {
			t.rank = 1 + slices.Index(p.Replicas, s.cfg.Self)
		}
		if due[r.Name()] = true; r.Requested {
			t.requestedMs = r.RequestedMs
			requested = append(requested, t)
		} else {
			regular = append(regular, t)
		}
	})
	slices.SortFunc(requested, func(a, b task) int {
		return cmp.Or(cmp.Compare(b.requestedMs, a.requestedMs), cmp.Compare(a.rank, b.rank))
	})
	slices.SortFunc(regular, func(a, b task) int { return cmp.Or(cmp.Compare(a.sinceMs, b.sinceMs), cmp.Compare(a.rank, b.rank)) })
	if len(due) > 0 {
		s.measure(func(p kafka.TopicPartition) bool { return due[p] })
	}
	s.plannedAt, s.failed = time.Now(), false
	if len(requested) > 0 { // A long regular pass must not start while a requested one waits for another broker.
		return requested
	}
	return regular
}

// refresh updates the list of replicas. It opens no log.
func (s *Scrubber) refresh() {
	im := s.cfg.Image()
	s.state.track(s.cfg.Replicas.Hosted, func(r *core.Replica, p *replica.Partition) {
		var start kafka.Offset
		assigned := im.Partition(r.TopicID, r.Partition)
		if l := p.Log(); l != nil {
			start = l.LocalStart()
			r.ObserveLog(describe(l), assigned != nil && slices.Contains(assigned.ISR, s.cfg.Self))
		}
		if assigned != nil {
			r.DropObsolete(assigned.Replicas, start)
		}
	})
}

// measure records the sizes of replicas, and returns their sum. It opens no log.
func (s *Scrubber) measure(wanted func(kafka.TopicPartition) bool) (sum int64) {
	sizes := map[kafka.TopicPartition]int64{}
	for _, dir := range s.cfg.Dirs.DescribeOnly(wanted) {
		for _, r := range dir.Replicas {
			if !r.Future && !r.SizeUnknown {
				sizes[r.Partition], sum = r.SizeBytes, sum+r.SizeBytes
			}
		}
	}
	s.state.each(func(r *core.Replica) {
		if size, found := sizes[r.Name()]; found {
			r.Size = size
		} else if wanted(r.Name()) {
			r.Size = -1
		}
	})
	return sum
}

func nowMs() int64 { return time.Now().UnixMilli() }
