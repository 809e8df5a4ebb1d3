package storage

import (
	"fmt"
	"slices"

	"kvorum/broker/deletion"
	"kvorum/broker/storage/tier"
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
)

// Retention takes three steps. SelectExpired finds what has expired, the owner obtains a deletion.Permit, and Expire deletes what the permit still covers.
// DeleteOldSegments removes only what needs no permit.
//
// These functions rename the files to .deleted and return their paths. The caller deletes them later. If a crash brings segments back, Open
// removes them again.

// DeleteOldSegments removes the segments below the proven log start offset.
//
// A tiered log also applies the local limits to the segments that are in remote storage, and retains its log start offset. If its topic is no longer
// tiered, ordinary retention resumes with the check after the one that expires the remote records.
func (l *Log) DeleteOldSegments(nowMs int64) ([]string, error) {
	l.tiering.flushCopied()
	l.appending.Lock()
	defer l.appending.Unlock()
	if l.check() != nil {
		return nil, nil // The failure has already been reported.
	}
	if err := l.tiering.leave(); err != nil {
		return nil, l.fail(err)
	}
	if !l.tiering.IsLocal() {
		return l.tiering.applyLocalRetention(nowMs)
	}
	return l.deleteLocalSegments(l.countProven(*l.segments.Load()))
}

// countProven returns the number of segments that lie entirely below the proven log start offset.
func (l *Log) countProven(all []*segment) int { return max(floor(all, l.deletions.ProvenStart()), 0) }

// selection identifies the conditions under which records were selected for deletion.
type selection struct {
	policy      deletion.Policy
	atMs        int64
	truncations int64
}

func (l *Log) newSelection(nowMs int64) selection {
	return selection{l.Config().Retention(), nowMs, l.truncations.Load()}
}

// Policy returns the policy under which the records were selected.
func (s selection) Policy() deletion.Policy { return s.policy }

// stands reports whether a selection still applies. A permit confirms only the config that the log has when the permit arrives.
func (l *Log) stands(s selection) bool {
	return l.check() == nil && (s == l.newSelection(s.atMs) || planted.Is(planted.DeleteOutdatedSelection))
}

// Expiry is a selection of expired records.
type Expiry struct {
	selection
	end kafka.Offset // end of the expired segments, or 0
	// claim is the unproven log start offset of another replica, or 0.
	claim kafka.Offset
	// remotePrefix is true if the log has remote records that only its retention can remove.
	remotePrefix bool
	// misdated holds the arrivals that are in the future, which only a second clock can correct.
	misdated []misdated
}

// SelectExpired selects the segments that retention no longer covers, and the pending claim of another replica. It never selects records at or above the
// high watermark. ok is false if there is nothing to obtain a permit for.
func (l *Log) SelectExpired(nowMs int64) (x Expiry, ok bool, err error) {
	l.appending.Lock()
	defer l.appending.Unlock()
	if l.check() != nil {
		return Expiry{}, false, nil
	}
	x.selection = l.newSelection(nowMs)
	x.remotePrefix = (x.policy.Ms >= 0 || x.policy.Bytes >= 0) && l.tiering.State() == tier.Stranded
	x.claim, x.misdated = l.deletions.claim, l.findMisdated(nowMs)
	if _, x.end, err = l.findExpired(x.policy, l.LogEnd(), nowMs); err != nil {
		return Expiry{}, false, l.searchFailed(err)
	}
	return x, x.end > 0 || x.claim > 0 || x.remotePrefix || len(x.misdated) > 0, nil
}

// findExpired returns the number of leading segments that have expired and end at or before upTo, and the offset at which they end. It returns 0 for both
// if none has, or if the log may be tiered. l.appending must be held.
func (l *Log) findExpired(policy deletion.Policy, upTo kafka.Offset, nowMs int64) (n int, end kafka.Offset, err error) {
	all := *l.segments.Load()
	proven, limit := l.countProven(all), l.countCommitted(all)
	if upTo < l.LogEnd() {
		limit = min(limit, floor(all, upTo))
	}
	if !l.tiering.IsLocal() || limit <= proven {
		return 0, 0, nil
	}
	if n, err = policy.CountExpired(segmentAges{l, all[proven:]}, limit-proven, nowMs); n == 0 || err != nil {
		return 0, 0, err
	}
	if n += proven; n == len(all) {
		return n, l.LogEnd(), nil
	}
	return n, all[n].base, nil
}

