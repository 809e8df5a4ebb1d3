package share

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/broker/replica"
	"kvorum/broker/share/core"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// partition is a share-partition during one leader epoch of this broker. It is owned by the loop in run.
type partition struct {
	Key
	s       *Shares
	name    kafka.TopicPartition
	replica *replica.Partition
	epoch   kafka.LeaderEpoch
	ctx     context.Context
	cancel  context.CancelCauseFunc // stops the loop; callers that are waiting for it receive the cause

	calls  chan func()
	loaded chan struct{} // closed when the loop starts accepting calls
	ended  chan struct{} // closed when the loop has exited; err then holds the cause
	err    error
	// retire is set when the group no longer needs the partition. signaled has a buffer of one and makes the loop check retire.
	retire   atomic.Bool
	signaled chan struct{}

	watching sync.Mutex
	watchers map[*watcher]availability

	// The remaining fields are accessed only by the loop.
	core        *core.Partition
	stateEpoch  int32
	settings    Settings
	waiting     map[core.Ticket][]chan<- error // callers to notify when each write completes
	writing     core.Ticket
	written     chan error // buffered for the single in-flight write
	retryAt     time.Time  // earliest time of the next write after a failed one
	dlqDone     chan core.DeadLetter
	dlqInFlight int
	expired     int64 // number of expired acquisition locks
}

// failureBackoff is the delay before the next load or write after a failure. The persister client has already retried by then.
const failureBackoff = time.Second

func newPartition(s *Shares, k Key, name kafka.TopicPartition, r *replica.Partition, epoch kafka.LeaderEpoch) *partition {
	p := &partition{
		Key: k, s: s, name: name, replica: r, epoch: epoch,
		calls: make(chan func()), loaded: make(chan struct{}), ended: make(chan struct{}), signaled: make(chan struct{}, 1),
		watchers: map[*watcher]availability{}, waiting: map[core.Ticket][]chan<- error{},
		written: make(chan error, 1), dlqDone: make(chan core.DeadLetter),
	}
	p.ctx, p.cancel = context.WithCancelCause(s.ctx)
	return p
}

// signal wakes the loop so that it rechecks its state.
func (p *partition) signal() {
	select {
	case p.signaled <- struct{}{}:
	default:
	}
}

// errLoading indicates that the loop is not accepting calls yet.
var errLoading = errcode.New(errcode.CoordinatorLoadInProgress, "share-partition state is still loading")

func (p *partition) isLoaded() bool {
	select {
	case <-p.loaded:
		return true
	case <-p.ended:
		return true
	default:
		return false
	}
}

// do runs f on the loop and waits for it to return. It returns an error if the loop is still loading or has exited.
func (p *partition) do(f func()) error {
	if !p.isLoaded() {
		return errLoading
	}
	done := make(chan struct{})
	select {
	case p.calls <- func() { defer close(done); f() }:
		<-done
		return nil
	case <-p.ended:
		return p.err
	}
}

// run loads the share-partition, runs its loop, and fails all waiters when the loop exits.
func (p *partition) run() {
	start := p.s.Clock.Now()
	err := p.load()
	p.s.counts.Loads.Observe(p.s.Clock.Now().Sub(start))
	if err == nil {
		close(p.loaded)
		p.wake(true)
		err = p.loop()
	} else {
		clock.Sleep(p.ctx, failureBackoff) // a waiting fetch starts the next attempt immediately
	}
	if cause := context.Cause(p.ctx); cause != nil {
		err = cause
	}
	if errcode.CodeOf(err) == errcode.UnknownServerError { // for example, during broker shutdown
		err = errNotLeader
	}
	p.cancel(err)
	p.err = err
	p.s.forget(p) // must happen before a waiter looks up the next loop
	close(p.ended)
	for _, all := range p.waiting {
		for _, done := range all {
			done <- err
		}
	}
	p.wake(true)
}

// load reads the share-partition's state from the share coordinator.
func (p *partition) load() error {
	state, err := p.s.Persister.Read(p.ctx, p.Key, p.epoch)
	if err != nil {
		return err
	}
	p.settings, p.stateEpoch = p.s.Settings(p.Group), state.Epoch
	if state.Stored, err = p.dropLostProgress(state); err != nil {
		return err
	}
	isNew := state.Start < 0
	if isNew {
		if state.Start, err = p.initialOffset(); err != nil {
			return err
		}
	}
	p.core, err = core.Load(state.Stored, p.settings.Rules)
	if p.s.recordLoad(p, err); err != nil {
		return err
	}
	if isNew {
		p.core.Begin()
	}
	p.core.MoveLogStart(p.replica.Log().LogStart())
	return nil
}

