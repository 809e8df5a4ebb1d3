package replica

import (
	"kvorum/internal/kafka"
	"kvorum/protocol/load"
)

// Load describes a replica for DescribeLoad, except for its log directory. size is the size of its files. ok is false if this broker has no usable
// replica of the partition. Load does not open a log.
func (ps *Partitions) Load(tp kafka.TopicPartition, size int64) (topic kafka.TopicID, r load.Replica, ok bool) {
	p := ps.known(tp)
	if p == nil {
		return topic, r, false
	}
	r = load.Replica{Partition: tp.Partition, Bytes: size}
	// The config of the new replica's broker decides where it starts. This assumes that all brokers have the same value.
	if l := p.Log(); l != nil && p.tiered(l) && ps.client.FromLastTiered.Load() {
		r.SkippedBytes = min(l.Tiering().CopiedSize(), size)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.traffic.Read(ps.nowMs(), &r)
	return p.topicID, r, p.gone == nil
}