// segmentAges implements deletion.Segments.
type segmentAges struct {
	l   *Log
	all []*segment
}

func (s segmentAges) Len() int                       { return len(s.all) }
func (s segmentAges) Bytes(i int) int64              { return s.all[i].size.Load() }
func (s segmentAges) WrittenMs(i int) (int64, error) { return s.l.lastWritten(s.all[i]) }

// RetentionBlocked reports whether a future timestamp in the oldest local segment stops the time limit. A leader with a fast clock writes such timestamps
// into transaction markers, where they outlast the correction of the clock.
func (l *Log) RetentionBlocked(nowMs int64) (bool, error) {
	l.appending.Lock()
	defer l.appending.Unlock()
	all, c := *l.segments.Load(), l.Config()
	all, policy := all[l.countProven(all):], c.Retention()
	local := c.Tiered && !c.CopyDisabled && !c.Held
	if local {
		all, policy.Ms = all[max(floor(all, l.LogStart()), 0):], c.LocalRetentionMs
	}
	if l.check() != nil || policy.Ms < 0 || sizeOf(all) == 0 {
		return false, nil
	}
	writtenMs, err := l.lastWritten(all[0])
	if err != nil {
		return false, l.searchFailed(err)
	}
	if local { // See localAge.
		writtenMs = min(writtenMs, all[0].arrival.ms.Load())
	}
	return policy.BlockedBy(writtenMs, nowMs), nil
}

// Expire deletes the selected records that have also expired at the time of the permit (UnifiedLog.deleteOldSegments). It does nothing if the log's config
// has changed since the selection. The log start offset advances first, so that no reader is directed to a segment that is being removed.
func (l *Log) Expire(x Expiry, permit deletion.Permit) ([]string, error) {
	if len(x.misdated) > 0 && (permit.Confirmed || permit.Customary) {
		l.redate(x.misdated, max(x.atMs, permit.NowMs+permit.MaxLagMs))
	}
	permit.NowMs = min(permit.NowMs, x.atMs)
	paths, err := l.expireSegments(x, permit)
	if err == nil && x.claim > 0 && permit.Confirmed {
		err = l.decideClaim(x, permit)
	}
	return paths, err
}

func (l *Log) expireSegments(x Expiry, permit deletion.Permit) ([]string, error) {
	l.appending.Lock()
	defer l.appending.Unlock()
	if !l.stands(x.selection) {
		return nil, nil
	}
	if x.remotePrefix && permit.Confirmed {
		return nil, l.tiering.expireStranded(permit.NowMs)
	}
	n, end, err := l.findExpired(x.policy, x.end, permit.NowMs)
	if err != nil {
		return nil, l.searchFailed(err)
	}
	if n == 0 {
		return nil, nil
	}
	if n == len(*l.segments.Load()) {
		if _, err := l.roll(end, x.atMs); err != nil {
			return nil, l.fail(fmt.Errorf("roll log %s: %w", l.options.Partition, err))
		}
	}
	if err := l.deletions.expireBelow(end, x.policy, permit); err != nil {
		return nil, err
	}
	return l.deleteLocalSegments(n)
}

// decideClaim advances the log start offset to a claim if all records below it have expired, and otherwise records that the log retains them. The claim is
// usually inside the first segment, because the segments of replicas end at different offsets.
func (l *Log) decideClaim(x Expiry, permit deletion.Permit) error {
	young := noRecord
	if x.policy.Ms >= 0 && l.tiering.IsLocal() {
		var err error
		if young, err = l.firstUnexpired(x.claim, x.policy, permit.NowMs); err != nil {
			return err
		}
	}
	l.appending.Lock()
	defer l.appending.Unlock()
	if !l.stands(x.selection) || x.claim != l.deletions.claim {
		return nil
	}
	expired, err := l.expiredBelow(x.claim, x.policy, young.Offset, permit.NowMs)
	switch {
	case err != nil:
		return l.searchFailed(err)
	case expired:
		return l.deletions.expireBelow(x.claim, x.policy, permit)
	}
	l.deletions.retains.Store(int64(x.claim))
	return nil
}

