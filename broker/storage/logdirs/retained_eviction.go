package logdirs

import (
	"cmp"
	"slices"

	"kvorum/broker/deletion"
	"kvorum/broker/storage"
	"kvorum/internal/aging"
	"kvorum/internal/diskspace"
	"kvorum/internal/kafka"
	"kvorum/internal/periodic"
	"kvorum/internal/vfs"
)

// retainedExpiry pairs a retained log with a snapshot of its expiry time, which other goroutines may change.
type retainedExpiry struct {
	*retainedEntry
	ms int64
}

// maintain makes retained logs durable, persists their remaining retention time, and deletes the logs that have expired or whose disk space
// is needed.
func (r *Retained) maintain() {
	r.savePurged()
	now := r.nowMs()
	r.mu.Lock()
	all := make([]retainedExpiry, 0, len(r.byID))
	for id, k := range r.byID {
		switch {
		case k.detaching:
		case now >= k.untilMs && deletion.MayRemoveRetained(k.promised):
			delete(r.byID, id)
			k.detaching = true
			r.deleter.addDir(k.parent, k.name, 0, 0)
			periodic.DeletedTopicExpiry.Done()
		default:
			all = append(all, retainedExpiry{k, k.untilMs})
		}
	}
	r.mu.Unlock()
	slices.SortFunc(all, func(a, b retainedExpiry) int { return cmp.Compare(a.ms, b.ms) })
	unsafe := map[*directory]int{}
	for _, k := range r.evict(all, now) {
		if k.parent.offline() != nil || !r.needsSync(k, now) {
			continue
		}
		if unsafe[k.parent]++; unsafe[k.parent] == closeConcurrency {
			_ = vfs.WriteBack(r.o.FS, k.parent.Path) // With many logs, one writeback leaves little work for the individual fsyncs.
		}
		r.sync(k, now)
	}
}

// needsSync reports whether the description of a log is not durable or out of date. Once the budget that started at now is used up, a log that is not
// about to be restored waits for a later call.
func (r *Retained) needsSync(k *retainedEntry, now int64) bool {
	r.mu.RLock()
	defer r.mu.RUnlock()
	saved := k.Synced && k.promised == k.promiseSaved && now-k.persistedMs < aging.ScaleMs(retainedPersistMs)
	saved = saved && k.parent.journal.Expectation(k.name).Sequence > 0 // An import or a crash can leave the journal without it.
	return !saved && (r.nowMs()-now < retainedSyncBudgetMs || now < k.heldUntilMs)
}

// evict deletes retained logs, earliest expiry first, until each disk has enough free space and at most maxRetained logs remain. It returns
// the remaining logs.
func (r *Retained) evict(all []retainedExpiry, now int64) (left []*retainedEntry) {
	missing := map[*diskspace.Disk]int64{}
	if len(all) > 0 && now >= r.nextEvictionMs {
		missing = r.shortfalls()
	}
	gone := 0
	for _, k := range all {
		if disk := k.parent.disk; missing[disk] <= 0 && len(all)-gone <= maxRetained || !r.evictOne(k.retainedEntry) {
			left = append(left, k.retainedEntry)
		} else {
			missing[disk] -= max(k.Size, 1)
			gone++
		}
	}
	if gone > 0 {
		r.nextEvictionMs = now + 3*r.o.Times.Probe.Milliseconds() // The freed space is not visible before then.
		r.o.Logger.Warn("deleted topic logs can no longer be restored: low on disk space or too many retained logs", "logs", gone)
	}
	return left
}

// shortfalls returns how many bytes of retained logs to delete from each disk.
func (r *Retained) shortfalls() map[*diskspace.Disk]int64 {
	missing := map[*diskspace.Disk]int64{}
	for disk := range r.disks {
		evictable := r.evictableBytes(func(dir *directory) bool { return dir.disk == disk })
		if retainedShortfall(disk.Status(), r.o.RetainedFreePercent, evictable) > 0 {
			r.deleter.deleteEarlyOn(disk) // Those files are of no use, and may be enough.
			missing[disk] = retainedShortfall(disk.Refresh(), r.o.RetainedFreePercent, evictable)
		}
	}
	return missing
}

// evictableBytes returns the size of the retained logs in the selected directories that no restore relies on.
func (r *Retained) evictableBytes(selects func(*directory) bool) (bytes int64) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	for _, k := range r.byID {
		if selects(k.parent) && deletion.MayRemoveRetained(k.promised) {
			bytes += k.Size
		}
	}
	return bytes
}

// retainedShortfall returns how many bytes of retained logs to delete from a disk that has evictable bytes of them. They go later than anything that Shortfall
// reclaims, and for a refused reservation only if they make it fit. The space of a running rewrite counts as free, because a purge cannot be undone.
func retainedShortfall(s diskspace.Status, freePercent int, evictable int64) int64 {
	free := s.Available() + s.Borrowed
	missing := max(s.Total/100*int64(freePercent), diskspace.PurgeLevel*s.NeedFree) - free
	if refused := s.NeedFree + s.Wanted - free; refused <= evictable {
		missing = max(missing, refused)
	}
	if s.State != diskspace.Enough && (s.Borrowed == 0 || s.LowOnInodes()) {
		missing = max(missing, 1)
	}
	return missing
}

// evictOne schedules a retained log for deletion, unless it is being restored or is about to be. It reports whether it did.
func (r *Retained) evictOne(k *retainedEntry) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if k.detaching || !deletion.MayRemoveRetained(k.promised) {
		return false
	}
	k.detaching = true
	delete(r.byID, retainedID{k.TopicID, k.Partition})
	r.deleter.addDir(k.parent, k.name, 0, 0)
	return true
}

// sync fsyncs the files of a retained log if they are not synced yet, and then durably updates its description.
func (r *Retained) sync(k *retainedEntry, now int64) {
	path := r.o.FS.PathJoin(k.parent.Path, k.name)
	if !k.Synced {
		var names []string
		err := restoreTopicID(r.o.FS, path, k.TopicID)
		if err == nil {
			names, err = r.o.FS.List(path)
		}
		for _, name := range names {
			if err == nil {
				err = r.syncFile(r.o.FS.PathJoin(path, name))
			}
		}
		if err != nil {
			r.checkFsync(k.parent, err)
			return // After any other error, the next call retries, unless the log was restored concurrently.
		}
	}
	r.describing.Lock()
	defer r.describing.Unlock()
	r.mu.Lock()
	if k.detaching {
		r.mu.Unlock()
		return
	}
	k.Synced, k.persistedMs, k.LeftMs = true, now, k.untilMs-now
	k.promiseSaved = k.promiseSaved && k.promised // A new hold during the write must wait for the next one.
	noted := *k
	r.mu.Unlock()
	if err := r.writeMetadata(&noted, noted.name, true); err != nil {
		r.checkFsync(k.parent, err)
		r.o.Logger.Debug("cannot write the description of a retained log", "path", path, "error", err)
		return
	}
	if m, err := r.removed(k.parent, k.name).manifest(); err == nil { // Without this manifest, the log would otherwise count as not retained.
		k.parent.journal.Expect(k.name, storage.ManifestExpectation{Position: m.Last(), FirstSegment: kafka.NoOffset, LastSegment: kafka.NoOffset})
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	k.promiseSaved = noted.promised
}

func (env *environment) syncFile(path string) error {
	f, err := env.o.FS.Open(path)
	if err != nil {
		return err
	}
	return vfs.SyncAndClose(f, path)
}
