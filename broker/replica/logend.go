package replica

import (
	"kvorum/internal/kafka"
	"kvorum/protocol/loss"
)

// LogEnd describes the end of a replica's log, and the leader epoch as of which that is certain.
type LogEnd struct {
	// Current is the latest leader epoch that this broker knows. The log accepts no more appends under an older epoch, so its end is final while the
	// partition has no leader.
	Current kafka.LeaderEpoch
	// Last is the end of the log's intact prefix, with the epoch of its last record or the epoch that a leader has started.
	Last kafka.EpochOffset
	// Epochs holds the start offsets of the latest epochs, in ascending order.
	Epochs []kafka.EpochStart
	// HighWatermark proves that the records below it are committed.
	HighWatermark kafka.Offset
	// Gap is set if the log is incomplete.
	Gap *loss.Gap
	// Lost and Unflushed are the results of Partition.LostTail. Partition.LogEnd does not set them.
	Lost      *loss.Tail
	Unflushed bool
}

// LogEnd returns the end of the replica's log, regardless of which broker is the leader.
func (p *Partition) LogEnd() (LogEnd, error) {
	// An append holds role until its records are in the log.
	p.role.RLock()
	defer p.role.RUnlock()
	p.mu.Lock()
	current, err := p.epoch, p.gone
	p.mu.Unlock()
	if err != nil {
		return LogEnd{}, err
	}
	last, epochs := p.Log().IntactEnd()
	committed := min(p.position().HighWatermark, last.Offset)
	if last.Epoch == kafka.NoEpoch { // A log without an intact prefix must not outrank another log by its high watermark.
		committed = 0
	}
	end := LogEnd{Current: current, Last: last, Epochs: epochs, HighWatermark: committed}
	if from, ok := p.Log().Gap(); ok {
		end.Gap = &loss.Gap{From: from, End: p.Log().LogEnd(), Committed: p.position().HighWatermark}
	}
	return end, nil
}
