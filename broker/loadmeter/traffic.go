// Package loadmeter measures the traffic of partitions and the latency of Produce requests for DescribeLoad. The request paths only add to counters.
// Rates and percentiles are computed when they are read, so an idle broker does no work for them.
package loadmeter

import (
	"math"
	"sync/atomic"

	"kvorum/protocol/load"
)

// role is the role in which a replica counts traffic.
type role int8

const (
	noRole role = iota
	leader
	follower
)

// Traffic measures the client traffic of one replica. The zero value is ready for use. Fetched is safe for concurrent use, and the caller must
// serialize all other calls.
type Traffic struct {
	// produced and fetched count the bytes since updatedMs.
	produced int64
	fetched  atomic.Int64

	role      role
	updatedMs int64
	// These are exponentially decaying sums of bytes and of the time in which the bytes were counted. A rate is the quotient of two sums, so it is not
	// biased toward zero while the replica is young.
	leaderIn, leaderOut, leaderMs float64
	followerOut, followerMs       float64
}

// Produced counts bytes that the leader appended.
func (t *Traffic) Produced(bytes int) { t.produced += int64(bytes) }

// Fetched counts bytes that a consumer fetched.
func (t *Traffic) Fetched(bytes int) { t.fetched.Add(int64(bytes)) }

// Lead records that the replica is the leader from nowMs.
func (t *Traffic) Lead(nowMs int64) {
	t.update(nowMs)
	t.role, t.followerOut, t.followerMs = leader, 0, 0
}

// Follow records that the replica is a follower from nowMs.
func (t *Traffic) Follow(nowMs int64) {
	t.update(nowMs)
	t.role = follower
}

// Read sets the rates of r.
func (t *Traffic) Read(nowMs int64, r *load.Replica) {
	t.update(nowMs)
	if r.LeaderMs = int64(t.leaderMs); r.LeaderMs > 0 {
		r.ProduceRate, r.FetchRate = perSecond(t.leaderIn, t.leaderMs), perSecond(t.leaderOut, t.leaderMs)
	}
	if t.followerMs > 0 {
		r.FollowerFetchRate = perSecond(t.followerOut, t.followerMs)
	}
}

func perSecond(bytes, ms float64) int64 { return int64(math.Round(1000 * bytes / ms)) }

// update moves the counters into the sums. It assumes that the bytes arrived evenly since the last update, so a steady rate reads the same however
// often it is read.
func (t *Traffic) update(nowMs int64) {
	elapsed := float64(nowMs - t.updatedMs)
	if elapsed <= 0 {
		return
	}
	decay := math.Exp(-elapsed / load.SmoothingMs)
	weight := load.SmoothingMs * (1 - decay)
	in, out := float64(t.produced)*weight/elapsed, float64(t.fetched.Swap(0))*weight/elapsed
	t.produced, t.updatedMs = 0, nowMs
	t.leaderIn, t.leaderOut, t.leaderMs = t.leaderIn*decay, t.leaderOut*decay, t.leaderMs*decay
	switch t.role {
	case leader:
		t.leaderIn, t.leaderOut, t.leaderMs = t.leaderIn+in, t.leaderOut+out, t.leaderMs+weight
	case follower:
		t.followerOut, t.followerMs = t.followerOut*decay+out, t.followerMs*decay+weight
	}
}
