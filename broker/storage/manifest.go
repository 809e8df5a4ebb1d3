package storage

import (
	"slices"

	"kvorum/broker/storage/internal/manifest"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// A log's state is in its manifest (docs/internals/formats/manifest.md). An edit stays in memory until save, and is durable after commit. Two rules keep the
// manifest true after a crash: a file is durable before an edit adds it, and an edit that removes it is durable before the file changes.

// ManifestExpectation is what the journal of a log directory knows about the manifest of a log.
type ManifestExpectation = manifest.Expectation

// unlessExhausted ignores a full disk, for a write that a later flush or CheckDerived repeats.
func unlessExhausted(err error) error {
	if vfs.Exhausted(err) {
		return nil
	}
	return err
}

// save writes the edits without an fsync. If the disk is full, it leaves them to the next call.
func (d *partitionDir) save() error { return unlessExhausted(d.manifest.Save()) }

// commit makes the edits durable, and tells the owner. If it fails, a later call may still make them durable.
func (d *partitionDir) commit() error {
	err := d.manifest.Sync()
	if vfs.NoSpace(err) && vfs.Exhausted(err) && d.disk != nil { // The manifest has used up its zeros, or the file system copies on write.
		d.disk.Refresh()
		err = d.manifest.Sync()
	}
	if err != nil {
		return err
	}
	d.announcing.Lock()
	defer d.announcing.Unlock()
	if origin, _ := d.manifest.Origin(); origin != manifest.Own || d.manifest.Durable().Sequence == d.announced {
		return nil
	}
	for ; len(d.obsolete) > 0; d.obsolete = d.obsolete[1:] {
		if err := d.Remove(d.obsolete[0]); err != nil {
			return err
		}
	}
	x := d.manifest.Expectation()
	d.announced = x.Sequence
	d.announce(x)
	return nil
}

// commitRemovals is like commit, for edits that only remove entries. Those need no disk space while the manifest has no file.
func (d *partitionDir) commitRemovals() error {
	if d.manifest.Last().Sequence == 0 {
		return unlessExhausted(d.commit())
	}
	return d.commit()
}

// unlist removes segments and their checksums from the manifest. The edits must be durable before the files are removed, truncated or replaced.
func (d *partitionDir) unlist(segments ...*segment) {
	for _, s := range segments {
		d.manifest.Remove(manifest.Listed, s.base)
	}
	for _, s := range segments {
		d.manifest.DeleteSegment(s.base)
	}
}

// markers is a set of offsets in the manifest, with a copy that is cheap to search. It is not safe for concurrent use.
type markers struct {
	dir     *partitionDir
	set     manifest.Set
	offsets []kafka.Offset
}

func (d *partitionDir) markers(set manifest.Set) markers { return markers{d, set, d.manifest.All(set)} }

// any reports whether there is a marker in the range [from, to).
func (m *markers) any(from, to kafka.Offset) bool {
	return slices.ContainsFunc(m.offsets, func(at kafka.Offset) bool { return from <= at && at < to })
}

// add adds a marker unless it exists. It is durable after the next commit.
func (m *markers) add(at kafka.Offset) {
	if !slices.Contains(m.offsets, at) {
		m.dir.manifest.Add(m.set, at)
		m.offsets = append(m.offsets, at)
	}
}

// remove removes the selected markers, and reports whether there were any. The removal is durable after the next commit.
func (m *markers) remove(selects func(kafka.Offset) bool) bool {
	before := len(m.offsets)
	m.offsets = slices.DeleteFunc(m.offsets, func(at kafka.Offset) bool {
		selected := selects(at)
		if selected {
			m.dir.manifest.Remove(m.set, at)
		}
		return selected
	})
	return len(m.offsets) < before
}

// drop is like remove, but durable. A marker is evidence that records are missing, so one that a full disk leaves behind can only cause a needless repair.
func (m *markers) drop(selects func(kafka.Offset) bool) error {
	if !m.remove(selects) {
		return nil
	}
	return unlessExhausted(m.dir.commit())
}

// markMirrored records that a log with records may have the producer IDs of another cluster, when it enters a leader epoch. A topic becomes a mirror topic only
// with a new epoch. If the metadata is lost, this is the only sign that the topic needs a producer reset when it is adopted. The entry is durable after the
// next Flush. l.appending must be held.
func (l *Log) markMirrored(epoch kafka.LeaderEpoch) error {
	if epoch == l.markerCheckedIn {
		return nil
	}
	if l.owner.EverMirrored() && !l.dir.manifest.Mirrored() {
		if err := l.recordTopicID(); err != nil {
			return err
		}
		l.dir.manifest.MarkMirrored()
		if err := l.dir.save(); err != nil {
			return err
		}
	}
	l.markerCheckedIn = epoch
	return nil
}
