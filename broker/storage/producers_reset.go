package storage

import (
	"fmt"

	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
)

// A producer reset is stored only in the cluster metadata, together with the leader epoch that it starts. A replica neither leads nor appends in an epoch
// before its broker has that metadata, so the log asks for the reset whenever it enters another epoch. The functions in this file run while the log is
// being opened, or with Log.appending held.

// knownReset is a log's copy of its producer reset.
type knownReset struct {
	kafka.ProducerReset
	// checkedIn is the leader epoch for which the copy is up to date.
	checkedIn kafka.LeaderEpoch
}

// learnReset brings the producer reset up to date before the log enters a leader epoch. A failure takes the log offline.
func (p *Producers) learnReset(epoch kafka.LeaderEpoch) error {
	l := p.log
	if epoch == p.reset.checkedIn {
		return nil
	}
	p.reset.checkedIn = epoch
	latest := l.owner.ProducerReset()
	if latest.LeaderEpoch <= p.reset.LeaderEpoch {
		return nil
	}
	if p.reset.ProducerReset = latest; l.epochs.Latest() < latest.LeaderEpoch {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.state.SetReset(latest.LeaderEpoch, false)
		return nil
	}
	if !p.known() { // Producers.Resume replays the log.
		return nil
	}
	// The log was opened with outdated metadata, so its recovery has passed the reset without applying it.
	if err := p.load(l.LogEnd()); err != nil {
		return l.fail(fmt.Errorf("apply the producer reset of %s: %w", l.Partition(), err))
	}
	return nil
}

// placeReset tells a state that was loaded from a snapshot on which side of the producer reset it is. The leader epochs alone cannot tell, because they do
// not reach below the log start offset.
func (p *Producers) placeReset(states *producer.State) {
	r, at := p.reset.ProducerReset, states.End()
	if r.LeaderEpoch == 0 {
		return
	}
	previous := p.log.epochs.At(at - 1)
	passed := previous >= r.LeaderEpoch || previous == kafka.NoEpoch && at > r.Offset
	if states.SetReset(r.LeaderEpoch, passed); !passed {
		return
	}
	// A broker that did not know the reset may have written the snapshot. Its mirrored batches must not make a new batch look like a duplicate.
	if _, start := p.log.epochs.End(r.LeaderEpoch - 1); start != kafka.NoOffset {
		r.Offset = min(r.Offset, start)
	}
	states.ForgetBatchesBefore(r.Offset)
}