// expiredBelow reports whether all records below an offset have expired. young is the first record that the time limit retains, or NoOffset. l.appending
// must be held.
func (l *Log) expiredBelow(at kafka.Offset, policy deletion.Policy, young kafka.Offset, nowMs int64) (bool, error) {
	if !l.tiering.IsLocal() { // Only the leader's remote retention knows the remote records.
		return false, nil
	}
	if later, err := l.sizeFrom(at); err != nil || policy.ExceededBy(later) {
		return err == nil, err
	}
	if policy.Ms < 0 || young != kafka.NoOffset && young < at {
		return false, nil
	}
	all := *l.segments.Load()
	for _, s := range all[:floor(all, at-1)+1] { // The search for young has skipped the records whose age is unknown.
		t, err := l.timeOf(s)
		if err != nil || (t.Timestamp < 0 || s.unread != nil) && !policy.TooOld(s.arrival.ms.Load(), nowMs) {
			return false, err
		}
	}
	return true, nil
}

// VisibleSize returns the size of the local batches from the log start offset on.
func (l *Log) VisibleSize() (int64, error) {
	l.appending.Lock()
	defer l.appending.Unlock()
	if err := l.check(); err != nil {
		return 0, err
	}
	return l.sizeFrom(l.LogStart())
}

// sizeFrom returns the size of the local batches that end after an offset. l.appending must be held.
func (l *Log) sizeFrom(at kafka.Offset) (int64, error) {
	all := *l.segments.Load()
	first := floor(all, at)
	size := sizeOf(all[first+1:])
	if first < 0 || at >= l.LogEnd() { // An empty segment may have no file.
		return size, nil
	}
	h, found, err := all[first].find(at)
	if found {
		size += all[first].size.Load() - h.Position
	}
	return size, err
}

// deleteLocalSegments removes the first n segments of a log that is not tiered. l.appending must be held.
func (l *Log) deleteLocalSegments(n int) ([]string, error) {
	if n == 0 {
		return nil, nil
	}
	paths, err := l.deleteFirst(n)
	if err != nil {
		return paths, l.fail(fmt.Errorf("delete segments of %s: %w", l.options.Partition, err))
	}
	return paths, nil
}

// countCommitted returns the number of segments that retention may delete. These are the segments that lie entirely below the high watermark, except
// for an empty active segment.
func (l *Log) countCommitted(all []*segment) int {
	hw, last := l.HighWatermark(), len(all)-1
	n := 0
	for n < last && all[n+1].base <= hw {
		n++
	}
	if n == last && l.LogEnd() <= hw && all[last].size.Load() > 0 {
		n++
	}
	return n
}

// lastWritten returns the largest timestamp of a segment, or its arrival if that is later.
func (l *Log) lastWritten(s *segment) (int64, error) {
	t, err := l.timeOf(s)
	return max(t.Timestamp, s.arrival.ms.Load()), err
}

// deleteFirst removes the first n segments from the log. At least one segment must remain. The log start offset does not change.
// l.appending must be held.
func (l *Log) deleteFirst(n int) ([]string, error) {
	all := *l.segments.Load()
	// If a crash brought back a segment without its last records, recovery would truncate the log there.
	if err := l.dir.releaseWAL(); err != nil {
		return nil, err
	}
	// Retention must free space even if the manifest cannot change. A crash before the next flush then causes a needless repair at worst.
	l.dir.manifest.SetRemovedEnd(all[n].base)
	l.dir.unlist(all[:n]...)
	if err := unlessExhausted(l.dir.commit()); err != nil {
		return nil, err
	}
	kept := slices.Clone(all[n:])
	l.segments.Store(&kept)
	paths, err := markDeleted(all[:n])
	if err != nil {
		return paths, err
	}
	err = l.snapshots.drop(0, kept[0].base)
	if l.dir.manifest.Unsaved() {
		l.RequestFlush()
	}
	return paths, err
}
