package replica

import (
	"cmp"
	"context"
	"slices"
	"time"

	"kvorum/broker/storage"
	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// ProduceOptions holds the fields of a Produce request that apply to all its partitions.
type ProduceOptions struct {
	// Acks is -1 (all in-sync replicas), 0 or 1. Any other value fails each partition with INVALID_REQUIRED_ACKS.
	Acks int16
	// Timeout limits the wait for the in-sync replicas.
	Timeout time.Duration
	// InternalTopics allows writes to internal topics such as __consumer_offsets, as Apache Kafka does for the client ID __admin_client.
	InternalTopics bool
	// NowMs is the time of the request, used for timestamps and producer state.
	NowMs int64
	// Appended, if not nil, is called before any wait for a flush or for the in-sync replicas. Records are no longer read from then on.
	Appended func()
}

// ProducePartition holds the records to append to one partition.
type ProducePartition struct {
	kafka.TopicPartition
	// TopicID is checked unless it is zero.
	TopicID kafka.TopicID
	// Records holds complete batches, into which offsets and epochs are written in place. The buffer may be reused once Produce has returned or has
	// called Appended.
	Records []byte
	// Refusal, if not nil, is the error with which this broker rejects the records. If this broker is not the leader, that error is returned instead,
	// because only the leader's decision counts.
	Refusal error
	// Guard is the verification guard for transactional records (Partitions.Guard), or 0 if none is required.
	Guard kafka.Guard
}

// ProduceResult is the result of Produce for one partition.
type ProduceResult struct {
	// Err is a protocol error. If it is nil, the records were appended, and committed if acks required that. After REQUEST_TIMED_OUT or
	// NOT_ENOUGH_REPLICAS_AFTER_APPEND, the records are in the log despite the error.
	Err error
	storage.Appended
	// Leader is the current leader. It is set if Err indicates that this broker is not the leader.
	Leader CurrentLeader
	// Waited is how long the whole request waited for other replicas.
	Waited time.Duration

	partition *Partition
	leaderGen uint64
}

// CurrentLeader is the leader hint in an error response. Epoch is kafka.NoEpoch if there is no hint.
type CurrentLeader struct {
	ID    kafka.BrokerID
	Epoch kafka.LeaderEpoch
}

// Produce appends records to each partition. With acks=-1, it then waits until the high watermarks have passed the records, the timeout expires, or
// ctx is done. With acks=1, it waits only if this broker's lease has expired. It appends one result per partition to out, in order.
func (ps *Partitions) Produce(ctx context.Context, o ProduceOptions, in []ProducePartition, out []ProduceResult) []ProduceResult {
	first := len(out)
	for i := range in {
		out = append(out, ps.produce(o, &in[i]))
	}
	if flushProduced(o, out[first:]) {
		o.Appended = nil
	}
	// The lease is checked after the append, because the process or its disk can stall at any time before.
	if o.Acks == acksAll || o.Acks == 1 && ps.LeaseExpired() {
		ps.awaitAcks(ctx, o, out[first:])
	}
	for i := range out[first:] {
		if r := &out[first+i]; r.Err != nil {
			r.Leader = ps.hint(r.Err, in[i].TopicPartition)
		}
	}
	return out
}

// flushProduced waits for the flushes that flush.messages requires, and reports whether there were any. Followers fetch the records concurrently.
func flushProduced(o ProduceOptions, out []ProduceResult) bool {
	var due []*Partition
	for i := range out {
		if r := &out[i]; r.Err == nil && r.partition != nil && r.partition.Log().FlushDue() {
			due = append(slices.Grow(due, len(out)-i), r.partition)
		}
	}
	if len(due) == 0 {
		return false
	}
	if o.Appended != nil && o.Acks != 0 { // With acks=0, only this wait slows the producer down.
		o.Appended()
	}
	failed := FlushAll(due)
	for i := range out {
		out[i].Err = cmp.Or(out[i].Err, failed[out[i].partition])
	}
	return true
}

func (ps *Partitions) produce(o ProduceOptions, in *ProducePartition) ProduceResult {
	if o.Acks < acksAll || o.Acks > 1 {
		return ProduceResult{Err: errcode.InvalidRequiredAcks.Err()}
	}
	if !o.InternalTopics && kafka.InternalTopic(in.Topic) {
		return ProduceResult{Err: errcode.New(errcode.InvalidTopicException, "clients cannot write to the internal topic %s", in.Topic)}
	}
	if o.Acks != acksAll && ps.acksAll && ps.unconfirmed.Load() {
		return ProduceResult{
			Err: errcode.New(errcode.NotEnoughReplicas, "this broker accepts only acks=all for %s until a controller confirms that it is the leader", in.TopicPartition),
		}
	}
	p, err := ps.find(in.TopicPartition, in.TopicID)
	if err != nil {
		return ProduceResult{Err: err}
	}
	if in.Refusal != nil {
		if err := p.CheckLeader(kafka.NoEpoch); err != nil {
			return ProduceResult{Err: err}
		}
		return ProduceResult{Err: in.Refusal}
	}
	a := AppendOptions{Acks: o.Acks, LeaderEpoch: kafka.NoEpoch}
	a.Origin, a.NowMs, a.Guard = producer.Client, o.NowMs, in.Guard
	done, leaderGen, err := p.append(in.Records, a)
	return ProduceResult{Err: err, Appended: done, partition: p, leaderGen: leaderGen}
}

// awaitAcks waits until the records may be acknowledged, and sets an error in each result that is not ready in time. If this broker is the only ISR member,
// it neither waits nor allocates.
func (ps *Partitions) awaitAcks(ctx context.Context, o ProduceOptions, out []ProduceResult) {
	if waiting, _ := ps.unacknowledged(o.Acks, out); !waiting {
		return
	}
	start := ps.clock.Now()
	if o.Appended != nil {
		o.Appended()
	}
	w := watchCommits(out)
	defer w.release()
	timer := ps.clock.NewTimer(o.Timeout)
	defer timer.Stop()
	for {
		waiting, leaseChanged := ps.unacknowledged(o.Acks, out)
		if !waiting {
			break
		}
		select {
		case <-w.wake:
		case <-leaseChanged:
		case <-timer.C():
			expire(out)
		case <-ctx.Done():
			expire(out)
		}
	}
	waited := ps.clock.Now().Sub(start)
	for i := range out {
		out[i].Waited = waited
	}
}

// watchCommits returns a wait that fires when the records of any result are committed.
func watchCommits(out []ProduceResult) *wait {
	w := newWait(len(out), 0)
	for i := range out {
		if r := &out[i]; r.Err == nil && r.partition != nil {
			w.watchCommit(r.partition, r.Last+1)
		}
	}
	return w
}

// unacknowledged reports whether any result still has to wait. It marks a result as done by clearing its partition. For acks=1, the caller must also check
// again when leaseChanged is closed.
func (ps *Partitions) unacknowledged(acks int16, out []ProduceResult) (waiting bool, leaseChanged <-chan struct{}) {
	ready := (*Partition).committed
	if acks != acksAll {
		expired := ps.lease.expired(ps.nowMs())
		if expired != nil {
			leaseChanged = expired.replaced
		}
		ready = func(p *Partition, upTo kafka.Offset, leaderGen uint64) (bool, error) {
			return p.replicated(upTo, leaderGen, expired)
		}
	}
	for i := range out {
		r := &out[i]
		if r.partition == nil || r.Err != nil {
			continue
		}
		r.partition.mu.Lock()
		done, err := ready(r.partition, r.Last+1, r.leaderGen)
		r.partition.mu.Unlock()
		switch {
		case err != nil:
			r.Err = err
		case done:
			r.partition = nil
		default:
			waiting = true
		}
	}
	return waiting, leaseChanged
}

// expire fails all pending results with REQUEST_TIMED_OUT.
func expire(out []ProduceResult) {
	for i := range out {
		if r := &out[i]; r.partition != nil && r.Err == nil {
			r.Err = errcode.RequestTimedOut.Err()
		}
	}
}
