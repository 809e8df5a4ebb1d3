package share

import (
	sharestate "kvorum/broker/coordinator/share/core"
	"kvorum/broker/share/core"
	"kvorum/internal/kafka"
)

// stateToWrite adds the epochs to an update. Only an operator's reset can put the start offset beyond the high watermark. Such an offset says nothing
// about the log, so the update then names no writer.
func (p *partition) stateToWrite(stored core.Stored) State {
	state := State{Stored: stored, Epoch: p.stateEpoch}
	if p.replica != nil && stored.Start <= p.replica.Log().HighWatermark() {
		state.Writer = sharestate.Writer{Epoch: p.epoch, Known: true}
	}
	return state
}

// dropLostProgress removes the progress in records that the partition has lost since an earlier leader wrote the state. The group would otherwise skip
// the new records that reuse their offsets.
func (p *partition) dropLostProgress(state State) (core.Stored, error) {
	writer := state.Writer
	if !writer.Known || writer.Epoch >= p.epoch || p.s.Mirrored(p.Topic, p.Partition, writer.Epoch) {
		return state.Stored, nil
	}
	end, err := p.replica.EpochEnd(p.epoch, writer.Epoch)
	if err != nil || end.Offset == kafka.NoOffset {
		return state.Stored, err
	}
	kept, changed := state.Truncate(end.Offset)
	if !changed {
		return state.Stored, nil
	}
	// A leader that no controller has confirmed rejects a query for a future epoch. Other replicas may have the records that it lacks.
	if _, err := p.replica.EpochEnd(p.epoch, p.epoch+1); err != nil {
		return core.Stored{}, err
	}
	// A write cannot remove progress. If the leader fails between the two steps, acknowledged records after the start offset are delivered again.
	if err := p.s.Persister.Reset(p.ctx, p.Key, state.Epoch, kept.Start); err != nil {
		return core.Stored{}, err
	}
	p.s.Logger.Warn("lowered the progress of a share group because the partition has lost records", "group", p.Group, "partition", p.name,
		"to", end.Offset, "leader_epoch", writer.Epoch)
	return kept, p.s.Persister.Write(p.ctx, p.Key, p.epoch, p.stateToWrite(kept))
}
