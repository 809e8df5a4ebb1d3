package replica

import (
	"errors"
	"slices"

	"kvorum/broker/deletion"
	"kvorum/broker/replica/core"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// fetchPosition is what a fetcher requests for one partition.
type fetchPosition struct {
	core.FetchRequest
	full     bool // the follower accepts no records, because its disk is full or it is stale
	stale    bool
	maxBytes int32 // set by the fetcher
	// unflushed is true if the fetch could complete a reassignment, and must wait until the log has been flushed.
	unflushed bool
}

// position returns the log end offset, the high watermark and the last epoch of the log. It excludes records whose flush has failed.
func (p *Partition) position() core.Position { return PositionOf(p.Log()) }

// PositionOf returns the position of a follower's log or of a repair copy.
func PositionOf(l *storage.Log) core.Position {
	at := core.Position{End: l.FlushedEnd(), HighWatermark: l.HighWatermark(), LastEpoch: l.LatestEpoch(), Note: l.DeletionNote()}
	at.LogStart, at.Tiered, at.Empty = at.Note.Start, l.Config().Tiered, l.LocalStart() == l.LogEnd()
	return at
}

// nextFetch returns what this follower requests from its leader next. It returns false if there is nothing to fetch until the image changes, because this
// broker is the leader, the partition has no leader or is offline, or the leader knows a newer epoch.
func (p *Partition) nextFetch() (fetchPosition, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.follower == nil || p.gone != nil {
		return fetchPosition{}, false
	}
	ask, ok := p.follower.NextFetch(p.position())
	// A recopy starts a later epoch than 0, so this makes the leader report a divergence if its log starts below this empty one.
	if ask.LastEpoch == kafka.NoEpoch && ask.Offset > 0 && p.mayHaveBeenRecopied() {
		ask.LastEpoch = 0
	}
	stale := p.follower.Stale()
	return fetchPosition{
		FetchRequest: ask, full: stale || !p.Log().HasSpaceFor(storage.Followers, 0), stale: stale,
		unflushed: p.mustFlushToJoin(p.follower, ask, p.Log()),
	}, ok
}

// mustFlushToJoin reports whether the replica's log, or a repair copy that fetches as the replica, must be flushed before a fetch.
func (p *Partition) mustFlushToJoin(f *core.Follower, q core.FetchRequest, l *storage.Log) bool {
	state := p.owner.image.Load().Partition(p.topicID, p.name.Partition)
	awaited := state != nil && state.Reassigning() && !slices.Contains(state.ISR, p.owner.self)
	return awaited && f.MustFlushToJoin(q, l.RecoveryPoint(), p.owner.nowMs())
}

// applyResponse applies the response to a fetch request to the log. records may end with a partial batch, and is not retained. On return the records are in
// the page cache, and the caller must call Flush before the next fetch. It returns false, and does nothing, if the response belongs to an outdated request.
// The error is a protocol error.
func (p *Partition) applyResponse(requested core.FetchRequest, a core.FetchResponse, records []byte) (bool, error) {
	p.role.RLock()
	change, ok := p.decide(requested, a)
	if ok && (change.Truncate || change.Restart) { // A truncation waits for all readers of the log, but an append does not.
		// Setting records aside can take a long time, so it happens without the role lock. Only this fetcher changes the log during the epoch, and the
		// second decision rejects the response if the epoch has changed in between.
		l := p.Log() // A repair may replace the log once the lock is released.
		p.role.RUnlock()
		if err := p.owner.truncationGuard.preserveFollower(p, l, requested.LeaderEpoch, change); err != nil {
			return true, errcode.New(errcode.KafkaStorageError, "%v", err)
		}
		p.role.Lock()
		defer p.role.Unlock()
		change, ok = p.decide(requested, a)
	} else {
		defer p.role.RUnlock()
	}
	if !ok {
		return false, nil
	}
	err := p.do(change, records)
	if p.trackTruncation(requested.LeaderEpoch, change, err); err != nil {
		return true, p.owner.failed(p, err)
	}
	p.owner.truncationGuard.unblock(p)
	return true, nil
}

// decide asks the follower core what to do with a fetch response.
func (p *Partition) decide(requested core.FetchRequest, a core.FetchResponse) (core.LogChange, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.follower == nil || p.gone != nil {
		return core.LogChange{}, false
	}
	a.ReceivedMs = p.owner.nowMs()
	return p.follower.HandleResponse(requested, a, p.position(), p.epochEnd)
}

func (p *Partition) epochEnd(epoch kafka.LeaderEpoch) kafka.EpochOffset {
	return EpochEndsOf(p.Log())(epoch)
}

// EpochEndsOf returns the leader epoch lookup of a log.
func EpochEndsOf(l *storage.Log) core.EpochEnd {
	return func(epoch kafka.LeaderEpoch) kafka.EpochOffset {
		found, end := l.EpochEnd(epoch)
		return kafka.EpochOffset{Epoch: found, Offset: end}
	}
}

// do carries out the core's decision. The caller must hold role.
func (p *Partition) do(d core.LogChange, records []byte) error {
	l := p.Log()
	before := l.LogEnd()
	err := ApplyChange(l, d, records, p.owner.clock.Now().UnixMilli(), func() {
		if d.Restart || d.Truncate {
			p.owner.moves.markTruncated(p)
			p.owner.logger.Info("follower truncated its log to match the leader", "partition", p.name, "from", before, "to", l.LogEnd())
		}
		p.followerLogChanged(len(records), d.HighWatermark, d.Restart || d.Truncate)
	})
	if d.Rebuild {
		if l.DeletionNote().Overcompacted() || d.Note == nil {
			p.owner.logger.Warn("follower was compacted beyond a truncation, rebuilding it", "partition", p.name, "log_end", before)
		} else {
			p.owner.logger.Warn("follower may have missed tombstones or transaction markers, rebuilding it", "partition", p.name, "log_end", before,
				"purged_to", d.Note.Purge.End)
		}
		p.leaveISRIfOvercompacted()
		p.owner.dirs.MarkRepairNeeded()
	}
	return err
}

// appendFrom is appendTo for the records of a log that may have been compacted.
func appendFrom(l *storage.Log, source deletion.Compaction, awaited deletion.Presence, records []byte, committed kafka.Offset, nowMs int64) error {
	if err := l.InheritCompaction(source, awaited, records, committed); err != nil {
		return err
	}
	return appendTo(l, records, committed, nowMs)
}

// appendTo appends batches fetched from a leader. The first batch may start before the start of an empty log, if the leader's log start offset is
// inside that batch. The log is then restarted at the batch's base offset, and its deletions are applied again afterward
// (Partition.doAppendRecordsToFollowerOrFutureReplica in Apache Kafka). committed is the high watermark of the log that the batches were read from.
func appendTo(l *storage.Log, records []byte, committed kafka.Offset, nowMs int64) error {
	v, _, err := batch.Next(records)
	if err != nil || v.BaseOffset() >= l.LogEnd() || v.EndOffset() <= l.LogEnd() || l.LogStart() != l.LogEnd() {
		return appendBatches(l, records, committed, nowMs)
	}
	own := l.DeletionNote()
	err = l.TruncateFullyAndStartAt(v.BaseOffset())
	if err == nil {
		err = l.InheritPurge(own.Purge)
	}
	if err == nil {
		err = l.InheritCompaction(own.Compaction, deletion.Present, records, committed)
	}
	if err == nil {
		err = appendBatches(l, records, committed, nowMs)
	}
	if err == nil {
		l.SetHighWatermark(own.Start)
		_, err = l.LearnDeletions(own, deletion.FromSelf)
	}
	return err
}

func appendBatches(l *storage.Log, records []byte, committed kafka.Offset, nowMs int64) error {
	if err := l.RecordLateEpochStart(records, committed); err != nil {
		return err
	}
	for len(records) > 0 {
		n := fittingPrefix(records, int(l.Config().SegmentBytes))
		if _, err := l.AppendFollower(records[:n], nowMs); err != nil {
			return err
		}
		records = records[n:]
	}
	return nil
}

// fittingPrefix returns the length of the longest prefix of batches that fits in limit bytes, but at least one batch. One append goes into one segment, and
// the local segment size may have become smaller than the leader's.
func fittingPrefix(records []byte, limit int) int {
	if len(records) <= limit {
		return len(records)
	}
	n := 0
	for rest := records; ; {
		v, after, err := batch.Next(rest)
		if err != nil {
			return len(records) // the append reports the error
		}
		if n > 0 && n+v.Size() > limit {
			return n
		}
		n, rest = n+v.Size(), after
	}
}

// followerLogChanged notifies the readers of this follower that the log has changed. The high watermark decreases only if the log was truncated.
func (p *Partition) followerLogChanged(bytes int, highWatermark kafka.Offset, truncated bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.uncommittedBytes += int64(bytes)
	if highWatermark > p.Log().HighWatermark() || truncated {
		p.setHighWatermark(highWatermark)
	}
}

// appendablePrefix returns the prefix of fetched records that may be appended. The prefix contains only complete batches, because a leader cuts its response at
// a byte limit, and only batches with a leader epoch up to upTo (core.LogChange.UpToEpoch).
func appendablePrefix(records []byte, upTo kafka.LeaderEpoch) []byte {
	for rest := records; len(rest) > 0; {
		v, after, err := batch.Next(rest)
		switch {
		case err != nil && !errors.Is(err, batch.ErrShort):
			return records // corrupt; the append reports the details
		case err != nil || v.Epoch() > upTo:
			return records[:len(records)-len(rest)]
		}
		rest = after
	}
	return records
}
