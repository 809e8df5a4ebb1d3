package raft

import (
	"context"
	"testing"
	"time"

	"github.com/lni/dragonboat/v4"

	"kvorum/internal/kafka"
	"kvorum/quorum/raft/internal/membership"
	"kvorum/quorum/raft/rules"
)

// proposerOn runs a separate proposer on a controller. propose controls the result of each attempt.
func proposerOn(t *testing.T, n *testNode, propose func(attempt int, cmd []byte) (*dragonboat.RequestState, error)) (*proposer, func()) {
	attempt := 0
	p := newProposer(n.store, n.host.leads, func(cmd []byte) (*dragonboat.RequestState, error) {
		attempt++
		return propose(attempt, cmd)
	})
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		p.run(ctx)
		close(done)
	}()
	return p, func() { cancel(); <-done }
}

func (p *proposer) appendData(epoch kafka.LeaderEpoch, base kafka.Offset, size int, outcomes chan<- proposalResult) {
	c := rules.Command{Kind: rules.Append, Epoch: epoch, Base: base, Batches: data(base, epoch, size)}
	p.post(newProposal(c, func(o Outcome, err error) { outcomes <- proposalResult{o, err} }))
}

// pendingRequest returns a request that never completes.
func pendingRequest() *dragonboat.RequestState {
	//nolint:staticcheck // The deprecated field is the only way to make one.
	return &dragonboat.RequestState{CompletedC: make(chan dragonboat.RequestResult, 1)}
}

// timedOut returns a request that has timed out, which is the zero result.
func timedOut() *dragonboat.RequestState {
	request := pendingRequest()
	request.ResultC() <- dragonboat.RequestResult{}
	return request
}

// An attempt that commits despite a reported timeout is detected when the retry is rejected. The records are appended once, and the outcome is
// accepted.
func TestCommittedAfterTimeout(t *testing.T) {
	c := startCluster(t, 1)
	n, claim := c.lead()
	p, stop := proposerOn(t, n, func(attempt int, cmd []byte) (*dragonboat.RequestState, error) {
		request, err := n.host.node.Propose(n.host.node.GetNoOPSession(membership.ShardID), cmd, proposeTimeout)
		if err != nil || attempt > 2 {
			return request, err
		}
		<-request.ResultC() // the attempt commits
		return timedOut(), nil
	})
	defer stop()
	outcomes := make(chan proposalResult, 2)
	p.appendData(claim.Epoch, claim.End, 10, outcomes)
	p.appendData(claim.Epoch, claim.End+1, 10, outcomes)
	for range 2 {
		if a := <-outcomes; a.err != nil || !a.Accepted || a.End != claim.End+2 {
			t.Errorf("outcome %+v", a)
		}
	}
	if end := n.store.EndOffset(); end != claim.End+2 {
		t.Errorf("the log ends at %d, want %d", end, claim.End+2)
	}
}

// Different records at the same offset do not count as a committed attempt.
func TestRejectedAfterTimeout(t *testing.T) {
	c := startCluster(t, 1)
	n, claim := c.lead()
	p, stop := proposerOn(t, n, func(attempt int, cmd []byte) (*dragonboat.RequestState, error) {
		if attempt == 1 {
			if a := n.append(claim.Epoch, claim.End, 11); !a.Accepted {
				t.Errorf("append %+v", a)
			}
			return timedOut(), nil
		}
		return n.host.node.Propose(n.host.node.GetNoOPSession(membership.ShardID), cmd, proposeTimeout)
	})
	defer stop()
	outcomes := make(chan proposalResult, 1)
	p.appendData(claim.Epoch, claim.End, 10, outcomes)
	if a := <-outcomes; a.err != nil || a.Accepted || a.End != claim.End+1 {
		t.Errorf("outcome %+v", a)
	}
}

// A full queue delays proposals but preserves their order. If a command is lost, the commands after it wait for its retry.
func TestBusyAndLost(t *testing.T) {
	c := startCluster(t, 1)
	n, claim := c.lead()
	p, stop := proposerOn(t, n, func(attempt int, cmd []byte) (*dragonboat.RequestState, error) {
		switch {
		case attempt < 4:
			return nil, dragonboat.ErrSystemBusy
		case attempt == 4 || attempt == 7: // these attempts are lost
			return timedOut(), nil
		}
		return n.host.node.Propose(n.host.node.GetNoOPSession(membership.ShardID), cmd, proposeTimeout)
	})
	defer stop()
	const count = 20
	outcomes := make(chan proposalResult, count)
	for i := range kafka.Offset(count) {
		p.appendData(claim.Epoch, claim.End+i, 10, outcomes)
	}
	for i := range kafka.Offset(count) {
		if a := <-outcomes; a.err != nil || !a.Accepted || a.End < claim.End+i+1 {
			t.Errorf("proposal %d: %+v", i, a)
		}
	}
	if end := n.store.EndOffset(); end != claim.End+count {
		t.Errorf("the log ends at %d, want %d", end, claim.End+count)
	}
}

// A rejected attempt enables full-rate ticks for a while, but a timeout does not.
func TestTimeoutDoesNotEnableFullRateTicks(t *testing.T) {
	leads := newLeadership(1, nil, &eligibility{})
	p := newProposer(nil, leads, nil)
	p.pause = time.NewTimer(time.Hour)
	defer p.pause.Stop()
	x := &proposal{request: timedOut()}
	p.queue = []*proposal{x}
	p.settle(x, <-x.request.ResultC())
	if !p.paused || !x.unknown || !leads.tickState.until.IsZero() {
		t.Errorf("after a timeout: paused %t, unknown %t, full-rate ticks until %v", p.paused, x.unknown, leads.tickState.until)
	}
	if p.wait(); leads.tickState.until.IsZero() {
		t.Error("a rejected attempt did not enable full-rate ticks")
	}
}

// Exceeding a limit is a definite outcome, and Close completes all pending proposals.
func TestProposerLimits(t *testing.T) {
	c := startCluster(t, 1)
	n, claim := c.lead()
	p, stop := proposerOn(t, n, func(int, []byte) (*dragonboat.RequestState, error) {
		return pendingRequest(), nil
	})
	outcomes := make(chan proposalResult, maxOpen+10)
	for range maxOpen {
		p.appendData(claim.Epoch, claim.End, 10, outcomes)
	}
	p.appendData(claim.Epoch, claim.End, 10, outcomes)
	p.appendData(claim.Epoch, claim.End, rules.MaxBatches, outcomes)
	stop()
	for i := range maxOpen + 2 {
		want := ErrClosed
		switch i {
		case maxOpen:
			want = ErrBusy
		case maxOpen + 1:
			want = ErrTooLarge
		}
		if a := <-outcomes; a.err != want {
			t.Fatalf("proposal %d: got %v, want %v", i, a.err, want)
		}
	}
	if a := n.append(claim.Epoch, claim.End, rules.MaxBatches); a.err != ErrTooLarge {
		t.Errorf("8 MiB and a header: %+v", a)
	}
}
