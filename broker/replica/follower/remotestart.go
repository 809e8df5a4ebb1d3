package follower

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"kvorum/broker/replica/core"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
	"kvorum/protocol/listoffsets"
)

// A log of a tiered partition need not download the records that are in the bucket. It restarts at the end of a remote segment, with the producer state
// and the leader epochs that were uploaded with that segment, and fetches the rest from the leader. This is called a bootstrap. A follower's own log
// (bootstrap.go) and a repair copy (package rebuild) find their starting point in the same way:
//
//  1. The leader reports its log start offset, its local start offset and its last remote offset. core.LeaderTiers selects the candidates among them.
//  2. The bucket supplies the state after the segment that holds a candidate. After an unclean election, that segment may continue with records that
//     the leader does not have, so the leader must confirm that the segment ends within its history.
//  3. The leader supplies the epochs that the segment's checkpoint lacks. It knows them only down to its log start offset, so that offset must be the
//     same afterward.
//  4. A log that fetches as the replica reports its old position (see announce).

// ErrDiverged means that a log must be truncated before it can restart after a remote segment.
var ErrDiverged = errors.New("the log diverges from the leader's log and must be truncated first")

var errStartMoved = errors.New("the leader's log start offset has changed")

// Tier is the part of a partition's remote storage that a bootstrap needs.
type Tier interface {
	// StateAfter returns the state at the end of a remote segment that holds the given record, and the leader epoch of that segment's last record. The
	// caller sets LogStart, and must not modify the slices.
	StateAfter(ctx context.Context, record kafka.EpochOffset) (start storage.RemoteStart, lastEpoch kafka.LeaderEpoch, err error)
}

// RemoteStart returns the state after a remote segment of the leader's history, or nil if the log should continue to fetch where it is. at is the fetch
// that the log would send next, and replicaLog is as in Fetch. required is true if the leader no longer has the next records on its disk.
func (s *Source) RemoteStart(
	ctx context.Context, tier Tier, at core.FetchRequest, replicaLog *storage.Log,
) (start *storage.RemoteStart, required bool, err error) {
	logStart, local, err := s.Starts(ctx)
	if err != nil {
		return nil, false, err
	}
	// KIP-1023 uses EarliestPendingUpload, which is the next offset. Apache Kafka 3.9 supports only LatestTiered, which also has the epoch that is needed.
	last, _, err := s.listOffset(ctx, listoffsets.LatestTiered)
	if err != nil {
		return nil, false, err
	}
	tiers := core.LeaderTiers{LogStart: logStart.Offset, LocalStart: local.Offset, LastTiered: last.Offset}
	required = tiers.Required(at.Offset)
	for _, offset := range tiers.Candidates(at.Offset, s.client.FromLastTiered.Load()) {
		record := last
		if offset != last.Offset {
			if record, err = s.recordBefore(ctx, local); err != nil {
				return nil, required, err
			}
		}
		if start, err = s.StateInHistory(ctx, tier, record); err == nil {
			start.LogStart = logStart.Offset
			epochEnd := func(e kafka.LeaderEpoch) (kafka.EpochOffset, error) { return s.epochEnd(ctx, e) }
			if err := start.CompleteEpochs(logStart.Epoch, epochEnd); err != nil {
				return nil, required, err
			}
			// A leader that has raised its log start offset in the meantime no longer knew the first epochs.
			if current, err := s.start(ctx, listoffsets.Earliest); err != nil || current.Offset != logStart.Offset {
				return nil, required, cmp.Or(err, errStartMoved)
			}
			return start, required, s.announce(ctx, at, replicaLog, logStart.Offset)
		}
	}
	return nil, required, err
}

// recordBefore returns the offset and epoch of the leader's record before the given one.
func (s *Source) recordBefore(ctx context.Context, next kafka.EpochOffset) (kafka.EpochOffset, error) {
	record := kafka.EpochOffset{Epoch: next.Epoch, Offset: next.Offset - 1}
	if next.Epoch <= 0 {
		return record, nil
	}
	previous, err := s.epochEnd(ctx, next.Epoch-1)
	if previous.Offset > record.Offset {
		record.Epoch = previous.Epoch
	}
	return record, err
}

// StateInHistory returns the state at the end of the remote segment that holds a record of the leader. It fails unless the segment ends within the leader's
// history.
func (s *Source) StateInHistory(ctx context.Context, tier Tier, record kafka.EpochOffset) (*storage.RemoteStart, error) {
	start, lastEpoch, err := tier.StateAfter(ctx, record)
	if err != nil {
		return nil, err
	}
	leader, err := s.epochEnd(ctx, lastEpoch)
	if err != nil {
		return nil, err
	}
	if !core.InHistory(kafka.EpochOffset{Epoch: lastEpoch, Offset: start.End}, leader) {
		return nil, fmt.Errorf("a remote segment of %s ends at offset %d in leader epoch %d, which is not in the leader's history",
			s.partition.Name(), start.End, lastEpoch)
	}
	return &start, nil
}

// announce reports the replica's current position to the leader process that supplied the starting point. Otherwise the first fetch that this process
// receives could claim records that it never sent, which it would take as proof that it has lost records (core.Leader.ProvesLoss).
func (s *Source) announce(ctx context.Context, at core.FetchRequest, replicaLog *storage.Log, logStart kafka.Offset) error {
	if replicaLog == nil {
		return nil
	}
	if at.Offset < logStart {
		at.Offset, at.LastEpoch = logStart, kafka.NoEpoch
	}
	p, err := s.fetchUpTo(ctx, at, replicaLog, 0, 1)
	switch {
	case err != nil:
		return err
	case p.DivergingEpoch.Epoch >= 0:
		return ErrDiverged
	case errcode.Code(p.ErrorCode) == errcode.OffsetMovedToTieredStorage:
		return nil
	default:
		return errcode.Code(p.ErrorCode).Err()
	}
}
