package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/replica/core"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

var (
	errDiverged   = errors.New("the log diverges from the leader's log and must be truncated first")
	errStartMoved = errors.New("the leader's log start offset has changed")
)

// remoteStartQuery finds the point in remote storage from which a log continues to follow the leader of one epoch.
type remoteStartQuery struct {
	p *Partition
	// at is the fetch that the log would send next.
	at core.FetchRequest
	// replicaLog is the log if it fetches as the replica, and nil if it fetches as a consumer.
	replicaLog *storage.Log
	link       Link
}

// find returns the state after a remote segment of the leader's history, or nil if the log should continue to fetch where it is. required is true if
// the leader no longer has the next records on its disk.
func (q remoteStartQuery) find(ctx context.Context) (start *storage.RemoteStart, required bool, err error) {
	logStart, local, err := q.starts(ctx)
	if err != nil {
		return nil, false, err
	}
	// KIP-1023 uses EarliestPendingUpload, which is the next offset. Apache Kafka 3.9 supports only LatestTiered, which also has the epoch that is needed.
	last, _, err := q.p.owner.listOffset(q.p.name, q.at.LeaderEpoch, LatestTiered, q.sender(ctx))
	if err != nil {
		return nil, false, err
	}
	tiers := core.LeaderTiers{LogStart: logStart.Offset, LocalStart: local.Offset, LastTiered: last.Offset}
	required = tiers.Required(q.at.Offset)
	for _, offset := range tiers.Candidates(q.at.Offset, q.p.owner.remoteTuning.Load().FollowerFromLastTiered) {
		record := last
		if offset != last.Offset {
			if record, err = q.recordBefore(ctx, local); err != nil {
				return nil, required, err
			}
		}
		if start, err = q.after(ctx, record); err == nil {
			start.LogStart = logStart.Offset
			epochEnd := func(e kafka.LeaderEpoch) (kafka.EpochOffset, error) { return q.epochEnd(ctx, e) }
			if err := start.CompleteEpochs(logStart.Epoch, epochEnd); err != nil {
				return nil, required, err
			}
			// A leader that has raised its log start offset in the meantime no longer knew the first epochs.
			if latest, err := q.offset(ctx, Earliest); err != nil || latest.Offset != logStart.Offset {
				return nil, required, cmp.Or(err, errStartMoved)
			}
			return start, required, q.announce(ctx, logStart.Offset)
		}
	}
	return nil, required, err
}

func (q remoteStartQuery) sender(ctx context.Context) sendFunc {
	return func(req kmsg.Request) (kmsg.Response, error) { return q.link.Do(ctx, req) }
}

// announce reports the replica's current position to the leader process that supplied the starting point. Otherwise the first fetch that this process
// receives could claim records that it never sent, which it would take as proof that it has lost records (core.Leader.ProvesLoss).
func (q remoteStartQuery) announce(ctx context.Context, logStart kafka.Offset) error {
	if q.replicaLog == nil {
		return nil
	}
	at := q.at
	if at.Offset < logStart {
		at.Offset, at.LastEpoch = logStart, kafka.NoEpoch
	}
	req, err := q.p.fetchRequest(at, q.replicaLog)
	if err != nil {
		return err
	}
	req.MaxWaitMillis, req.MaxBytes = 0, 1
	resp, err := q.link.Do(ctx, req)
	if err != nil {
		return err
	}
	p, err := onlyPartition(resp)
	switch {
	case err != nil:
		return err
	case p.DivergingEpoch.Epoch >= 0:
		return errDiverged
	case errcode.Code(p.ErrorCode) == errcode.OffsetMovedToTieredStorage:
		return nil
	default:
		return errcode.Code(p.ErrorCode).Err()
	}
}

// starts returns the leader's log start offset and its local start offset.
func (q remoteStartQuery) starts(ctx context.Context) (logStart, localStart kafka.EpochOffset, err error) {
	if logStart, err = q.offset(ctx, Earliest); err == nil {
		localStart, err = q.offset(ctx, EarliestLocal)
	}
	return logStart, localStart, err
}

