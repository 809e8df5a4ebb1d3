package statelog

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/broker/statelog/core"
	"kvorum/internal/kafka"
	"kvorum/protocol/errors"
)

const (
	// maxUnanswered bounds the requests of one partition that wait to be decided
	// or to be committed. Each holds a decoded request and a goroutine of its
	// connection; more than this are a backlog that no timeout would let through.
	maxUnanswered = 16_384
	// longest is the longest sleep of a loop.
	longest = time.Hour
)

// shard runs the core of one partition in one leader epoch: the loop (run) that
// owns it, and all that waits.
type shard struct {
	partition kafka.PartitionID
	epoch     kafka.LeaderEpoch
	log       Log
	owner     *Runtime
	logger    *slog.Logger
	core      *core.Core // the loop's
	loads     bool       // the loop has one of owner.loads
	loadedAt  time.Time  // since when it loads
	waits     bool       // a goroutine waits for the high watermark
	yields    bool       // a goroutine waits for another replica to lead
	offers    bool       // one asks now and then, for as long as this one leads

	// loadFailure is why the last attempt to load failed; nil if none has, or the partition is loaded.
	loadFailure atomic.Pointer[core.Note]

	mu         sync.Mutex
	refused    errors.Code // what requests are told, None when they are taken
	queue      []*core.Request
	unanswered int   // in queue, and waiting in the core
	waited     bool  // the wait for the high watermark has ended, so:
	waitErr    error // or why it failed
	yielded    *gap  // what came of Log.Yield
	// wake has one slot: any number of changes wake the loop once.
	wake chan struct{}

	ctx    context.Context // of the loop
	cancel context.CancelFunc
	done   sync.WaitGroup // the loop and its wait for the high watermark
}

func newShard(p kafka.PartitionID, epoch kafka.LeaderEpoch, log Log, owner *Runtime, unproven bool) *shard {
	s := &shard{partition: p, epoch: epoch, log: log, owner: owner, wake: make(chan struct{}, 1), refused: errors.CoordinatorLoadInProgress}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.logger = owner.Logger.With("partition", kafka.TopicPartition{Topic: owner.Topic, Partition: p}.String(), "epoch", int32(epoch))
	s.core = core.New(core.Options{
		New: owner.New, Nothing: owner.Nothing, Log: log, Epoch: epoch, Unproven: unproven,
		CommitTimeoutMs: owner.CommitTimeout.Milliseconds(), Compression: owner.Compression, Tell: s.tell, Do: s.do,
	})
	return s
}

// submit gives the shard a request.
func (s *shard) submit(r *core.Request) {
	s.mu.Lock()
	code := s.refused
	switch {
	case code != errors.None:
	case s.unanswered >= maxUnanswered:
		code = errors.CoordinatorLoadInProgress // clients come again after a pause
	default:
		s.queue = append(s.queue, r)
		s.unanswered++
	}
	s.mu.Unlock()
	if code != errors.None {
		r.From.Answer(nil, code)
		return
	}
	s.poke()
}

func (s *shard) poke() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// env is what the decisions of a turn need.
func (s *shard) env() core.Env {
	now := s.owner.Clock.Now()
	e := core.Env{NowMs: s.owner.steady.Ms(now), WallMs: now.UnixMilli()}
	if s.owner.World != nil {
		e.World = s.owner.World()
	}
	return e
}

