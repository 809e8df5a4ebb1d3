package share

import (
	"context"

	"kvorum/broker/share/core"
	"kvorum/protocol/errcode"
)

// Acknowledged holds a member's acknowledgements for one partition.
type Acknowledged struct {
	Part
	Batches []core.Acknowledgement
}

// Outcomes holds the results of acknowledgements. A result is available once the share coordinator has persisted the change.
type Outcomes []outcome

type outcome struct {
	err  error
	done chan error // nil if err is the result
}

// Wait waits for result i and returns it. The error is a Kafka protocol error.
func (o Outcomes) Wait(ctx context.Context, i int) error {
	if o[i].done == nil {
		return o[i].err
	}
	select {
	case err := <-o[i].done:
		return err
	case <-ctx.Done():
		return errcode.RequestTimedOut.Err()
	}
}

// Acknowledge applies a member's acknowledgements and returns before they are persisted. The acknowledgements for one partition succeed or fail
// together (SharePartitionManager.acknowledge).
func (s *Shares) Acknowledge(group string, member core.MemberID, all []Acknowledged) Outcomes {
	out := make(Outcomes, len(all))
	for i := range all {
		out[i] = s.update(Key{group, all[i].ID, all[i].Partition}, func(p *partition) (core.Ticket, error) {
			ticket, err := p.core.Acknowledge(s.nowMs(), p.settings.Rules, member, all[i].Batches)
			if err == nil {
				s.counts.acknowledged(all[i].Batches)
			}
			return ticket, err
		})
	}
	return out
}

// Release releases the records acquired by a member whose session has ended (SharePartitionManager.releaseSession).
func (s *Shares) Release(group string, member core.MemberID, parts []Part) Outcomes {
	out := make(Outcomes, len(parts))
	for i := range parts {
		out[i] = s.update(Key{group, parts[i].ID, parts[i].Partition}, func(p *partition) (core.Ticket, error) {
			return p.core.Release(p.settings.Rules, member), nil
		})
	}
	return out
}

// update runs change on the share-partition's loop and returns an outcome that completes when the change is written.
func (s *Shares) update(k Key, change func(*partition) (core.Ticket, error)) (o outcome) {
	p := s.find(k)
	if p == nil || p.ctx.Err() != nil { // a stopped loop may not have exited yet
		return outcome{err: errcode.UnknownTopicOrPartition.Err()}
	}
	err := p.do(func() {
		ticket, err := change(p)
		if o.err = err; err == nil && ticket != 0 {
			o.done = make(chan error, 1)
			p.waiting[ticket] = append(p.waiting[ticket], o.done)
		}
	})
	if err == errLoading {
		err = errcode.New(errcode.InvalidRecordState, "share-partition is still loading after a leader change, so no member has acquired its records")
	}
	if err != nil {
		o = outcome{err: err}
	}
	return o
}

// Leave releases the records acquired by the member of a closed session. It does not wait for the write.
func (s *Shares) Leave(l ClosedSession) {
	parts := make([]Part, len(l.Read))
	for i, p := range l.Read {
		parts[i].ID, parts[i].Partition = p.topic, p.partition
	}
	s.Release(l.Group, l.Member, parts)
	if l.Last {
		s.Retire(l.Group)
	}
}
