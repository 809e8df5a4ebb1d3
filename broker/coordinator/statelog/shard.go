package statelog

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/broker/coordinator/statelog/core"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

const (
	// maxPending limits the requests of one partition that are waiting to be processed or committed. Each holds a decoded request and a connection
	// goroutine. A larger backlog could not be cleared before the requests time out.
	maxPending = 16_384
	// maxSleep is the longest time that a loop sleeps.
	maxSleep = time.Hour
)

// shard runs the core of one partition in one leader epoch. It consists of the loop that owns the core (run) and the goroutines that wait on its
// behalf.
type shard struct {
	partition      kafka.PartitionID
	epoch          kafka.LeaderEpoch
	log            Log
	owner          *Runtime
	logger         *slog.Logger
	core           *core.Core // accessed only by the loop
	hasLoadSlot    bool       // whether the loop holds a slot of owner.loads
	loadStart      time.Time  // when the load started
	awaitingCommit bool       // whether a goroutine is waiting for the high watermark
	repairing      bool       // whether a goroutine is waiting for Log.Repair

	// tasks is the context of the loaded state's tasks, or nil if it has started none. The loop owns both fields.
	tasks       context.Context
	cancelTasks context.CancelFunc

	// loadFailure describes the last failed load attempt. It is nil if no attempt has failed or the partition is loaded.
	loadFailure atomic.Pointer[core.Note]

	mu        sync.Mutex
	rejection errcode.Code // the error for new requests; None if they are accepted
	queue     []*core.Request
	pending   int   // requests in queue or waiting in the core
	waited    bool  // whether the wait for the high watermark has finished
	waitErr   error // the result of that wait
	repairs   []gap // the results of Log.Repair
	// wake has a buffer of one, so any number of changes wake the loop once.
	wake chan struct{}

	ctx    context.Context // canceled to stop the loop
	cancel context.CancelFunc
	done   sync.WaitGroup // the loop and its helper goroutines
}

func newShard(p kafka.PartitionID, epoch kafka.LeaderEpoch, log Log, owner *Runtime, unconfirmed bool) *shard {
	s := &shard{partition: p, epoch: epoch, log: log, owner: owner, wake: make(chan struct{}, 1), rejection: errcode.CoordinatorLoadInProgress}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.logger = owner.Logger.With("partition", kafka.TopicPartition{Topic: owner.Topic, Partition: p}.String(), "epoch", int32(epoch))
	s.core = core.New(core.Options{
		New: owner.New, NoopRecord: owner.NoopRecord, Log: log, Epoch: epoch, Unconfirmed: unconfirmed,
		CommitTimeoutMs: owner.CommitTimeout.Milliseconds(), Compression: owner.Compression, Notify: s.notify, Do: s.do,
	})
	return s
}

// submit queues a request for the loop.
func (s *shard) submit(r *core.Request) {
	s.mu.Lock()
	code := s.rejection
	switch {
	case code != errcode.None:
	case s.pending >= maxPending:
		code = errcode.CoordinatorLoadInProgress // clients retry after a backoff
	default:
		s.queue = append(s.queue, r)
		s.pending++
	}
	s.mu.Unlock()
	if code != errcode.None {
		r.From.Respond(nil, code)
		return
	}
	s.signal()
}

func (s *shard) signal() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// env returns the inputs for the decisions of one turn.
func (s *shard) env() core.Env {
	e := s.owner.env()
	if s.owner.World != nil {
		e.World = s.owner.World()
	}
	return e
}

// run is the shard's loop. It exits when ctx is done, after responding to every request.
func (s *shard) run() {
	defer s.done.Done()
	timer := s.owner.Clock.NewTimer(maxSleep)
	defer timer.Stop()
	for s.ctx.Err() == nil && s.acquireLoadSlot() {
		w := s.turn()
		s.await(w.UpTo)
		if w.AtMs == 0 {
			continue
		}
		timer.Reset(s.until(w.AtMs))
		select {
		case <-s.ctx.Done():
		case <-s.wake:
		case <-timer.C():
		}
	}
	s.core.Resign()
	s.syncAdmission()
	s.releaseLoadSlot()
}

// until returns how long the loop should sleep if it has no work before atMs.
func (s *shard) until(atMs int64) time.Duration {
	now := s.owner.steady.Ms(s.owner.Clock.Now())
	return time.Duration(min(max(atMs-now, 0), maxSleep.Milliseconds())) * time.Millisecond
}

