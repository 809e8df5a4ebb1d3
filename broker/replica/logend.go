package replica

import "kvorum/internal/kafka"

// LogEnd is where a replica's log ends, and in which leader epoch that is certain.
type LogEnd struct {
	// Current is the newest leader epoch that this broker knows. Nothing of an older one
	// comes into the log any more: while the partition has no leader, this is its end.
	Current kafka.LeaderEpoch
	// Last is the end of the log's intact prefix, with the epoch of its last record or the epoch that a leader has started.
	Last kafka.EpochOffset
	// Epochs are where the newest ones begin, ascending.
	Epochs []kafka.EpochStart
	// HighWatermark proves that the records below it are committed.
	HighWatermark kafka.Offset
}

// LogEnd tells it whoever leads.
func (p *Partition) LogEnd() (LogEnd, error) {
	// Who takes records of an epoch holds role until they are in the log.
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
	return LogEnd{Current: current, Last: last, Epochs: epochs, HighWatermark: committed}, nil
}