// initialOffset returns the start offset for a new group (SharePartition.startOffsetDuringInitialization).
func (p *partition) initialOffset() (kafka.Offset, error) {
	when := replica.Latest
	switch reset := p.settings.Reset; {
	case reset.Earliest:
		when = replica.Earliest
	case reset.Ago > 0:
		when = max(0, p.s.Clock.Now().Add(-reset.Ago).UnixMilli())
	}
	for {
		at, err := p.offsetOf(when)
		if err == nil && at == kafka.NoOffset { // no record is that recent
			at, err = p.offsetOf(replica.Latest)
		}
		if errcode.CodeOf(err) != errcode.OffsetNotAvailable {
			return at, err
		}
		if !clock.Sleep(p.ctx, 10*time.Millisecond) { // the high watermark is known shortly after an election
			return at, err
		}
	}
}

func (p *partition) offsetOf(timestampMs int64) (kafka.Offset, error) {
	found, err := p.replica.ListOffset(p.ctx, replica.OffsetQuery{TimestampMs: timestampMs, Consumer: true, LeaderEpoch: p.epoch})
	return found.Offset, err
}

// loop processes events until the share-partition must stop.
func (p *partition) loop() error {
	timer := p.s.Clock.NewTimer(0)
	defer timer.Stop()
	for {
		p.settings = p.s.Settings(p.Group)
		now := p.s.nowMs()
		p.expired += p.core.Expire(now, p.settings.Rules)
		p.write()
		p.writeDeadLetters()
		p.wake(false)
		if p.retire.Load() && p.writing == 0 && p.dlqInFlight == 0 && p.core.Settled() {
			return errNotLeader // the next fetch starts a new loop
		}
		p.resetTimer(timer, now)
		select {
		case <-p.ctx.Done():
			return p.ctx.Err()
		case f := <-p.calls:
			f()
		case <-timer.C():
		case <-p.signaled:
		case d := <-p.dlqDone:
			p.dlqInFlight--
			p.core.DeadLetterDone(d)
		case err := <-p.written:
			if p.finishWrite(err); fatal(err) || p.retire.Load() && permanent(err) {
				return err
			}
		}
	}
}

// resetTimer sets the timer to the next lock expiry or write retry.
func (p *partition) resetTimer(timer clock.Timer, nowMs int64) {
	wait := time.Hour
	if at, ok := p.core.NextExpiry(); ok {
		wait = min(wait, time.Duration(at-nowMs)*time.Millisecond)
	}
	if left := p.retryAt.Sub(p.s.Clock.Now()); left > 0 {
		wait = min(wait, left)
	}
	timer.Reset(max(0, wait))
}

// write starts a write if there are unwritten changes and no write is in flight.
func (p *partition) write() {
	if p.writing != 0 || p.s.Clock.Now().Before(p.retryAt) {
		return
	}
	stored, ticket, ok := p.core.Write()
	if !ok {
		return
	}
	p.writing = ticket
	state := p.stateToWrite(stored)
	p.s.tasks.Go(func() { p.written <- p.s.Persister.Write(p.ctx, p.Key, p.epoch, state) })
}

// finishWrite handles the result of a write and passes it to the waiting callers.
func (p *partition) finishWrite(err error) {
	p.core.Written(err == nil)
	if err != nil {
		p.retryAt = p.s.Clock.Now().Add(failureBackoff)
		p.s.Logger.Warn("failed to write share-partition state; the affected records will be redelivered", "group", p.Group,
			"partition", p.name, "error", err)
	}
	for _, done := range p.waiting[p.writing] {
		done <- err
	}
	delete(p.waiting, p.writing)
	p.writing = 0
}

// fatal reports whether the share coordinator no longer accepts writes from this leader, because there is a new leader, the group's offsets were
// reset, or the group was deleted.
func fatal(err error) bool {
	switch errcode.CodeOf(err) {
	case errcode.NotLeaderOrFollower, errcode.GroupIDNotFound, errcode.UnknownTopicOrPartition:
		return true
	}
	return false
}

// maxDLQWrites limits the concurrent dead-letter writes of one share-partition. Each write can hold several megabytes of records in memory, and a
// member can reject thousands of records individually.
const maxDLQWrites = 16

// permanent reports whether the share coordinator would also reject a retry of the write. This happens, for example, if the group was deleted right
// after its last member left.
func permanent(err error) bool {
	return err != nil && errcode.CodeOf(err) != errcode.CoordinatorNotAvailable
}

// writeDeadLetters starts writing pending dead letters.
func (p *partition) writeDeadLetters() {
	for _, d := range p.core.DeadLetters(maxDLQWrites - p.dlqInFlight) {
		p.dlqInFlight++
		p.s.tasks.Go(func() {
			p.s.DeadLetterWriter.WriteDeadLetter(p.ctx, p.Key, p.name, d)
			select {
			case p.dlqDone <- d:
			case <-p.ctx.Done():
			}
		})
	}
}
