package replica

import (
	"cmp"
	"context"
	"time"

	backgroundcore "kvorum/broker/background/core"
	"kvorum/broker/internal/loop"
	"kvorum/broker/repair"
	"kvorum/broker/replica/core"
	"kvorum/broker/replica/follower"
	"kvorum/broker/storage"
	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol/errcode"
)

// This file connects a replica to tiered storage. A replica is in one of three cases:
//
//   - Its log is not tiered. All records are local, and only Tier.Reconsider is called, because the topic may have been tiered before.
//   - Its log is tiered, and the broker has a bucket (Partition.tiered). The offsets below the local start offset are read through the Tier.
//   - Its topic is tiered, and the broker has no bucket (Partition.refused). The replica could neither serve those offsets nor apply retention to them,
//     so it stays offline until the topic is no longer tiered or the broker restarts with a bucket.

// Tier is the remote tier of one partition. It is implemented by replicatier.Replica. Only Reconsider may be called if HasBucket is false.
type Tier interface {
	follower.Tier
	HasBucket() bool
	// Read returns the records that have already been downloaded, and never waits for the bucket. The caller must hold role. Unless retryFrom is
	// kafka.NoOffset, the caller must read the log again from that offset, which may be in either tier.
	Read(core.RemoteRead) (records []byte, aborted []storage.AbortedTransaction, retryFrom kafka.Offset, err error)
	// OffsetForTimestamp and OffsetOfMaxTimestamp are like the methods of storage.Log, but search both tiers.
	OffsetForTimestamp(ctx context.Context, timestampMs int64) (storage.TimestampOffset, error)
	OffsetOfMaxTimestamp(ctx context.Context) (storage.TimestampOffset, error)
	// CopiedEnd returns the offset after the last remote record, or kafka.NoOffset if none is known.
	CopiedEnd() kafka.Offset
	// RepairSource returns the bucket as a source for the repair of corrupt ranges.
	RepairSource() repair.Source
	// Reconsider is called when the partition's role or config may have changed. The caller must not hold mu.
	Reconsider()
}

// Tier returns what Config.Tier has returned for the partition.
func (p *Partition) Tier() Tier { return p.tier }

// TuneRemote applies the dynamic broker configs of tiered storage.
func (ps *Partitions) TuneRemote(t config.RemoteTuning) {
	ps.remoteTuning.Store(&t)
	ps.client.FromLastTiered.Store(t.FollowerFromLastTiered)
}

// tiered reports whether the partition's log, or a copy of it, may have records in remote storage.
func (p *Partition) tiered(l *storage.Log) bool {
	return p.tier != nil && p.tier.HasBucket() && l.Config().Tiered
}

func (p *Partition) reconsiderTier() {
	if p.tier != nil {
		p.tier.Reconsider()
	}
}

// readRecords reads the range of r from the tier that has its first offset. The local read determines the tier, because local retention could delete
// the segment after any earlier check (KAFKA-16073). The caller must hold role.
func (p *Partition) readRecords(o *FetchOptions, r *FetchResult, maxBytes int, minOne bool) (err error) {
	for {
		if o.readLimit() == toLastStable {
			r.Records, r.Aborted, err = p.Log().ReadCommitted(r.from, maxBytes, r.upTo, minOne)
		} else {
			r.Records, err = p.Log().Read(r.from, maxBytes, r.upTo, minOne)
		}
		r.Records.Rechecked = o.isFollower()
		if r.Remote = movedToRemote(err); !r.Remote || o.isFollower() {
			return err
		}
		if !p.tiered(p.Log()) { // OFFSET_MOVED_TO_TIERED_STORAGE is fatal to consumers.
			return errcode.New(errcode.ReplicaNotAvailable, "offset %d of partition %s is in remote storage, but tiered storage is disabled", r.from, p.name)
		}
		if o.ForClient && p.pause(r, backgroundcore.Flow{Kind: backgroundcore.RemoteRead}) {
			r.Download = &core.Download{Active: true} // A pause is no reason to evict unread chunks.
			return nil
		}
		r.Download = new(core.Download)
		records, aborted, retryFrom, err := p.tier.Read(core.RemoteRead{
			Offset: r.from, UpTo: r.upTo, MaxBytes: maxBytes, MinOne: minOne, Committed: o.readLimit() == toLastStable,
			Peek: o.Peek, Download: r.Download, Wake: p.remoteProgressed,
		})
		if records != nil {
			r.Records, r.Aborted = storage.MemorySlice(records), aborted
		}
		if err != nil || retryFrom == kafka.NoOffset {
			return err
		}
		r.from = retryFrom
	}
}

