package quorum

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/internal/problem"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
	"kvorum/quorum/core"
	"kvorum/quorum/skew"
)

const (
	// clockReportTimeout is how long the clock in a node's Fetch counts. A running node fetches at least once per maxFetchWait.
	clockReportTimeout = 2 * maxFetchWait
	// maxClockReports limits the number of nodes whose clocks are remembered.
	maxClockReports = 1000
	// earliestMs is a time that every clock has reached, and by which nothing has expired.
	earliestMs = 1
)

// clockReports holds the wall clocks and problems of the nodes that fetch the metadata log from this controller. It is safe for concurrent use.
type clockReports struct {
	// peer is the latest report of any other node that has a clock. The event loop reads it in every step.
	peer atomic.Pointer[clockReport]

	mu     sync.Mutex
	byNode map[kafka.NodeID]clockReport
}

type clockReport struct {
	received time.Time
	// nowMs and jumpMs are valid if hasClock is true. Apache Kafka reports no clock.
	nowMs, jumpMs int64
	hasClock      bool
	skew          skew.Estimate
	problems      []problem.Problem
	// complete is true if problems is not limited to some kinds.
	complete bool
}

// record remembers the clock in another node's Fetch. A delay of the request makes the clock appear slow, which only postpones deletions.
func (r *clockReports) record(node kafka.NodeID, req *kmsg.FetchRequest, now time.Time) {
	report := clockReport{received: now, problems: protocol.RelayedProblems(req), complete: protocol.RelaysAllProblems(req)}
	report.nowMs, report.jumpMs, report.hasClock = protocol.WallClock(req)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byNode == nil {
		r.byNode = map[kafka.NodeID]clockReport{}
	}
	if report.skew = r.byNode[node].skew; report.hasClock {
		report.skew.Observe(report.nowMs, now)
		r.peer.Store(&report)
	}
	if _, known := r.byNode[node]; known || len(r.byNode) < maxClockReports {
		r.byNode[node] = report
	}
}

// peerMs returns a time that another node's clock has reached. It returns 0 if the only voter has no recent report, and must trust its own clock.
func (r *clockReports) peerMs(self kafka.NodeID, state *core.State, now time.Time) int64 {
	switch report := r.peer.Load(); {
	case report != nil && now.Sub(report.received) <= clockReportTimeout:
		return max(report.nowMs-report.jumpMs, earliestMs)
	case state.Leader >= 0 && state.Leader != self: // A standby receives no reports, but the active controller dates the records.
		return max(state.Image.At().TimestampMs, earliestMs)
	case hasSeveralVoters(state):
		return earliestMs
	}
	return 0
}

func hasSeveralVoters(state *core.State) bool {
	return state.Voters != nil && len(state.Voters.Voters) > 1
}

// read returns the current times of the other nodes, and whether any node has fetched recently.
func (r *clockReports) read(now time.Time) (clocks []protocol.NodeClock, fetched bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.byNode, func(_ kafka.NodeID, c clockReport) bool { return now.Sub(c.received) > clockReportTimeout })
	for node, c := range r.byNode {
		if c.hasClock {
			clocks = append(clocks, protocol.NodeClock{Node: node, NowMs: c.nowMs + now.Sub(c.received).Milliseconds(), JumpMs: c.jumpMs})
		}
	}
	return clocks, len(r.byNode) > 0
}

// confirmMetadata handles ConfirmMetadata. It reads the clocks before the decision, because records that expire during a pause are not covered by it.
func (c *Controller) confirmMetadata(ctx context.Context, from origin, r *protocol.Request) kmsg.Response {
	var q protocol.ConfirmationQuery
	if err := r.Body.(*protocol.DocumentRequest).Decode(&q); err != nil {
		return protocol.Failure(r, err)
	}
	self, now, state := c.cfg.Core.Self, time.Now(), c.State()
	clocks, fetched := c.clocks.read(now)
	if q.Node == self && !fetched && state.Active && hasSeveralVoters(state) {
		return protocol.Failure(r, errcode.New(errcode.RequestTimedOut, "no other node has reported its clock to controller %d yet", self))
	}
	clocks = slices.DeleteFunc(clocks, func(c protocol.NodeClock) bool { return c.Node == q.Node })
	if q.Node != self {
		clocks = append(clocks, protocol.NodeClock{Node: self, NowMs: now.UnixMilli(), JumpMs: c.jumps.Ms()})
	}
	slices.SortFunc(clocks, func(a, b protocol.NodeClock) int { return cmp.Compare(b.NowMs-b.JumpMs, a.NowMs-a.JumpMs) })
	resp := c.submit(ctx, from, r, 0).(*protocol.DocumentResponse)
	if confirmation, err := protocol.ReadMetadataConfirmation(resp); err == nil {
		confirmation.Clocks = clocks[:min(len(clocks), 2)]
		resp.Document = confirmation.Document()
	}
	return resp
}
