package core

import (
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/protocol/errcode"
)

// committing tracks what has been appended but is not yet below the high watermark.
type committing struct {
	// committed is the state that reads see. It is nil while the latest state is fully committed.
	committed State
	// snapshots holds the state after each append, oldest first.
	snapshots []snapshot
	// waiting holds the deferred responses and tasks the deferred tasks, both ordered by the offset that they wait for.
	waiting []waiting
	tasks   []task
	// loadedEnd is the log end offset at the time of the load.
	loadedEnd kafka.Offset
}

type snapshot struct {
	end   kafka.Offset
	state State
}

type waiting struct {
	end        kafka.Offset
	deadlineMs int64 // derived from offsets.commit.timeout.ms
	request    *Request
	response   any // for a read, computed when the response is sent
}

type task struct {
	end  kafka.Offset
	task any
}

// maxSnapshots limits the states that are kept while the high watermark is stalled. At the limit, each new snapshot replaces the latest one.
const maxSnapshots = 64

// view returns the committed state, which is the state that reads see.
func (c *Core) view() State {
	switch {
	case planted.Is(planted.ReadUncommitted):
		return c.state
	case c.committed != nil:
		return c.committed
	case c.saved != nil:
		return c.saved
	default:
		return c.state
	}
}

// loaded initializes commit tracking for a loaded state, part of which may be uncommitted.
func (c *Core) loaded(hw kafka.Offset) {
	c.loadedEnd = c.state.End()
	if c.state.End() <= hw {
		c.committed = nil
		return
	}
	if c.committed == nil {
		c.committed = c.New()
	}
	c.snapshots = append(c.snapshots, snapshot{c.state.End(), c.state.Clone()})
}

// read handles a read request. A new leader does not yet know how much of its log is committed. Writes that the previous leader acknowledged may be
// above the new high watermark and would appear to be rolled back, so reads with Settled set wait until the entire loaded log is committed.
func (c *Core) read(r *Request) {
	if !r.Settled || c.committed == nil || c.committed.End() >= c.loadedEnd || planted.Is(planted.ShowInherited) {
		c.respond(waiting{request: r})
		return
	}
	end := c.loadedEnd
	if n := len(c.waiting); n > 0 {
		end = max(end, c.waiting[n-1].end)
	}
	c.reply(r, nil, end)
}

// respond sends a response.
func (c *Core) respond(w waiting) {
	if w.request.Read != nil {
		w.response = w.request.Read(c.view())
	}
	w.request.From.Respond(w.response, errcode.None)
}

// appended records a snapshot of the state after an append.
func (c *Core) appended(end kafka.Offset) {
	if c.committed == nil {
		c.committed = c.saved // saved is not modified after this point
	}
	n := snapshot{end, c.state.Clone()}
	if len(c.snapshots) == maxSnapshots {
		c.snapshots[maxSnapshots-1] = n
	} else {
		c.snapshots = append(c.snapshots, n)
	}
}

// reply defers a response until all records below end are committed.
func (c *Core) reply(r *Request, response any, end kafka.Offset) {
	c.waiting = append(c.waiting, waiting{end, c.env.NowMs + c.CommitTimeoutMs, r, response})
}

// settle releases the responses and tasks that the high watermark has reached.
func (c *Core) settle() {
	hw, err := c.Log.HighWatermark()
	if err != nil {
		c.lost(err)
		return
	}
	n := 0
	for n < len(c.snapshots) && c.snapshots[n].end <= hw {
		c.committed = c.snapshots[n].state
		n++
	}
	c.snapshots = drop(c.snapshots, n)
	if len(c.snapshots) == 0 {
		c.committed = nil
	}
	seen := hw // the offset visible to reads; no response may get ahead of it
	if c.committed != nil {
		seen = min(hw, c.committed.End())
	}
	for n = 0; n < len(c.waiting) && (c.waiting[n].end <= seen || planted.Is(planted.RespondBeforeCommit)); n++ {
		c.respond(c.waiting[n])
	}
	c.waiting = drop(c.waiting, n)
	for n = 0; n < len(c.tasks) && (c.tasks[n].end <= seen || planted.Is(planted.MarkBeforeCommit)); n++ {
		c.Do(c.tasks[n].task)
	}
	c.tasks = drop(c.tasks, n)
}

// expireWaiting fails the requests that timed out waiting for the high watermark. As with any timeout, their writes may still be committed.
func (c *Core) expireWaiting() {
	n := 0
	for n < len(c.waiting) && c.waiting[n].deadlineMs <= c.env.NowMs {
		c.waiting[n].request.fail(errcode.CoordinatorNotAvailable)
		n++
	}
	if n > 0 {
		c.waiting = drop(c.waiting, n)
		c.Notify(Note{Kind: CommitTimedOut, Requests: n})
	}
}

// drop removes the first n elements of a queue and keeps its capacity.
func drop[T any](q []T, n int) []T {
	rest := copy(q, q[n:])
	clear(q[rest:])
	return q[:rest]
}