// acquireLoadSlot waits for a free load slot if the core is loading. It returns false if ctx is done first.
func (s *shard) acquireLoadSlot() bool {
	if !s.core.Loading() || s.hasLoadSlot {
		return true
	}
	select {
	case s.owner.loads <- struct{}{}:
		s.hasLoadSlot, s.loadStart = true, s.owner.Clock.Now()
	case <-s.ctx.Done():
	}
	return s.hasLoadSlot
}

func (s *shard) releaseLoadSlot() {
	if s.hasLoadSlot {
		s.hasLoadSlot = false
		<-s.owner.loads
	}
}

// turn passes all pending input to the core.
func (s *shard) turn() core.Wait {
	s.mu.Lock()
	queue, waited, err, repairs := s.queue, s.waited, s.waitErr, s.repairs
	s.queue, s.waited, s.repairs = nil, false, nil
	s.mu.Unlock()
	env := s.env()
	for _, g := range repairs {
		s.onRepairResult(g)
	}
	if waited {
		s.awaitingCommit = false
		if err != nil {
			s.core.Lost(env, err) // whatever the error is, waiting again would not help
		}
	}
	w := s.core.Turn(env, queue)
	if s.tasks != nil && s.core.Rejection() != errcode.None {
		// A reloaded state starts its unfinished tasks again. A second sender of transaction markers could end the producer's next transaction.
		s.cancelTasks()
		s.tasks = nil
	}
	if !s.core.Loading() {
		s.releaseLoadSlot()
	}
	s.syncAdmission()
	return w
}

// syncAdmission accepts or rejects new and queued requests according to the core's current phase.
func (s *shard) syncAdmission() {
	code := s.core.Rejection()
	s.mu.Lock()
	var rejected []*core.Request
	if s.rejection = code; code != errcode.None {
		rejected, s.queue = s.queue, nil
	}
	s.pending = len(s.queue) + s.core.Waiting()
	s.mu.Unlock()
	for _, r := range rejected {
		r.From.Respond(nil, code)
	}
}

// await arranges for the loop to be woken when the high watermark reaches an offset.
func (s *shard) await(upTo kafka.Offset) {
	if s.awaitingCommit || upTo == 0 {
		return
	}
	s.awaitingCommit = true
	s.done.Go(func() {
		err := s.log.WaitCommitted(s.ctx, upTo)
		s.mu.Lock()
		s.waited, s.waitErr = true, err
		s.mu.Unlock()
		s.signal()
	})
}

// stop stops the loop and waits for it to exit.
func (s *shard) stop() {
	s.cancel()
	s.done.Wait()
}

func (s *shard) do(task any) {
	if s.tasks == nil {
		s.tasks, s.cancelTasks = context.WithCancel(s.ctx)
	}
	s.owner.Do(s.tasks, s.partition, s.epoch, task)
}

// notify counts and logs a notification from the core.
func (s *shard) notify(n core.Note) {
	s.owner.metrics.count(n)
	switch n.Kind {
	case core.LeadershipConfirmed:
		s.logger.Info("confirmed coordinator partition leadership by committing a record", "offset", int64(n.Offset))
	case core.LoadedAll:
		s.loadFailure.Store(nil)
		s.logger.Info("loaded coordinator partition", "end", int64(n.Offset), "took", s.owner.Clock.Now().Sub(s.loadStart))
	case core.LoadFailed:
		s.loadFailure.Store(new(n))
		s.logger.Error("failed to load coordinator partition, retrying; clients receive COORDINATOR_LOAD_IN_PROGRESS", "error", n.Err,
			"pause", core.ReloadAfterMs*time.Millisecond)
		if n.Corrupt {
			s.repair(n.Offset)
		}
	case core.RecordsSkipped:
		s.logger.Error("skipping coordinator records that are corrupt on all replicas", "from", int64(n.Offset), "to", int64(n.Wanted))
	case core.Repaired:
		s.logger.Warn("repaired an unreadable record from an earlier release while loading", "offset", int64(n.Offset), "defect", n.Err)
	case core.AppendFailed:
		s.logger.Warn("failed to append to coordinator partition, failing the batch's requests", "requests", n.Requests, "error", n.Err)
	case core.UnexpectedAppend:
		s.logger.Error("unexpected append by another writer, reloading coordinator partition", "expected", int64(n.Wanted), "appended", int64(n.Offset))
	case core.LeadershipLost:
		s.logger.Info("lost leadership of coordinator partition", "error", n.Err)
	}
	if s.owner.Notify != nil {
		s.owner.Notify(n)
	}
}
