// Package replicatier connects the replicas of a broker to tiered storage. A [Replica] implements replica.Tier for one partition, and remote.Replica for the
// service that copies and deletes its segments.
//
// It sits between package replica, which knows nothing about the bucket, and package reader, which knows nothing about the local log. The work that needs
// both is here: reads and searches that span the two tiers, the bucket as a source for repairs, and the new log start offset after tiered storage is
// disabled. A broker without a bucket needs the last of these too, because it can host a topic that was tiered.
package replicatier

import (
	"context"
	"sync"
	"sync/atomic"

	"kvorum/broker/remote/core"
	"kvorum/broker/remote/reader"
	"kvorum/broker/replica/follower"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
)

// Partition is a replica that this broker hosts. It is implemented by replica.Partition.
type Partition interface {
	follower.Partition
	// Log returns nil while the log is not open. A repair or a log directory move can replace the log at any time, except during Replica.Read.
	Log() *storage.Log
	LeaderEpoch() (epoch kafka.LeaderEpoch, leads bool)
	// CheckLeader and AdvanceLogStart fail unless the replica is online and leads in the given epoch. AdvanceLogStart durably raises the log start offset.
	CheckLeader(epoch kafka.LeaderEpoch) error
	AdvanceLogStart(epoch kafka.LeaderEpoch, to kafka.Offset) error
}

// Tiers holds what the replicas of one broker share. It is safe for concurrent use.
type Tiers struct {
	reader *reader.Reader
	client *follower.Client
	wake   chan struct{} // capacity 1; signals that untiering is not empty

	mu sync.Mutex
	// untiering maps each replica whose log start offset Run has yet to raise to the last logged reason for which it waits.
	untiering map[*Replica]string
}

// New returns the tiers of a broker. r is nil if the broker has no bucket.
func New(r *reader.Reader, c *follower.Client) *Tiers {
	return &Tiers{reader: r, client: c, wake: make(chan struct{}, 1), untiering: map[*Replica]string{}}
}

// Replica is a hosted partition together with its remote tier. It is safe for concurrent use.
type Replica struct {
	Partition
	tiers *Tiers
	// ledTiered is the latest leader epoch in which this process has led the partition while its topic was tiered, or nil.
	ledTiered atomic.Pointer[kafka.LeaderEpoch]
}

// Attach returns the Replica of a partition. It must be called once for each partition, before the partition takes its first role.
func (t *Tiers) Attach(p Partition) *Replica { return &Replica{Partition: p, tiers: t} }

// HasBucket implements replica.Tier.
func (r *Replica) HasBucket() bool { return r.tiers.reader != nil }

func (r *Replica) id() core.Partition {
	return core.Partition{TopicPartition: r.Name(), TopicID: r.TopicID()}
}

// CopiedEnd implements replica.Tier.
func (r *Replica) CopiedEnd() kafka.Offset {
	if end, loaded := r.tiers.reader.CopiedEnd(r.id(), outline(r.Log())); loaded {
		return end
	}
	return kafka.NoOffset
}

// StateAfter implements follower.Tier.
func (r *Replica) StateAfter(ctx context.Context, record kafka.EpochOffset) (storage.RemoteStart, kafka.LeaderEpoch, error) {
	segment, start, err := r.tiers.reader.Bootstrap(ctx, r.id(), record.Epoch, record.Offset)
	return start, segment.LastEpoch(), err
}

// outline returns what a remote read needs to know about a log.
func outline(l *storage.Log) core.Log { return core.LogOf(l.Tiering().Outline()) }
