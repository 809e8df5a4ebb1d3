package logdirs

import (
	"errors"
	"fmt"
	"os"
	"slices"

	"kvorum/broker/storage"
	"kvorum/broker/storage/checkpoint"
	"kvorum/broker/storage/internal/journal"
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/internal/vfs"
	"kvorum/protocol/loss"
)

// This file compares the partition directories with each log directory's inventory. storage.Open checks the files of one log.

// openInventory takes the inventory from the journal. If the directory has none, the checkpoints tell which partitions had records. names lists the directory.
func (d *Dirs) openInventory(dir *directory, names []string, recovery, high checkpoint.Offsets) {
	inv := newInventory(dir.shared, dir.journal)
	for _, offsets := range []checkpoint.Offsets{recovery, high} {
		for p, offset := range offsets {
			if _, listed := inv.get(p); !listed && !dir.journal.HasInventory && offset > 0 {
				inv.add(p, journal.Log{})
			}
		}
	}
	dir.absent = map[kafka.TopicPartition]*loss.Tail{}
	for p, hw := range high {
		dir.absent[p] = tailOf(dir.clean, hw, recovery[p])
	}
	deleteNamed(dir.absent, names)
	for p, tail := range dir.absent {
		if dir.clean && recovery[p] > 0 { // A lost checkpoint also gives 0.
			x := dir.journal.Expectation(p.String())
			tail.Manifest = loss.ManifestEdit{ID: uint64(x.ID), Sequence: x.Sequence}
		}
	}
	if dir.clean { // Every log was flushed, and another program may have replaced logs since the topic IDs were recorded.
		names = nil
	}
	inv.retainIDs(names)
	dir.inventory = inv
	dir.journal.SetStart(journal.Start{Ns: d.o.Clock.Now().UnixNano()})
}

// tailOf returns the evidence that the checkpoints give about a lost log. It returns nil if they prove that the log was empty. high may be kafka.NoOffset.
func tailOf(clean bool, high, recovery kafka.Offset) *loss.Tail {
	if clean && high == 0 && recovery == 0 {
		return nil
	}
	return &loss.Tail{Committed: max(high, 0), Flushed: recovery}
}

// AssumeNoLostWrites declares that the directories have everything that the previous process wrote, so that recovery can tell corruption from torn writes. It
// must be called before any log is opened.
func (d *Dirs) AssumeNoLostWrites() {
	for _, dir := range d.dirs {
		if dir.noLostWrites = dir.inventory.previous.Recovered; dir.noLostWrites {
			d.markRecovered(dir)
		}
	}
}

// markRecovered records that the directory has no torn log, unless one still waits for its recovery.
func (d *Dirs) markRecovered(dir *directory) {
	waits := func(e *logEntry) bool { return e.parent == dir && !e.future && e.log.Load() == nil }
	if dir.offline() == nil && (dir.clean || dir.noLostWrites || len(d.listAll(waits)) == 0) {
		dir.journal.SetStart(journal.Start{Ns: dir.journal.Start().Ns, Recovered: true})
		d.saveJournal(dir)
	}
}

// dropStaleCheckpoints removes partitions without a directory from the checkpoints while the directory is scanned. The
// inventory retains the evidence of the loss, and a new log of such a partition must not inherit the old recovery point.
func (d *Dirs) dropStaleCheckpoints(dir *directory, checkpoints ...checkpoint.Offsets) {
	for _, offsets := range checkpoints {
		for p, offset := range offsets {
			if e := d.partitions[p]; offset > 0 && (e == nil || e.parent != dir) {
				d.refreshCheckpoints(dir)
				return
			}
		}
	}
}

// refreshCheckpoints durably writes the checkpoints of a directory that have changed.
func (d *Dirs) refreshCheckpoints(dir *directory) {
	for _, name := range []string{checkpoint.RecoveryPoint, checkpoint.LogStart, checkpoint.HighWatermark} {
		d.diskError(dir, d.writeCheckpoint(dir, name, false))
	}
}

// OfAnotherTopic reports whether both the inventory and partition.metadata assign a current log to a different topic. It
// reads the file only if the inventory does, so it is cheap enough to call for every log at startup.
func (d *Dirs) OfAnotherTopic(s Stored, topic kafka.TopicID) bool {
	for _, dir := range d.dirs {
		if dir.ID != s.Directory || s.Future {
			continue
		}
		if e, ok := dir.inventory.get(s.Partition); ok && !e.Topic.IsZero() && e.Topic != topic {
			id, err := d.TopicIDOf(s)
			return err == nil && id == e.Topic
		}
	}
	return false
}

// listed returns the inventory entry of a partition, unless the entry belongs to another topic with the same name.
func (dir *directory) listed(p kafka.TopicPartition, topic kafka.TopicID) (journal.Log, bool) {
	e, ok := dir.inventory.get(p)
	return e, ok && (e.Topic == topic || e.Topic.IsZero())
}

// addToInventory adds a log that has a segment file to the inventory.
func (d *Dirs) addToInventory(dir *directory, l *storage.Log) {
	dir.inventory.add(l.Partition(), journal.Log{Topic: l.TopicID(), ChangedNs: metadataChangedNs(d.o.FS, l.Dir())})
	d.saveJournal(dir)
}

// noteMetadataChanged updates the inventory after the broker itself has rewritten or fsynced a partition.metadata, which can change its inode.
func (d *Dirs) noteMetadataChanged(e *logEntry, topic kafka.TopicID) {
	changedNs := metadataChangedNs(d.o.FS, d.o.FS.PathJoin(e.parent.Path, e.partition.String()))
	e.parent.inventory.update(e.partition, journal.Log{Topic: topic, ChangedNs: changedNs})
	d.saveJournal(e.parent)
}