// startDownloads starts the downloads that a pass over the partitions of a fetch has found to be necessary.
func startDownloads(o *FetchOptions, pass *readPass, results []FetchResult) {
	if !pass.remote || o.CallerStartsDownloads {
		return
	}
	var downloads []*core.Download
	for i := range results {
		if d := results[i].Download; d != nil {
			downloads = append(downloads, d)
		}
	}
	core.StartDownloads(downloads)
}

func movedToRemote(err error) bool {
	return err != nil && errcode.CodeOf(err) == errcode.OffsetMovedToTieredStorage
}

// remoteProgressed wakes the fetches that wait for a remote read of the partition or for the end of a pause. The partition remains idle for other followers.
func (p *Partition) remoteProgressed() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.changes++
	p.fetches.remoteProgressed()
}

// ReadEitherTier is like ReadLog, but waits up to maxWait for records that are only in remote storage.
func (p *Partition) ReadEitherTier(ctx context.Context, from kafka.Offset, maxBytes int, maxWait time.Duration) (storage.Slice, error) {
	if s, err := p.ReadLog(from, maxBytes); !movedToRemote(err) {
		return s, err
	}
	o := FetchOptions{Replica: Consumer, BrokerEpoch: kafka.NoBrokerEpoch, MinBytes: 1, MaxBytes: maxBytes, MaxWait: maxWait}
	r := p.owner.Fetch(ctx, o, []FetchPartition{{
		TopicPartition: p.name, TopicID: p.topicID, Offset: from, LogStart: kafka.NoOffset, MaxBytes: maxBytes, LeaderEpoch: kafka.NoEpoch, LastEpoch: kafka.NoEpoch,
	}}, nil)[0]
	if r.Err == nil && r.Records.Len() == 0 {
		r.Err = errcode.New(errcode.RequestTimedOut, "remote storage did not return offset %d of partition %s within %v", from, p.name, maxWait)
	}
	return r.Records, r.Err
}

// OffsetLookup is a query for ListRemoteOffsets. Done receives its result, and may be called concurrently for different lookups.
type OffsetLookup struct {
	Partition *Partition
	Query     OffsetQuery
	Done      func(OffsetResult, error)
}

// NeedsRemote reports whether ListOffset may have to wait for the bucket.
func (p *Partition) NeedsRemote(q OffsetQuery) bool {
	l := p.Log()
	return (q.TimestampMs >= 0 || q.TimestampMs == MaxTimestamp) && l != nil && p.tiered(l)
}

// ListRemoteOffsets performs several lookups at a time and waits for all of them. If timeout is not positive,
// remote.list.offsets.request.timeout.ms applies.
func (ps *Partitions) ListRemoteOffsets(ctx context.Context, timeout time.Duration, lookups []OffsetLookup) {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(max(timeout, 0), ps.remoteTuning.Load().ListOffsetsTimeout, defaultListOffsetsTimeout))
	defer cancel()
	loop.ForEach(lookups, appliers, func(l OffsetLookup) { l.Done(l.Partition.ListOffset(ctx, l.Query)) })
}

// defaultListOffsetsTimeout applies until TuneRemote is called.
const defaultListOffsetsTimeout = 30 * time.Second

// tieredOffset returns the result for LatestTiered and EarliestPendingUpload.
func (p *Partition) tieredOffset(which int64) OffsetResult {
	l := p.Log()
	if !p.tiered(l) {
		return noOffsetResult
	}
	switch end, start := p.tier.CopiedEnd(), l.LogStart(); {
	case end != kafka.NoOffset && which == LatestTiered:
		return offsetIn(l, end-1)
	case end != kafka.NoOffset:
		return offsetIn(l, end)
	case which == EarliestPendingUpload && l.FirstSegmentBase() <= start:
		return offsetIn(l, start)
	default:
		return noOffsetResult
	}
}