// run is the loop. It ends with ctx; every request has its answer then.
func (s *shard) run() {
	defer s.done.Done()
	timer := s.owner.Clock.NewTimer(longest)
	defer timer.Stop()
	for s.ctx.Err() == nil && s.mayLoad() {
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
	s.show()
	s.endLoad()
}

// until is how long a loop sleeps that has nothing to do before atMs.
func (s *shard) until(atMs int64) time.Duration {
	now := s.owner.steady.Ms(s.owner.Clock.Now())
	return time.Duration(min(max(atMs-now, 0), longest.Milliseconds())) * time.Millisecond
}

// mayLoad waits until not too many others load, where there is something to load.
// False when ctx ends first.
func (s *shard) mayLoad() bool {
	if !s.core.Loading() || s.loads {
		return true
	}
	select {
	case s.owner.loads <- struct{}{}:
		s.loads, s.loadedAt = true, s.owner.Clock.Now()
	case <-s.ctx.Done():
	}
	return s.loads
}

func (s *shard) endLoad() {
	if s.loads {
		s.loads = false
		<-s.owner.loads
	}
}

// turn gives the core all that has come.
func (s *shard) turn() core.Wait {
	s.mu.Lock()
	queue, waited, err, g := s.queue, s.waited, s.waitErr, s.yielded
	s.queue, s.waited, s.yielded = nil, false, nil
	s.mu.Unlock()
	env := s.env()
	if g != nil {
		s.kept(g)
	}
	if waited {
		s.waits = false
		if err != nil {
			s.core.Lost(env, err) // whatever it is, asking again would not help
		}
	}
	w := s.core.Turn(env, queue)
	if !s.core.Loading() {
		s.endLoad()
	}
	s.show()
	return w
}

// show lets requests be taken or refused as the core is now.
func (s *shard) show() {
	code := s.core.Refusal()
	s.mu.Lock()
	var refused []*core.Request
	if s.refused = code; code != errors.None {
		refused, s.queue = s.queue, nil
	}
	s.unanswered = len(s.queue) + s.core.Waiting()
	s.mu.Unlock()
	for _, r := range refused {
		r.From.Answer(nil, code)
	}
}

// await has the loop woken up when the high watermark has come to an offset.
func (s *shard) await(upTo kafka.Offset) {
	if s.waits || upTo == 0 {
		return
	}
	s.waits = true
	s.done.Go(func() {
		err := s.log.WaitCommitted(s.ctx, upTo)
		s.mu.Lock()
		s.waited, s.waitErr = true, err
		s.mu.Unlock()
		s.poke()
	})
}

// stop ends the loop and waits for it.
func (s *shard) stop() {
	s.cancel()
	s.done.Wait()
}

func (s *shard) do(task any) { s.owner.Do(s.ctx, s.partition, s.epoch, task) }

// tell counts and logs what has happened to the core.
func (s *shard) tell(n core.Note) {
	s.owner.metrics.count(n)
	switch n.What {
	case core.Proven:
		s.logger.Info("this broker still leads the partition: a record of its own is committed", "offset", int64(n.Offset))
	case core.LoadedAll:
		s.loadFailure.Store(nil)
		s.logger.Info("loaded the coordinator's partition", "end", int64(n.Offset), "took", s.owner.Clock.Now().Sub(s.loadedAt))
	case core.LoadFailed:
		s.loadFailure.Store(new(n))
		s.logger.Error("the coordinator's partition cannot be loaded; clients are told to wait, and it is tried again", "error", n.Err,
			"pause", core.ReloadAfterMs*time.Millisecond)
		if n.Damaged {
			s.yield(n.Offset)
		}
	case core.Passed:
		s.logger.Error("records of the coordinator's partition are damaged in all replicas, and left out", "from", int64(n.Offset), "to", int64(n.Wanted))
	case core.Repaired:
		s.logger.Warn("repaired an unreadable record of an earlier release while loading", "offset", int64(n.Offset), "defect", n.Err)
	case core.AppendFailed:
		s.logger.Warn("an append failed; its requests are answered with an error", "requests", n.Requests, "error", n.Err)
	case core.Overtaken:
		s.logger.Error("somebody else has appended to the partition; it is loaded anew", "expected", int64(n.Wanted), "appended", int64(n.Offset))
	case core.Deposed:
		s.logger.Info("this broker no longer leads the partition", "error", n.Err)
	}
	if s.owner.Tell != nil {
		s.owner.Tell(n)
	}
}
