package replica

import (
	"kvorum/broker/replica/core"
	"kvorum/broker/replica/follower"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// position returns the log end offset, the high watermark and the last epoch of the log. It excludes records whose flush has failed.
func (p *Partition) position() core.Position { return follower.PositionOf(p.Log()) }

// NextFetch returns what this follower requests from its leader next. It returns false if there is nothing to fetch until the image changes, because this
// broker is the leader, the partition has no leader or is offline, or the leader knows a newer epoch.
func (p *Partition) NextFetch() (follower.Request, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.follower == nil || p.gone != nil {
		return follower.Request{}, false
	}
	ask, ok := p.follower.NextFetch(p.position())
	// A recopy starts a later epoch than 0, so this makes the leader report a divergence if its log starts below this empty one.
	if ask.LastEpoch == kafka.NoEpoch && ask.Offset > 0 && p.mayHaveBeenRecopied() {
		ask.LastEpoch = 0
	}
	stale := p.follower.Stale()
	full := stale || !p.Log().HasSpaceFor(storage.Followers, 0) || p.reassignmentLacksSpace(p.follower)
	return follower.Request{FetchRequest: ask, Full: full, Stale: stale}, ok
}

// ApplyResponse applies the response to a fetch request to the log. records may end with a partial batch, and is not retained. On return the records are in
// the page cache, and the caller must call Flush before the next fetch. It returns false, and does nothing, if the response belongs to an outdated request.
// The error is a protocol error.
func (p *Partition) ApplyResponse(requested core.FetchRequest, a core.FetchResponse, records []byte) (bool, error) {
	p.role.RLock()
	change, ok := p.decide(requested, a)
	if ok && (change.Truncate || change.Restart) { // A truncation waits for all readers of the log, but an append does not.
		// Setting records aside can take a long time, so it happens without the role lock. Only this fetcher changes the log during the epoch, and the
		// second decision rejects the response if the epoch has changed in between.
		l := p.Log() // A repair may replace the log once the lock is released.
		p.role.RUnlock()
		if err := p.rebuild.PreserveTruncated(l, requested.LeaderEpoch, change); err != nil {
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
	if p.rebuild.Changed(requested.LeaderEpoch, change, err); err != nil {
		return true, p.owner.failed(p, err)
	}
	return true, nil
}

// decide asks the follower core what to do with a fetch response.
func (p *Partition) decide(requested core.FetchRequest, a core.FetchResponse) (core.LogChange, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.follower == nil || p.gone != nil {
		return core.LogChange{}, false
	}
	return p.follower.HandleResponse(requested, a, p.position(), p.epochEnd)
}

func (p *Partition) epochEnd(epoch kafka.LeaderEpoch) kafka.EpochOffset {
	return follower.EpochEndsOf(p.Log())(epoch)
}

// do carries out the core's decision. The caller must hold role.
func (p *Partition) do(d core.LogChange, records []byte) error {
	l := p.Log()
	before := l.LogEnd()
	err := follower.ApplyChange(l, d, records, p.owner.clock.Now().UnixMilli(), func() {
		if d.Restart || d.Truncate {
			p.rebuild.Truncated()
			p.owner.logger.Info("follower truncated its log to match the leader", "partition", p.name, "from", before, "to", l.LogEnd())
		}
		p.followerLogChanged(len(records), d.HighWatermark, d.Restart || d.Truncate)
	})
	if d.Rebuild {
		if l.Deletions().Note().Overcompacted() || d.Note == nil {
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

// followerLogChanged notifies the readers of this follower that the log has changed. The high watermark decreases only if the log was truncated.
func (p *Partition) followerLogChanged(bytes int, highWatermark kafka.Offset, truncated bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.uncommittedBytes += int64(bytes)
	if highWatermark > p.Log().HighWatermark() || truncated {
		p.setHighWatermark(highWatermark)
	}
}
