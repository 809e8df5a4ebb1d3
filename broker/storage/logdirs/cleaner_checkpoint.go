package logdirs

import "kvorum/internal/kafka"

// CleanerCheckpoint returns the offset up to which this broker has compacted a partition, or NoOffset. It outlasts a change of the cleanup policy.
func (d *Dirs) CleanerCheckpoint(p kafka.TopicPartition) kafka.Offset {
	d.mu.RLock()
	e := d.partitions[p]
	d.mu.RUnlock()
	if e == nil {
		return kafka.NoOffset
	}
	return d.cleaned(e)
}
