package raft

import (
	"bytes"
	"context"
	"encoding/binary"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lni/dragonboat/v4"

	"kvorum/internal/kafka"
	"kvorum/metadatalog"
	"kvorum/protocol/batch"
	"kvorum/quorum/raft/rules"
)

const (
	// maxOpen and maxOpenBytes limit the pending proposals. The byte limit equals the maximum that dragonboat holds in memory.
	maxOpen      = 1024
	maxOpenBytes = maxInMemLog
	// proposeTimeout is dragonboat's timeout for one attempt of a command. The command is retried while this replica is the leader.
	// It exceeds several slow fsyncs, because no attempt would ever report its outcome if commits took longer.
	proposeTimeout = 30 * time.Second
	// raftOperationTimeout is the time allowed for an operation that Raft may drop without notice, such as a leadership transfer or a read.
	raftOperationTimeout = 2 * time.Second
	// retryAfter is the delay before a command is proposed again.
	retryAfter = 5 * time.Millisecond
)

// proposal is a command that is waiting for its outcome.
type proposal struct {
	cmd  []byte
	kind rules.Kind
	// epoch and base are the conditions of an append. batches is its payload, a suffix of cmd.
	epoch   kafka.LeaderEpoch
	base    kafka.Offset
	batches []byte
	// term is the Raft term in which the proposal was created.
	term uint64
	done func(Outcome, error)
	// refused is set if the proposal failed without being submitted.
	refused error

	// request is the attempt in flight in dragonboat, or nil.
	request *dragonboat.RequestState
	// first is true if no earlier proposal was pending when that attempt was submitted.
	first bool
	// unknown is true if an earlier attempt may have been committed.
	unknown bool
}

// newProposal encodes a command. done receives its outcome.
func newProposal(c rules.Command, done func(Outcome, error)) *proposal {
	x := &proposal{cmd: c.Encode(make([]byte, 0, c.Size())), kind: c.Kind, epoch: c.Epoch, base: c.Base, done: done}
	if c.Kind == rules.Append {
		x.batches = x.cmd[len(x.cmd)-len(c.Batches):]
	}
	if c.TooLarge() {
		x.refused = ErrTooLarge
	}
	return x
}

// proposer drives proposals to their outcomes, in order. Its goroutine runs for the lifetime of the host and owns all state except the inbox.
type proposer struct {
	propose func(cmd []byte) (*dragonboat.RequestState, error)
	leads   *leadership
	store   *metadatalog.Store

	mu    sync.Mutex
	inbox []*proposal
	open  int // number and total size of pending proposals
	bytes int
	ended bool // the goroutine accepts no more proposals

	posted chan struct{} // capacity 1
	queue  []*proposal
	// pause is set after a failed attempt. Nothing is proposed until it fires.
	pause  *time.Timer
	paused bool

	// suspended blocks new attempts. inFlight counts the attempts that have no result yet.
	suspended atomic.Bool
	inFlight  atomic.Int32
}

func newProposer(store *metadatalog.Store, leads *leadership, propose func([]byte) (*dragonboat.RequestState, error)) *proposer {
	return &proposer{propose: propose, leads: leads, store: store, posted: make(chan struct{}, 1)}
}

// post queues a proposal. The proposer's goroutine calls its done function.
func (p *proposer) post(x *proposal) {
	x.term = p.leads.now.Load().Term
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ended {
		return
	}
	if x.refused == nil && (p.open >= maxOpen || p.bytes+len(x.cmd) > maxOpenBytes) {
		x.refused = ErrBusy
	}
	p.open++
	p.bytes += len(x.cmd)
	p.inbox = append(p.inbox, x) // including refused proposals, whose callers wait for done
	wake(p.posted)
}

// run is the proposer's goroutine. It returns when ctx is done, and fails pending proposals with ErrClosed.
func (p *proposer) run(ctx context.Context) {
	p.pause = time.NewTimer(time.Hour)
	defer p.pause.Stop()
	for {
		p.mu.Lock()
		p.queue, p.inbox = append(p.queue, p.inbox...), nil
		p.mu.Unlock()
		p.dropStale()
		p.submit()
		var result chan dragonboat.RequestResult
		if len(p.queue) > 0 && p.queue[0].request != nil {
			result = p.queue[0].request.ResultC()
		}
		select {
		case r := <-result:
			p.settle(p.queue[0], r)
		case <-p.posted:
		case <-p.leads.changed:
		case <-p.pause.C:
			p.paused = false
		case <-ctx.Done():
			p.mu.Lock()
			p.queue, p.inbox, p.ended = append(p.queue, p.inbox...), nil, true
			p.mu.Unlock()
			for len(p.queue) > 0 {
				err := ErrClosed
				if refused := p.queue[0].refused; refused != nil {
					err = refused
				}
				p.finish(Outcome{}, err)
			}
			return
		}
	}
}