// search looks up a record by timestamp in all tiers of the log.
func (p *Partition) search(ctx context.Context, timestampMs int64) (storage.TimestampOffset, error) {
	l := p.Log()
	switch tiered := p.tiered(l); {
	case tiered && timestampMs == MaxTimestamp:
		return p.tier.OffsetOfMaxTimestamp(ctx)
	case tiered:
		return p.tier.OffsetForTimestamp(ctx, timestampMs)
	case timestampMs == MaxTimestamp:
		return l.OffsetOfMaxTimestamp()
	default:
		return l.OffsetForTimestamp(timestampMs)
	}
}

// AdvanceLogStart raises the log start offset for remote retention. It fails unless this broker is the leader in the given epoch. On return the log
// start offset is durable, even if it did not move. Followers adopt it with their next fetch.
func (p *Partition) AdvanceLogStart(epoch kafka.LeaderEpoch, to kafka.Offset) error {
	p.role.RLock()
	defer p.role.RUnlock()
	if err := p.CheckLeader(epoch); err != nil {
		return err
	}
	if err := p.Log().Deletions().AdvanceDurably(to); err != nil {
		return p.owner.failed(p, err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.changed()
	return nil
}

// BootstrapTier implements follower.Replica.
func (p *Partition) BootstrapTier() follower.Tier { return p.tierOf(p.Log()) }

// tierOf returns nil unless tiered holds.
func (p *Partition) tierOf(l *storage.Log) follower.Tier {
	if !p.tiered(l) {
		return nil
	}
	return p.tier
}

// RestartFromRemote restarts a follower's log, unless the epoch or the log has changed since the fetch request. Nothing is set aside, because the
// records that it removes from the disk are in remote storage.
func (p *Partition) RestartFromRemote(requested core.FetchRequest, start storage.RemoteStart) error {
	p.role.Lock()
	defer p.role.Unlock()
	p.mu.Lock()
	ok := p.follower != nil && p.gone == nil && p.follower.MayRestartAt(requested, p.position(), start.End)
	p.mu.Unlock()
	if !ok {
		return nil
	}
	if err := p.Log().Tiering().Restart(start); err != nil {
		return err
	}
	p.rebuild.Truncated()
	p.followerLogChanged(0, start.End, true)
	p.owner.logger.Info("follower restarted its log after a remote segment", "partition", p.name, "log_start", start.LogStart, "local_start", start.End)
	return nil
}

// errTiered is the response to every request for a replica of a tiered topic while this broker has tiered storage disabled.
var errTiered = errcode.New(errcode.KafkaStorageError, "the topic has remote.storage.enable=true, but tiered storage is disabled on this broker")

// refuseTiered takes a replica of a tiered topic offline without changing its files. It assigns the replica to the lost directory, so that the
// controllers remove it from the ISR and elect another leader immediately. The caller must hold openMu.
func (p *Partition) refuseTiered(a assignment, im *image.Image) {
	if p.refused() {
		return
	}
	p.stop(errTiered)
	p.wasRefused = true
	p.owner.logger.Error("replica is offline; set kvorum.remote.storage.url and restart the broker", "partition", p.name, "error", errTiered)
	if a.state.Directory(p.owner.self) != kafka.DirectoryLost && !im.MetadataVersion().Before(image.MV37IV2) {
		p.owner.dirAssignments.assign(p, kafka.DirectoryLost)
	}
}

// refused reports whether the replica is offline because its topic is tiered.
func (p *Partition) refused() bool { return isRefusal(p.fault()) }

func isRefusal(fault error) bool {
	return fault == error(errTiered) //nolint:errorlint // errors.Is would match every error with the same code.
}

// endRefusal allows a replica that refuseTiered took offline to take a role again. The caller must hold openMu.
func (p *Partition) endRefusal() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if isRefusal(p.gone) {
		p.gone = nil
	}
}

// applyTiering takes an open replica offline if its topic has become tiered, and brings a replica back if its topic no
// longer is.
func (ps *Partitions) applyTiering(p *Partition, im *image.Image, set *settings) {
	tiered := set.of(p.name.Topic).log.TieringUnavailable
	if tiered == p.refused() {
		return
	}
	p.openMu.Lock()
	defer p.openMu.Unlock()
	p.openAndApply(p.pendingIn(im, set))
	if dir, ok := ps.dirs.DirectoryOf(p.name); ok && !tiered && !im.MetadataVersion().Before(image.MV37IV2) {
		ps.dirAssignments.assign(p, dir) // The image may not show the assignment to the lost directory yet.
	}
}