func (q remoteStartQuery) offset(ctx context.Context, which int64) (kafka.EpochOffset, error) {
	found, ok, err := q.p.owner.listOffset(q.p.name, q.at.LeaderEpoch, which, q.sender(ctx))
	if err == nil && !ok {
		err = fmt.Errorf("the leader did not report the start offsets of %s", q.p.name)
	}
	return found, err
}

// recordBefore returns the offset and epoch of the leader's record before the given one.
func (q remoteStartQuery) recordBefore(ctx context.Context, next kafka.EpochOffset) (kafka.EpochOffset, error) {
	record := kafka.EpochOffset{Epoch: next.Epoch, Offset: next.Offset - 1}
	if next.Epoch <= 0 {
		return record, nil
	}
	previous, err := q.epochEnd(ctx, next.Epoch-1)
	if previous.Offset > record.Offset {
		record.Epoch = previous.Epoch
	}
	return record, err
}

// after returns the state at the end of the remote segment that holds a record of the leader.
func (q remoteStartQuery) after(ctx context.Context, record kafka.EpochOffset) (*storage.RemoteStart, error) {
	segment, start, err := q.p.owner.remote.Bootstrap(ctx, q.p.remoteID(), record.Epoch, record.Offset)
	if err != nil {
		return nil, err
	}
	end := kafka.EpochOffset{Epoch: lastEpochOf(segment), Offset: start.End}
	leader, err := q.epochEnd(ctx, end.Epoch)
	if err != nil {
		return nil, err
	}
	if !core.InHistory(end, leader) {
		return nil, fmt.Errorf("remote segment %s of %s ends at offset %d in leader epoch %d, which is not in the leader's history",
			segment.ID, q.p.name, end.Offset, end.Epoch)
	}
	return &start, nil
}

// epochEnd sends OffsetForLeaderEpoch to the leader.
func (q remoteStartQuery) epochEnd(ctx context.Context, epoch kafka.LeaderEpoch) (kafka.EpochOffset, error) {
	req := kmsg.NewPtrOffsetForLeaderEpochRequest()
	req.ReplicaID = int32(q.p.owner.self)
	req.Topics = []kmsg.OffsetForLeaderEpochRequestTopic{{Topic: q.p.name.Topic, Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{
		{Partition: int32(q.p.name.Partition), CurrentLeaderEpoch: int32(q.at.LeaderEpoch), LeaderEpoch: int32(epoch)},
	}}}
	resp, err := q.link.Do(ctx, req)
	if err != nil {
		return noDivergence, err
	}
	response, ok := resp.(*kmsg.OffsetForLeaderEpochResponse)
	if !ok || len(response.Topics) != 1 || len(response.Topics[0].Partitions) != 1 {
		return noDivergence, errors.New("the OffsetForLeaderEpoch response does not contain exactly one partition")
	}
	found := &response.Topics[0].Partitions[0]
	return kafka.EpochOffset{Epoch: kafka.LeaderEpoch(found.LeaderEpoch), Offset: kafka.Offset(found.EndOffset)}, errcode.Code(found.ErrorCode).Err()
}

// restartFromRemote restarts a follower's log, unless the epoch or the log has changed since the fetch request. Nothing is set aside, because the
// records that it removes from the disk are in remote storage.
func (p *Partition) restartFromRemote(requested core.FetchRequest, start storage.RemoteStart) error {
	p.role.Lock()
	defer p.role.Unlock()
	p.mu.Lock()
	ok := p.follower != nil && p.gone == nil && p.follower.MayRestartAt(requested, p.position(), start.End)
	p.mu.Unlock()
	if !ok {
		return nil
	}
	if err := p.Log().RestartFromRemote(start); err != nil {
		return err
	}
	p.owner.moves.markTruncated(p)
	p.followerLogChanged(0, start.End, true)
	p.owner.logger.Info("follower restarted its log after a remote segment", "partition", p.name, "log_start", start.LogStart, "local_start", start.End)
	return nil
}