// metadataChangedNs returns the inode change time of the partition.metadata in a directory, or 0 if it is unknown.
func metadataChangedNs(fs vfs.FS, path string) int64 {
	info, err := fs.Stat(fs.PathJoin(path, checkpoint.PartitionMetadata))
	if err != nil {
		return 0
	}
	return vfs.ChangedNs(info)
}

// verifyOpened completes the checks of a log that was just opened, and updates the inventory. e.mu must be held.
func (d *Dirs) verifyOpened(e *logEntry, l *storage.Log) {
	if e.future || l.TopicID().IsZero() {
		return
	}
	if e.killed && l.Loss() == nil && d.replaced(e.parent, l) {
		l.SuspectLoss("another program replaced or modified the files after the broker was killed")
	}
	if l.Loss() == nil && e.lostWithWAL() && l.Config().FlushMessages == 1 {
		l.SuspectLoss("the write-ahead log was corrupt after a power loss")
	}
	e.killed = false
	if !l.HasSegmentFile() {
		d.Forget(e.partition)
		e.queueTopicID(l.TopicID())
	} else {
		d.addToInventory(e.parent, l)
	}
}

// lostWithWAL reports whether acknowledged records at the end of a log that is being opened may have been only in a corrupt write-ahead log.
func (e *logEntry) lostWithWAL() bool {
	return e.killed && e.parent.walCorrupt && !e.parent.noLostWrites
}

// replaced reports whether the files of a log are not the ones that the previous process wrote. After a kill the
// checkpoints are several seconds old, so they cannot tell a recent backup from the original.
func (d *Dirs) replaced(dir *directory, l *storage.Log) bool {
	entry, ok := dir.listed(l.Partition(), l.TopicID())
	if !ok || entry.ChangedNs == 0 || planted.Is(planted.TrustLostLog) {
		return false
	}
	return entry.ChangedNs != metadataChangedNs(d.o.FS, l.Dir()) || l.RestoredNs() > dir.inventory.previous.Ns
}

// Expected returns the loss to report if the broker has no log for a partition, or nil if the broker has never stored records for it. assigned is the
// replica's log directory according to the controllers.
func (d *Dirs) Expected(p kafka.TopicPartition, topic kafka.TopicID, assigned kafka.DirectoryID) *storage.Loss {
	online := d.Online()
	if planted.Is(planted.TrustLostLog) {
		return nil
	}
	for _, dir := range d.dirs {
		if _, ok := dir.listed(p, topic); ok {
			tail, checkpointed := dir.absent[p]
			if !checkpointed {
				tail = new(loss.Tail)
			}
			return &storage.Loss{Reason: fmt.Sprintf("the partition directory in %s is missing or has no topic ID", dir.Path), Topic: topic, Tail: tail}
		}
	}
	if assigned == kafka.DirectoryLost || !assigned.Reserved() && !slices.Contains(online, assigned) && len(online) == len(d.dirs) {
		const reason = "the log directory that held the replica has failed, was replaced, or is no longer in log.dirs"
		return &storage.Loss{Reason: reason, Topic: topic, Tail: new(loss.UnknownTail)}
	}
	return nil
}

// OnlinePaths returns the paths of the online directories.
func (d *Dirs) OnlinePaths() (paths []string) {
	for dir := range d.online {
		paths = append(paths, dir.Path)
	}
	return paths
}

// Forget removes a partition from the journals, so that its absence is no longer a loss.
func (d *Dirs) Forget(p kafka.TopicPartition) {
	for _, dir := range d.dirs {
		d.forgetIn(dir, p)
	}
}

func (d *Dirs) forgetIn(dir *directory, p kafka.TopicPartition) {
	if dir.offline() != nil {
		return
	}
	dir.inventory.remove(p)
	d.forgetManifest(dir, p.String())
}

// ForgetUnless calls Forget for every partition in the inventories that is not assigned to this broker.
func (d *Dirs) ForgetUnless(assigned func(kafka.TopicPartition) bool) {
	for _, dir := range d.dirs {
		for p := range dir.inventory.all() {
			if !assigned(p) {
				d.Forget(p)
			}
		}
	}
}

// findVanished reports open logs whose directory was removed while the broker was running. Appends to an open file would
// otherwise continue to succeed. It lists a log directory only if the directory's modification time has changed.
func (d *Dirs) findVanished() {
	for dir := range d.online {
		info, err := d.o.FS.Stat(dir.Path)
		if err != nil || info.ModTime().Equal(dir.listedAt) {
			continue // If the directory is inaccessible, the next checkpoint takes it offline.
		}
		names, err := d.o.FS.List(dir.Path)
		if err != nil {
			continue
		}
		dir.listedAt = info.ModTime()
		absent := dir.inventory.all()
		deleteNamed(absent, names)
		for p := range absent {
			if d.vanished(p) {
				d.o.Events.Vanished(p)
			}
		}
	}
}

// vanished reports whether a partition has an open log whose directory no longer exists.
func (d *Dirs) vanished(p kafka.TopicPartition) bool {
	e := d.entry(p)
	if e == nil {
		return false
	}
	e.mu.Lock() // The broker renames a partition directory only while it holds this lock.
	defer e.mu.Unlock()
	l := e.log.Load()
	if e.gone || l == nil || !l.DirCreated() {
		return false
	}
	_, err := d.o.FS.Stat(l.Dir())
	return errors.Is(err, os.ErrNotExist)
}

// DropVanished closes and removes the logs of the given partitions if their directories no longer exist.
func (d *Dirs) DropVanished(ps ...kafka.TopicPartition) error {
	return d.Delete(slices.DeleteFunc(slices.Clone(ps), func(p kafka.TopicPartition) bool { return !d.vanished(p) })...)
}
