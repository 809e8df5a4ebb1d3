package replica

import (
	"context"

	"kvorum/broker/replica/core"
	"kvorum/broker/replica/follower"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
	"kvorum/protocol/listoffsets"
)

// The special timestamps that ListOffset accepts.
const (
	Latest                = listoffsets.Latest
	Earliest              = listoffsets.Earliest
	MaxTimestamp          = listoffsets.MaxTimestamp
	EarliestLocal         = listoffsets.EarliestLocal
	LatestTiered          = listoffsets.LatestTiered
	EarliestPendingUpload = listoffsets.EarliestPendingUpload
)

// DebuggingReplicaID lets a follower respond to ListOffsets.
const DebuggingReplicaID = follower.DebuggingReplicaID

// noTimestamp is the timestamp of a result that has none.
const noTimestamp int64 = -1

// OffsetQuery is a lookup of an offset by timestamp.
type OffsetQuery struct {
	// TimestampMs is a timestamp or one of the special values above.
	TimestampMs int64
	// Consumer is true if the query comes from a client, which sees only what Isolation allows. Brokers see up to the log end offset.
	Consumer  bool
	Isolation Isolation
	// AllowFollower allows a follower to respond, for tools that compare replicas (ListOffsetsRequest.DEBUGGING_REPLICA_ID).
	AllowFollower bool
	// LeaderEpoch is the leader epoch known to the client, or kafka.NoEpoch if the request omits it.
	LeaderEpoch kafka.LeaderEpoch
}

// OffsetResult is an offset with the timestamp and leader epoch of its record. An unknown value is -1, and all values are -1 if no record matches.
type OffsetResult struct {
	Offset      kafka.Offset
	TimestampMs int64
	Epoch       kafka.LeaderEpoch
}

var noOffsetResult = OffsetResult{Offset: kafka.NoOffset, TimestampMs: noTimestamp, Epoch: kafka.NoEpoch}

// ListOffset looks up an offset by timestamp (Partition.fetchOffsetForTimestamp in Apache Kafka). After an election, the previous leader may have
// returned offsets above the new leader's high watermark, until that reaches the start of the new epoch. During that time ListOffset returns
// OFFSET_NOT_AVAILABLE rather than an offset that moves backward (KIP-207).
func (p *Partition) ListOffset(ctx context.Context, q OffsetQuery) (OffsetResult, error) {
	epoch, epochStart, err := p.listOffsetEpoch(q)
	if err != nil {
		return noOffsetResult, err
	}
	highWatermark, end := p.Log().HighWatermark(), p.Log().LogEnd()
	if q.Consumer {
		if end = highWatermark; q.Isolation == ReadCommitted {
			if err := p.Log().Producers().Check(); err != nil && q.TimestampMs != Earliest {
				return noOffsetResult, err
			}
			end = p.Log().LastStable()
		}
	}
	unsettled := q.Consumer && !core.EndKnown(epochStart, highWatermark)
	unavailable := func() error {
		return errcode.New(errcode.OffsetNotAvailable, "partition %s has a new leader whose epoch starts at offset %d, but the high watermark is only %d", p.name,
			epochStart, highWatermark)
	}
	switch q.TimestampMs {
	case Latest:
		if unsettled {
			return noOffsetResult, unavailable()
		}
		return OffsetResult{Offset: end, TimestampMs: noTimestamp, Epoch: epoch}, nil
	case Earliest:
		return offsetIn(p.Log(), p.Log().LogStart()), nil
	case EarliestLocal:
		return offsetIn(p.Log(), p.Log().LocalStart()), nil
	case LatestTiered, EarliestPendingUpload:
		return p.tieredOffset(q.TimestampMs), nil
	}
	began := p.Log().Corruptions().Revision()
	found, err := p.search(ctx, q.TimestampMs)
	switch {
	case p.awaitsRepair(err, began):
		return noOffsetResult, errcode.New(errcode.ReplicaNotAvailable, "partition %s is being repaired", p.name)
	case err != nil:
		return noOffsetResult, p.owner.failed(p, err)
	case found.Offset != kafka.NoOffset && found.Offset < end:
		return OffsetResult{Offset: found.Offset, TimestampMs: found.TimestampMs, Epoch: found.Epoch}, nil
	case unsettled:
		return noOffsetResult, unavailable()
	default:
		return noOffsetResult, nil
	}
}

// offsetIn returns an offset with its leader epoch.
func offsetIn(l *storage.Log, offset kafka.Offset) OffsetResult {
	return OffsetResult{Offset: offset, TimestampMs: noTimestamp, Epoch: l.Epochs().At(offset)}
}

// listOffsetEpoch returns the leader epoch in which the partition serves q and, if this replica is the leader, the start offset of that epoch.
func (p *Partition) listOffsetEpoch(q OffsetQuery) (kafka.LeaderEpoch, kafka.Offset, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	l, err := p.leaderCore(q.LeaderEpoch)
	switch {
	case err == nil:
		return l.Epoch(), l.EpochStart(), nil
	case !q.AllowFollower || p.leader != nil || p.Log() == nil:
		return kafka.NoEpoch, kafka.NoOffset, err
	}
	return p.epoch, kafka.NoOffset, p.checkEpoch(q.LeaderEpoch)
}

// EpochEnd returns the largest leader epoch in the log that is not greater than wanted, and its end offset. It returns kafka.NoEpoch and
// kafka.NoOffset if the log does not reach back that far (OffsetForLeaderEpoch, KIP-101, KIP-279).
func (p *Partition) EpochEnd(current, wanted kafka.LeaderEpoch) (kafka.EpochOffset, error) {
	p.mu.Lock()
	_, err := p.leaderCore(current)
	if err == nil && wanted > p.epoch && p.mayBeStaleLeader() {
		err = p.staleLeaderError()
	}
	p.mu.Unlock()
	if err != nil {
		return noDivergence, err
	}
	epoch, end := p.Log().Epochs().End(wanted)
	if err := p.Log().Corruptions().CheckEpochEnd(end, end); err != nil {
		return noDivergence, err
	}
	return kafka.EpochOffset{Epoch: epoch, Offset: end}, nil
}
