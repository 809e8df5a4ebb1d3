package replica

import (
	"context"

	"kvorum/broker/replica/core"
	"kvorum/broker/storage"
	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// acksAll is the acks value of a producer that waits for all in-sync replicas.
const acksAll = -1

// AppendOptions configures an append.
type AppendOptions struct {
	storage.AppendOptions
	// Acks is -1, 0 or 1. With -1, the records are rejected while the ISR is smaller than min.insync.replicas.
	Acks int16
	// LeaderEpoch is the leader epoch that the caller expects, or kafka.NoEpoch for any. Coordinators set it so that a deposed coordinator cannot write.
	LeaderEpoch kafka.LeaderEpoch
	// FlushLater leaves the call of Partition.Flush to the caller, so that the appends to several partitions share one fsync.
	FlushLater bool
	// EvenIfReadOnly bypasses Config.CheckWritable.
	EvenIfReadOnly bool
}

// Append appends complete batches as the leader. It assigns their offsets, their leader epoch and, if the topic is configured for it, their
// timestamps. On return the records are in the page cache, and fsynced only if flush.messages requires it. Use WaitCommitted to wait for the commit.
// Errors are protocol errors.
func (p *Partition) Append(records []byte, o AppendOptions) (storage.Appended, error) {
	done, _, err := p.append(records, o)
	if err == nil && !o.FlushLater {
		err = p.Flush()
	}
	return done, err
}

// append is like Append, but never flushes, and also returns the leader generation in which it appended.
func (p *Partition) append(records []byte, o AppendOptions) (storage.Appended, uint64, error) {
	p.role.RLock()
	defer p.role.RUnlock()
	epoch, leaderGen, err := p.mayAppend(o)
	if err != nil {
		return storage.Appended{}, 0, err
	}
	if err := p.checkDiskSpace(o.Origin, len(records)); err != nil {
		return storage.Appended{}, 0, err
	}
	done, err := p.Log().AppendLeader(records, epoch, o.AppendOptions)
	if err != nil {
		return done, 0, p.owner.failed(p, err)
	}
	if !done.Duplicate {
		p.mu.Lock()
		nowMs := p.owner.nowMs()
		p.appended(done.Last+1, len(records), nowMs)
		if o.Acks == acksAll && p.leader != nil && p.leader.StartSample(nowMs) {
			p.owner.sampled.add(p)
		}
		p.mu.Unlock()
	}
	return done, leaderGen, nil
}

// ErrFull is returned to clients whose records the broker rejects because its disk is almost full. It has the code that Apache Kafka uses for a disk
// that rejects writes, so producers retry until delivery.timeout.ms expires.
var ErrFull = errcode.New(errcode.KafkaStorageError, "the partition leader's disk is full; records are rejected until disk space is freed")

// checkDiskSpace rejects records before the disk is completely full. Coordinators get a different error than clients, because they interpret
// KAFKA_STORAGE_ERROR as loss of the log.
func (p *Partition) checkDiskSpace(from producer.Origin, bytes int) error {
	if from == producer.Client {
		writer := storage.Clients
		if p.name.Topic == kafka.RemoteMetadataTopic { // Only an upload makes a tiered segment deletable, and each upload writes to this topic.
			writer = storage.Coordinators
		}
		if !p.Log().HasSpaceFor(writer, bytes) {
			return ErrFull
		}
		return nil
	}
	if !p.Log().HasSpaceFor(storage.Coordinators, bytes) {
		return errcode.New(errcode.NotEnoughReplicas, "the disk that holds partition %s is full", p.name)
	}
	return nil
}

// mayAppend checks that records may be appended, and returns the leader epoch and the leader generation. The caller holds role, so the role cannot
// change before the append.
func (p *Partition) mayAppend(o AppendOptions) (kafka.LeaderEpoch, uint64, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	l, err := p.leaderCore(o.LeaderEpoch)
	if err != nil {
		return kafka.NoEpoch, 0, err
	}
	if p.owner.checkWritable != nil && !o.EvenIfReadOnly {
		if err := p.owner.checkWritable(p.topicID); err != nil {
			return kafka.NoEpoch, 0, err
		}
	}
	if !l.Writable() {
		return kafka.NoEpoch, 0, errcode.New(errcode.NotEnoughReplicas, "broker %d did not shut down cleanly, and accepts no records for partition %s until "+
			"all replicas have fetched or a controller has started a new leader epoch", p.owner.self, p.name)
	}
	if o.Acks == acksAll && l.UnderMinISR() {
		return kafka.NoEpoch, 0, errcode.New(errcode.NotEnoughReplicas, "the ISR %v of partition %s is smaller than min.insync.replicas %d",
			l.ISR(), p.name, l.EffectiveMinISR())
	}
	return l.Epoch(), p.leaderGen, nil
}

// leaderSince returns the leader core, or an error if this broker has been a follower since the given leader generation. Its log may then have been
// truncated. The caller must hold mu.
func (p *Partition) leaderSince(leaderGen uint64) (*core.Leader, error) {
	l, err := p.leaderCore(kafka.NoEpoch)
	if err == nil && p.leaderGen != leaderGen {
		return nil, errcode.New(errcode.NotLeaderOrFollower, "broker %d lost and regained leadership of partition %s after the append", p.owner.self, p.name)
	}
	return l, err
}

// committed reports whether the records below upTo, which were appended in the given leader generation, are committed. An error ends the wait
// (Partition.checkEnoughReplicasReachOffset in Apache Kafka). The caller must hold mu.
func (p *Partition) committed(upTo kafka.Offset, leaderGen uint64) (bool, error) {
	l, err := p.leaderSince(leaderGen)
	switch {
	case err != nil:
		return false, err
	case l.HighWatermark() < upTo:
		return false, nil
	case l.UnderMinISR():
		return false, errcode.New(errcode.NotEnoughReplicasAfterAppend, "the ISR %v of partition %s shrank below min.insync.replicas %d after "+
			"the append", l.ISR(), p.name, l.EffectiveMinISR())
	default:
		return true, nil
	}
}

// WaitCommitted waits until the high watermark has reached upTo. It returns the partition's protocol error if this broker is no longer the leader in
// the given leader epoch, or ctx's error if ctx is done first.
func (p *Partition) WaitCommitted(ctx context.Context, upTo kafka.Offset, epoch kafka.LeaderEpoch) error {
	w := newWait(1, 0)
	defer w.release()
	entry := w.add(p)
	entry.offset = upTo
	p.mu.Lock()
	p.commits.push(entry)
	for {
		done, err := p.committedIn(upTo, epoch)
		p.mu.Unlock()
		if done || err != nil {
			return err
		}
		select {
		case <-w.wake:
		case <-ctx.Done():
			return ctx.Err()
		}
		p.mu.Lock()
	}
}

func (p *Partition) committedIn(upTo kafka.Offset, epoch kafka.LeaderEpoch) (bool, error) {
	l, err := p.leaderCore(epoch)
	if err != nil {
		return false, err
	}
	return l.HighWatermark() >= upTo, nil
}

// CommittedUpTo returns the high watermark, provided that this broker is still the leader in the given epoch. Otherwise it returns the partition's
// protocol error, because the records appended in that epoch may since have been truncated and replaced by another leader's committed records.
func (p *Partition) CommittedUpTo(epoch kafka.LeaderEpoch) (kafka.Offset, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.gone == nil && core.CountsFor(epoch, p.epoch, p.leader != nil) {
		return p.HighWatermark(), nil
	}
	_, err := p.leaderCore(epoch)
	return kafka.NoOffset, err
}