// dropStale fails the proposals that cannot be retried because this replica no longer leads their term, so that they do not delay the claim of a new
// term.
func (p *proposer) dropStale() {
	for len(p.queue) > 0 {
		x := p.queue[0]
		switch {
		case x.refused != nil:
			p.finish(Outcome{}, x.refused)
		case !p.leads.leads(x.term):
			p.finish(Outcome{}, ErrIndeterminate)
		default:
			return
		}
	}
}

// submit passes each command without an attempt in flight to dragonboat, in order. It stops at the first rejection so that later commands cannot
// overtake it.
func (p *proposer) submit() {
	if p.paused || p.suspended.Load() {
		return
	}
	for i, x := range p.queue {
		if x.request != nil || x.refused != nil {
			continue
		}
		if i > 0 && p.queue[i-1].request == nil && p.queue[i-1].refused == nil {
			return
		}
		request, err := p.propose(x.cmd)
		if err != nil { // dragonboat is busy or not ready; nothing was proposed
			p.wait()
			return
		}
		x.request, x.first = request, i == 0
		p.inFlight.Add(1)
	}
}

// wait backs off while Raft has to time out an operation first. Raft counts such timeouts in ticks, so wait also enables full-rate ticks.
func (p *proposer) wait() {
	p.leads.tickState.fullRateFor(raftOperationTimeout)
	p.rest()
}

func (p *proposer) rest() {
	p.paused = true
	p.pause.Reset(retryAfter)
}

// settle handles the result of the first proposal's attempt.
func (p *proposer) settle(x *proposal, r dragonboat.RequestResult) {
	x.request.Release()
	x.request = nil
	p.inFlight.Add(-1)
	switch {
	case r.Completed():
		p.handleResult(x, r.GetResult().Value, r.GetResult().Data)
	case r.Terminated():
		p.finish(Outcome{}, ErrClosed)
	case r.Dropped():
		p.wait()
	default: // timed out; the command may be committed now or later
		x.unknown = true
		// Do not enable full-rate ticks here. If dragonboat has missed many of its own ticks because this process was starved of CPU, the extra ticks would
		// time out the attempts in flight, and the cycle would never end.
		p.rest()
	}
}

// handleResult converts the state machine's result for one attempt to an outcome, unless the attempt was rejected only because it arrived out of
// order.
func (p *proposer) handleResult(x *proposal, value uint64, data []byte) {
	if value == resultUnknown || len(data) != outcomeSize {
		p.finish(Outcome{}, ErrUnknownCommand)
		return
	}
	o := Outcome{
		Accepted: value == resultAccepted,
		Epoch:    kafka.LeaderEpoch(binary.BigEndian.Uint32(data)),
		Leader:   kafka.NodeID(binary.BigEndian.Uint32(data[4:])),
		End:      kafka.Offset(binary.BigEndian.Uint64(data[8:])),
	}
	if !o.Accepted && x.kind == rules.Append && o.Epoch == x.epoch {
		switch {
		case o.End < x.base && !x.first:
			return // it overtook a proposal that is being retried; retry it in order
		case o.End > x.base && x.unknown && p.stored(x):
			o.Accepted = true // an earlier attempt was accepted
		}
	}
	p.finish(o, nil)
}

// stored reports whether the log contains exactly the batches of an append at its base offset. That proves acceptance, because within an epoch only
// the leader appends, and it writes each offset once.
func (p *proposer) stored(x *proposal) bool {
	want := x.batches
	for at := x.base; len(want) > 0; {
		data, err := p.store.Read(at, len(want))
		if err != nil || len(data) == 0 || len(data) > len(want) || !bytes.Equal(data, want[:len(data)]) {
			return false
		}
		want = want[len(data):]
		at = endOf(data)
	}
	return true
}

// finish completes the first proposal with the given outcome.
func (p *proposer) finish(o Outcome, err error) {
	x := p.queue[0]
	p.queue[0] = nil
	p.queue = p.queue[1:]
	if x.request != nil { // its result is no longer awaited
		p.inFlight.Add(-1)
	}
	p.mu.Lock()
	p.open--
	p.bytes -= len(x.cmd)
	p.mu.Unlock()
	x.done(o, err)
}

// endOf returns the offset after a sequence of complete batches from the store.
func endOf(batches []byte) kafka.Offset {
	end := kafka.NoOffset
	for v, err := range batch.All(batches) {
		if err != nil {
			return kafka.NoOffset
		}
		end = v.EndOffset()
	}
	return end
}
