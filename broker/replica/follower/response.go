package follower

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/deletion"
	"kvorum/broker/repair"
	"kvorum/broker/replica/core"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// minFetchVersion is the first Fetch version that identifies topics by ID. Every release that can share a cluster with this one supports it.
const minFetchVersion = 13

// outOfRange is a partition whose fetch has failed with OFFSET_OUT_OF_RANGE, with the leader's note from that response.
type outOfRange struct {
	state *fetchState
	note  *deletion.Note
}

// flush flushes the replicas of a response that arrived at the given time, and notes how long the disk has delayed the next fetch. The leader excuses that
// delay, so it does not count if the disk is degraded.
func (f *fetcher) flush(replicas []Replica, arrived time.Time) {
	before := longDiskOperations(replicas)
	f.set.flush(replicas) // After a failure, the next fetch requests the records again, and the offline log rejects them.
	took := f.client.Clock.Now().Sub(arrived)
	if longDiskOperations(replicas) > before {
		took = 0
	}
	f.flushTimes = [2]time.Duration{f.flushTimes[1], took}
}

func longDiskOperations(replicas []Replica) (sum uint64) {
	for _, r := range replicas {
		sum += r.Log().LongDiskOperations()
	}
	return sum
}

// processResponse passes each partition of a response to its replica. An error applies to the whole connection.
func (f *fetcher) processResponse(ctx context.Context, response *kmsg.FetchResponse) error {
	if response.Version < minFetchVersion {
		return fmt.Errorf("the leader supports Fetch only up to version %d, but version %d is required", response.Version, minFetchVersion)
	}
	var outside []outOfRange
	var unflushed []Replica
	var reports []kmsg.Request
	records, start := false, f.client.Clock.Now()
	for i := range response.Topics {
		t := &response.Topics[i]
		for j := range t.Partitions {
			p := &t.Partitions[j]
			records = records || len(p.RecordBatches) > 0
			l := f.states[partitionKey{t.TopicID, kafka.PartitionID(p.Partition)}]
			switch {
			case l == nil || !f.session.Contains(&l.entry): // not requested, or removed from the session since
			case errcode.Code(p.ErrorCode) == errcode.OffsetOutOfRange:
				outside = append(outside, outOfRange{l, core.NoteIn(&p.UnknownTags)})
			default:
				gaps := core.GapsIn(&response.UnknownTags, &p.UnknownTags)
				if f.processPartition(ctx, l, p, gaps); l.rejected(p.RecordBatches) && hasInvalidBatch(p.RecordBatches, l.sent().FetchRequest, gaps) {
					reports = append(reports, f.corruptionReport(l, len(p.RecordBatches)))
				}
				if l.partition.Log().FlushDue() {
					unflushed = append(unflushed, l.partition)
				}
			}
		}
	}
	unflushed = append(unflushed, f.truncateDiverged()...)
	if records {
		f.keepPolling()
	}
	if len(unflushed) > 0 {
		f.flush(unflushed, start)
	}
	for _, o := range outside { // handled last, because another request reuses the response buffer
		if err := f.handleOutOfRange(ctx, o.state, o.note); err != nil {
			return err
		}
	}
	for _, report := range reports {
		if _, err := f.send(ctx, report); err != nil {
			return err
		}
	}
	return nil
}

// rejected reports whether the replica has failed to append fetched records. It ignores a partial batch and a later leader epoch without an error.
func (l *fetchState) rejected(records []byte) bool {
	return len(records) > 0 && (l.failures > 0 || l.partition.Log().LogEnd() == l.sent().Offset)
}

// hasInvalidBatch reports whether fetched records are corrupt, out of order, from a later leader epoch or after an unexplained gap. Apache Kafka may end them
// with a partial batch, but never starts with one.
func hasInvalidBatch(records []byte, sent core.FetchRequest, gaps core.Gaps) bool {
	next := sent.Offset
	for v, err := range batch.All(records) {
		if err != nil {
			return next == sent.Offset || !errors.Is(err, batch.ErrShort)
		}
		if v.CheckCRC() != nil || v.BaseOffset() < next || v.Epoch() > sent.LeaderEpoch || gaps.Known && v.BaseOffset() > max(next, gaps.SparseEnd) {
			return true
		}
		next = v.EndOffset()
	}
	return false
}

