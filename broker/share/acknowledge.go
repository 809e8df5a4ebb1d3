package share

import (
	"context"

	"kvorum/broker/share/core"
	"kvorum/protocol/errors"
)

// Acknowledged is what a member says of the records of one partition.
type Acknowledged struct {
	Part
	Batches []core.Acknowledgement
}

// Outcomes are those of acknowledgements; they are there when the share coordinator has them.
type Outcomes []outcome

type outcome struct {
	err  error
	done chan error // nil: err says it
}

// Wait returns an outcome. The error is a wire error.
func (o Outcomes) Wait(ctx context.Context, i int) error {
	if o[i].done == nil {
		return o[i].err
	}
	select {
	case err := <-o[i].done:
		return err
	case <-ctx.Done():
		return errors.RequestTimedOut.Err()
	}
}

// Acknowledge takes what a member says, and returns before it is stored. Either all of a partition's
// acknowledgements count or none (SharePartitionManager.acknowledge).
func (s *Shares) Acknowledge(group string, member core.MemberID, all []Acknowledged) Outcomes {
	out := make(Outcomes, len(all))
	for i := range all {
		out[i] = s.turn(Key{group, all[i].ID, all[i].Partition}, func(p *partition) (core.Ticket, error) {
			ticket, err := p.core.Acknowledge(s.nowMs(), p.settings.Rules, member, all[i].Batches)
			if err == nil {
				s.counts.acknowledged(all[i].Batches)
			}
			return ticket, err
		})
	}
	return out
}

// Release gives back what a member holds whose session has ended (SharePartitionManager.releaseSession).
func (s *Shares) Release(group string, member core.MemberID, parts []Part) Outcomes {
	out := make(Outcomes, len(parts))
	for i := range parts {
		out[i] = s.turn(Key{group, parts[i].ID, parts[i].Partition}, func(p *partition) (core.Ticket, error) {
			return p.core.Release(p.settings.Rules, member), nil
		})
	}
	return out
}

// turn has a loop change its partition, and the caller wait for the write.
func (s *Shares) turn(k Key, change func(*partition) (core.Ticket, error)) (o outcome) {
	p := s.find(k)
	if p == nil || p.ctx.Err() != nil { // one that was stopped may not have ended yet
		return outcome{err: errors.UnknownTopicOrPartition.Err()}
	}
	err := p.do(func() {
		ticket, err := change(p)
		if o.err = err; err == nil && ticket != 0 {
			o.done = make(chan error, 1)
			p.waiting[ticket] = append(p.waiting[ticket], o.done)
		}
	})
	if err == errLoading {
		err = errors.New(errors.InvalidRecordState, "the partition is led anew, and nobody holds records of it yet")
	}
	if err != nil {
		o = outcome{err: err}
	}
	return o
}

// Leave gives back what the member of a session that has ended holds. Nobody waits for that.
func (s *Shares) Leave(l Lost) {
	parts := make([]Part, len(l.Read))
	for i, p := range l.Read {
		parts[i].ID, parts[i].Partition = p.topic, p.partition
	}
	s.Release(l.Group, l.Member, parts)
	if l.Last {
		s.Retire(l.Group)
	}
}
