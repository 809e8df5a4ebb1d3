package replica

import (
	"context"
	"time"

	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// ToHighWatermark is the DeleteRecords offset that deletes all committed records.
const ToHighWatermark kafka.Offset = -1

// DeleteRecordsPartition requests the deletion of a partition's records below Offset.
type DeleteRecordsPartition struct {
	kafka.TopicPartition
	Offset kafka.Offset
}

// DeleteRecordsResult is the result of DeleteRecords for one partition.
type DeleteRecordsResult struct {
	// LowWatermark is the offset below which no live replica has records, or -1 on error.
	LowWatermark kafka.Offset
	Err          error // a protocol error

	partition *Partition
	wanted    kafka.Offset
}

// DeleteRecords advances the log start offsets and waits until all live replicas have done the same, the timeout expires, or ctx is done
// (ReplicaManager.deleteRecords in Apache Kafka). It appends one result per partition to out. The deletion cannot be undone. The segments are removed
// from disk later.
func (ps *Partitions) DeleteRecords(
	ctx context.Context, timeout time.Duration, in []DeleteRecordsPartition, out []DeleteRecordsResult,
) []DeleteRecordsResult {
	first := len(out)
	for i := range in {
		r := DeleteRecordsResult{LowWatermark: kafka.NoOffset}
		r.partition, r.wanted, r.Err = ps.deleteRecords(&in[i])
		out = append(out, r)
	}
	if !lagging(out[first:]) {
		return out
	}
	w := newWait(len(in), 0)
	defer w.release()
	for i := range out[first:] {
		if r := &out[first+i]; r.Err == nil && r.partition != nil {
			w.watchCommit(r.partition, noHighWatermark)
		}
	}
	timer := ps.clock.NewTimer(timeout)
	defer timer.Stop()
	for lagging(out[first:]) {
		select {
		case <-w.wake:
			continue
		case <-timer.C():
		case <-ctx.Done():
		}
		for i := range out[first:] {
			if r := &out[first+i]; r.partition != nil && r.Err == nil {
				r.Err = errcode.RequestTimedOut.Err()
			}
		}
	}
	return out
}

// noHighWatermark is a watch offset that the high watermark never reaches, so only watchList.all wakes the watch.
const noHighWatermark = kafka.Offset(1<<63 - 1)

func (ps *Partitions) deleteRecords(in *DeleteRecordsPartition) (*Partition, kafka.Offset, error) {
	if kafka.InternalTopic(in.Topic) {
		return nil, 0, errcode.New(errcode.InvalidTopicException, "cannot delete records from internal topic %s", in.Topic)
	}
	p, err := ps.Lookup(in.TopicPartition)
	if err != nil {
		return nil, 0, err
	}
	p.role.RLock()
	defer p.role.RUnlock()
	if err := p.CheckLeader(kafka.NoEpoch); err != nil {
		return nil, 0, err
	}
	if c := p.Log().Config(); c.Compact && !c.Delete { // an empty cleanup.policy retains everything but still allows DeleteRecords
		return nil, 0, errcode.New(errcode.PolicyViolation, "cannot delete records from partition %s while the topic's cleanup.policy is compact", p.name)
	}
	to := in.Offset
	if to == ToHighWatermark {
		to = p.Log().HighWatermark()
	}
	if to < 0 || to > p.Log().HighWatermark() {
		return nil, 0, errcode.New(errcode.OffsetOutOfRange, "cannot delete records from partition %s up to offset %d: the high watermark is %d", p.name,
			to, p.Log().HighWatermark())
	}
	// A crash must not bring back offsets whose remote segments are about to be deleted.
	if err := p.Log().Deletions().Erase(to, p.tiered(p.Log())); err != nil {
		return nil, 0, ps.failed(p, err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.changed()
	return p, to, nil
}

// lagging updates the pending results in out and reports whether any replica still has records that should be deleted.
func lagging(out []DeleteRecordsResult) bool {
	waiting := false
	for i := range out {
		r := &out[i]
		if r.partition == nil || r.Err != nil {
			continue
		}
		low, err := r.partition.lowWatermark()
		switch {
		case err != nil:
			r.Err = err
		case low >= r.wanted:
			r.LowWatermark, r.partition = low, nil
		default:
			waiting = true
		}
	}
	return waiting
}

func (p *Partition) lowWatermark() (kafka.Offset, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	l, err := p.leaderCore(kafka.NoEpoch)
	if err != nil {
		return kafka.NoOffset, err
	}
	return l.LowWatermark(p.Log().LogStart()), nil
}
