package replica

import (
	"context"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/internal/loop"
	"kvorum/broker/replica/core"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// Controller sends one request to the active controller and waits for the response. It keeps looking for the active controller until ctx is done.
type Controller interface {
	Do(ctx context.Context, req kmsg.Request) (kmsg.Response, error)
}

// reports holds the pending updates for the controllers: the ISR changes that leaders propose, and the directory assignments of replicas. Each
// partition has at most one of each kind, which bounds the size.
type reports struct {
	wake chan struct{} // capacity 1

	mu          sync.Mutex
	proposals   map[*Partition]*core.Proposal
	directories map[*Partition]kafka.DirectoryID

	lastError string // last logged error; owned by the sending loop
}

const (
	// reportTimeout is how long one request waits for a controller. Its content may be outdated by then, so it is rebuilt.
	reportTimeout = 10 * time.Second
	// reportBackoff is the delay after a failed request.
	reportBackoff = 100 * time.Millisecond
	// maxDirectories is the maximum number of replicas in one AssignReplicasToDirs request (AssignmentsManager.MAX_ASSIGNMENTS_PER_REQUEST).
	maxDirectories = 2250
)

func newReports() *reports {
	return &reports{wake: make(chan struct{}, 1), proposals: map[*Partition]*core.Proposal{}, directories: map[*Partition]kafka.DirectoryID{}}
}

// propose queues an ISR change. The caller must hold the partition's mu.
func (r *reports) propose(p *Partition, change *core.Proposal) {
	r.mu.Lock()
	r.proposals[p] = change
	r.mu.Unlock()
	loop.Wake(r.wake)
}

func (r *reports) assign(p *Partition, dir kafka.DirectoryID) {
	r.mu.Lock()
	r.directories[p] = dir
	r.mu.Unlock()
	loop.Wake(r.wake)
}

// reportISRs sends the leaders' ISR changes, one AlterPartition request at a time, until ctx is done (AlterPartitionManager in Apache Kafka).
func (ps *Partitions) reportISRs(ctx context.Context) {
	ps.report(ctx, ps.isrs.wake, func(ctx context.Context) bool {
		ps.isrs.mu.Lock()
		batch := ps.isrs.proposals
		ps.isrs.proposals = map[*Partition]*core.Proposal{}
		ps.isrs.mu.Unlock()
		return len(batch) == 0 || ps.sendISRs(ctx, batch)
	})
}

// reportDirectories sends directory assignments until the controllers have accepted them.
func (ps *Partitions) reportDirectories(ctx context.Context) {
	ps.report(ctx, ps.dirAssignments.wake, ps.sendDirectories)
}

// report calls send on every wakeup, and retries after a delay if send fails.
func (ps *Partitions) report(ctx context.Context, wake chan struct{}, send func(context.Context) bool) {
	for {
		select {
		case <-wake:
		case <-ctx.Done():
			return
		}
		limited, cancel := context.WithTimeout(ctx, reportTimeout)
		ok := send(limited)
		cancel()
		if !ok {
			loop.Wake(wake)
			loop.Sleep(ctx, ps.clock, reportBackoff)
		}
	}
}

// sendISRs sends a batch of proposals and delivers the result to each partition. It returns false if some must be resent, in which case their leaders
// have already queued them again.
func (ps *Partitions) sendISRs(ctx context.Context, batch map[*Partition]*core.Proposal) bool {
	failed := ps.journal.record(batch)
	for p, err := range failed {
		ps.logger.Error("cannot write an ISR change to the journal, not sending it", "partition", p.name, "error", err)
	}
	req := ps.alterPartition(batch, failed)
	responses := map[partitionKey]core.AlterPartitionResult{}
	if len(req.Topics) > 0 {
		resp, err := ps.controller.Do(ctx, req)
		if alter, ok := resp.(*kmsg.AlterPartitionResponse); err == nil && ok && alter.ErrorCode == 0 {
			responses = answersOf(alter)
		} else if ok {
			err = errcode.Code(alter.ErrorCode).Err()
		}
		if err != nil {
			ps.logger.Warn("AlterPartition request failed", "partitions", len(batch), "error", err)
		}
	}
	return ps.deliverResults(batch, responses)
}

// deliverResults removes the withdrawn proposals from the journal and then delivers the result to each partition. It returns false if some proposals
// must be resent.
func (ps *Partitions) deliverResults(batch map[*Partition]*core.Proposal, responses map[partitionKey]core.AlterPartitionResult) bool {
	all, withdrawn := make(map[*Partition]core.AlterPartitionResult, len(batch)), map[*Partition]*core.Proposal{}
	for p, change := range batch {
		a, ok := responses[partitionKey{p.topicID, p.name.Partition}]
		if !ok {
			a.Outcome = core.Failed
		}
		if a.Proposal = change; a.Withdrawn() {
			withdrawn[p] = change
		}
		all[p] = a
	}
	failed := ps.journal.forget(withdrawn)
	done := true
	for p, a := range all {
		if err := failed[p]; err != nil {
			ps.logger.Error("cannot remove a rejected ISR change from the journal, sending it again", "partition", p.name,
				"error", err)
			a.Outcome = core.Failed
		}
		a.NowMs = ps.nowMs()
		p.answered(a)
		ps.counters.decided(a.Outcome, a.Proposal.Expands())
		done = done && a.Outcome != core.Failed
	}
	return done
}

// alterPartition builds the request for a batch, omitting the proposals that could not be written to the journal. It deletes from batch the proposals
// that an image has decided in the meantime.
func (ps *Partitions) alterPartition(batch map[*Partition]*core.Proposal, failed map[*Partition]error) *kmsg.AlterPartitionRequest {
	req := kmsg.NewPtrAlterPartitionRequest()
	req.BrokerID, req.BrokerEpoch = int32(ps.self), int64(ps.brokerEpoch())
	topics := map[kafka.TopicID]int{}
	for p, change := range batch {
		switch {
		case !p.proposes(change):
			delete(batch, p)
			continue
		case failed[p] != nil:
			continue
		}
		at, ok := topics[p.topicID]
		if !ok {
			t := kmsg.NewAlterPartitionRequestTopic()
			t.TopicID, at = p.topicID, len(req.Topics)
			topics[p.topicID], req.Topics = at, append(req.Topics, t)
		}
		req.Topics[at].Partitions = append(req.Topics[at].Partitions, ps.encodeProposal(p, change))
	}
	return req
}

type partitionKey struct {
	topic     kafka.TopicID
	partition kafka.PartitionID
}

// encodeProposal converts a proposal to its wire format. AlterPartition versions before 3 carry no broker epochs in the ISR.
func (ps *Partitions) encodeProposal(p *Partition, change *core.Proposal) kmsg.AlterPartitionRequestTopicPartition {
	out := kmsg.NewAlterPartitionRequestTopicPartition()
	out.Partition = int32(p.name.Partition)
	out.LeaderEpoch, out.PartitionEpoch = int32(change.LeaderEpoch), int32(change.PartitionEpoch)
	for _, m := range change.ISR {
		e := kmsg.NewAlterPartitionRequestTopicPartitionNewEpochISR()
		e.BrokerID, e.BrokerEpoch = int32(m.ID), int64(m.Epoch)
		if m.ID == ps.self {
			e.BrokerEpoch = int64(ps.brokerEpoch())
		}
		out.NewISR = append(out.NewISR, int32(m.ID))
		out.NewEpochISR = append(out.NewEpochISR, e)
	}
	return out
}

func answersOf(resp *kmsg.AlterPartitionResponse) map[partitionKey]core.AlterPartitionResult {
	out := map[partitionKey]core.AlterPartitionResult{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			out[partitionKey{t.TopidID, kafka.PartitionID(p.Partition)}] = core.AlterPartitionResult{
				Outcome: core.OutcomeOf(errcode.Code(p.ErrorCode)), PartitionEpoch: kafka.PartitionEpoch(p.PartitionEpoch)}
		}
	}
	return out
}

// proposes reports whether change is still the leader's pending proposal.
func (p *Partition) proposes(change *core.Proposal) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.leader != nil && p.leader.Proposed() == change
}

func (p *Partition) answered(a core.AlterPartitionResult) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.step(a)
}