// corruptionReport returns the request that makes the leader verify the records that it has sent without checking them.
func (f *fetcher) corruptionReport(l *fetchState, bytes int) kmsg.Request {
	if l.failures == 1 {
		f.logger.Error("received corrupt records from the leader", "partition", l.partition.Name(), "offset", l.sent().Offset)
	}
	return repair.NewRangeRead(l.partition.TopicID(), l.partition.Name(), l.sent().Offset, bytes)
}

// processPartition passes one partition's response to its replica (AbstractFetcherThread.processFetchRequest in Apache Kafka). An error delays only
// that partition.
func (f *fetcher) processPartition(ctx context.Context, l *fetchState, p *kmsg.FetchResponseTopicPartition, gaps core.Gaps) {
	a := ResponseOf(p)
	a.Gaps = gaps
	code := errcode.Code(p.ErrorCode)
	if tier := l.partition.BootstrapTier(); tier != nil {
		if reason := f.bootstrapReason(l, a, code == errcode.OffsetMovedToTieredStorage); reason != core.NoBootstrap {
			f.startBootstrap(ctx, l, tier, reason)
			return
		}
	}
	switch code {
	case errcode.None:
	case errcode.FencedLeaderEpoch:
		a.Fenced = true
	default:
		// The leader may not know of its election or of this replica yet, or it may have lost its leadership or dropped this replica. In the latter case, a
		// later image tells this broker too.
		f.logger.Debug("partition fetch failed", "partition", l.partition.Name(), "error", code.Err())
		f.backOff(l)
		return
	}
	if a.Diverging.Epoch != kafka.NoEpoch {
		f.diverged = append(f.diverged, &divergence{state: l, response: a})
		return
	}
	f.client.Throttle.Count(l.partition.Name(), len(p.RecordBatches))
	if a.Records && (l.sent().Stale || !l.partition.HasSpaceToFollow(len(p.RecordBatches))) {
		f.applyWithoutRecords(l, a)
		return
	}
	if f.applyToReplica(l, a, p.RecordBatches) {
		f.set.bytesIn.Add(int64(len(p.RecordBatches)))
		f.pace(l, p.RecordBatches, a.HighWatermark)
	}
}

// diskFullBackoff is how long a replica on a full disk pauses after it had to discard fetched records. The leader sends one batch however few bytes are
// requested. The pause also delays the deletion of records that the leader has deleted.
const diskFullBackoff = time.Second

// applyWithoutRecords applies a response without its records, because the replica has no disk space or is stale. It stays at its offset and requests the
// records again. After the first such response it fetches again immediately, so that the leader learns not to wait for this replica.
func (f *fetcher) applyWithoutRecords(l *fetchState, a core.FetchResponse) {
	a.Records = false
	if f.applyToReplica(l, a, nil) && l.sent().Full {
		f.delayFor(l, diskFullBackoff)
	}
}

// applyToReplica applies a response to the replica and reports whether that succeeded.
func (f *fetcher) applyToReplica(l *fetchState, a core.FetchResponse, records []byte) bool {
	applied, err := l.partition.ApplyResponse(l.sent().FetchRequest, a, records)
	return f.noteApplied(l, a, applied, err)
}

// noteApplied updates a partition's fetch state with the result of ApplyResponse, and reports whether that has succeeded.
func (f *fetcher) noteApplied(l *fetchState, a core.FetchResponse, applied bool, err error) bool {
	if err != nil {
		f.backOff(l)
		return false
	}
	if a.Diverging.Epoch != kafka.NoEpoch || !applied && a.LogStart > l.sent().LogStart {
		f.missedOffsets = true
	}
	l.failures = 0
	f.touch(l)
	return true
}

// handleOutOfRange handles OFFSET_OUT_OF_RANGE for a replica whose log end offset is outside the leader's log.
func (f *fetcher) handleOutOfRange(ctx context.Context, l *fetchState, note *deletion.Note) error {
	leader := Source{client: f.client, partition: l.partition, epoch: l.sent().LeaderEpoch, send: f.send}
	a, err := leader.OutOfRange(ctx, note)
	if err != nil {
		return err
	}
	if !a.OutOfRange || !f.applyToReplica(l, a, nil) {
		f.backOff(l)
	}
	return nil
}
