package follower

import (
	"kvorum/broker/internal/loop"
	"kvorum/broker/replica/core"
)

// maxConcurrentTruncations limits the logs that one response truncates concurrently. Each waiting fsync occupies an OS thread.
const maxConcurrentTruncations = 64

// divergence is a response that makes a replica truncate its log, and the result of applying it.
type divergence struct {
	state    *fetchState
	response core.FetchResponse
	applied  bool
	err      error
}

// truncateDiverged applies the responses in f.diverged, and returns the replicas that need a flush afterwards. A failover can make many replicas diverge,
// and each truncation takes several fsyncs. One at a time, they would keep the fetcher from its other partitions for longer than a follower may lag.
func (f *fetcher) truncateDiverged() (unflushed []Replica) {
	all := f.diverged
	if len(all) == 0 {
		return nil
	}
	f.diverged = nil
	loop.ForEach(all, maxConcurrentTruncations, func(d *divergence) {
		d.applied, d.err = d.state.partition.ApplyResponse(d.state.sent().FetchRequest, d.response, nil)
	})
	for _, d := range all {
		if f.noteApplied(d.state, d.response, d.applied, d.err) && d.state.partition.Log().FlushDue() {
			unflushed = append(unflushed, d.state.partition)
		}
	}
	return unflushed
}
