package statelog

import (
	"context"
	"maps"
	"slices"

	"kvorum/broker/coordinator/statelog/core"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// call is a request whose caller is waiting for the response.
type call struct {
	core.Request
	// done is buffered, so that the loop never blocks on a caller that has stopped waiting.
	done chan answer
}

type answer struct {
	response any
	code     errcode.Code
}

// Respond implements core.Caller.
func (c *call) Respond(response any, code errcode.Code) { c.done <- answer{response, code} }

func newCall(r core.Request) *call {
	c := &call{Request: r, done: make(chan answer, 1)}
	c.From = c
	return c
}

// Submit submits a request to the coordinator of a partition and waits for the response. It sets the request's From field. If there is no response, the
// error code gives the reason. If ctx is done first, the request may still be executed.
func (r *Runtime) Submit(ctx context.Context, p kafka.PartitionID, q core.Request) (any, errcode.Code) {
	s, code := r.shard(p)
	if code != errcode.None {
		return nil, code
	}
	c := newCall(q)
	s.submit(&c.Request)
	select {
	case a := <-c.done:
		return a.response, a.code
	case <-ctx.Done():
		return nil, errcode.CoordinatorNotAvailable
	}
}

// Send broadcasts an event to all partitions without waiting. The event is not redelivered to a partition that is loading or whose append fails.
func (r *Runtime) Send(e core.Event) {
	for _, p := range r.Led() {
		if s, code := r.shard(p); code == errcode.None {
			s.submit(&newCall(core.Request{Event: e}).Request)
		}
	}
}

// Led returns the partitions that this broker coordinates or is loading.
func (r *Runtime) Led() []kafka.PartitionID {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return slices.Sorted(maps.Keys(r.shards))
}

func (r *Runtime) shard(p kafka.PartitionID) (*shard, errcode.Code) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if r.closed {
		return nil, errcode.CoordinatorNotAvailable
	}
	if s := r.shards[p]; s != nil {
		return s, errcode.None
	}
	return nil, errcode.NotCoordinator
}
