package logdirs

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"kvorum/broker/deletion"
	"kvorum/broker/storage"
	"kvorum/broker/storage/setaside"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// While a log directory is offline, a partition in it can be reassigned to another broker and back, and is then created in another directory. If the failed
// disk returns, the partition has two copies. Only the cluster metadata tells which of them is the replica (KIP-858), so until ResolveDuplicates the
// partition has no current log, no copy is opened, and the checkpoints keep the offsets of every copy.
//
// The broker registers as after an unclean shutdown when a directory returns, so the controllers do not assume that the chosen copy is complete.

// errAmbiguousNames stops the startup if two names in one log directory denote the same partition. The marks of a later release rely on that (see
// journal.ReleaseMarks).
var errAmbiguousNames = errors.New("two names denote one partition; if a later release has written them, run that release")

// addCurrent registers a current log that scan has found, as a duplicate if another directory has the partition too.
func (d *Dirs) addCurrent(e *logEntry) error {
	copies := d.duplicates[e.partition]
	if first := d.partitions[e.partition]; first != nil {
		copies = []*logEntry{first}
	}
	if i := slices.IndexFunc(copies, func(other *logEntry) bool { return other.parent == e.parent }); i >= 0 {
		return fmt.Errorf("log directory %s has both %s and %s: %w", e.parent.Path, copies[i].name, e.name, errAmbiguousNames)
	}
	e.parent.logs++
	e.id.Store(e.parent.inventory.id(e.partition))
	if len(copies) == 0 {
		d.partitions[e.partition] = e
		return nil
	}
	delete(d.partitions, e.partition)
	d.duplicates[e.partition] = append(copies, e)
	return nil
}

// strayFuturesOfDuplicates ends the moves and repairs of partitions with several copies, because it is unknown which copy a future log continues.
func (d *Dirs) strayFuturesOfDuplicates() {
	for p := range d.duplicates {
		if f := d.Moves.detach(p); f != nil && f.parent.offline() == nil {
			if err := d.Strays.addAtStartup(f, deletion.StrayFuture); err != nil {
				d.fail(f.parent, err)
			}
		}
	}
}

// checkNotDuplicated returns an error if a partition has several copies. d.mu must be held.
func (d *Dirs) checkNotDuplicated(p kafka.TopicPartition) error {
	if copies := d.duplicates[p]; copies != nil {
		return errcode.New(errcode.KafkaStorageError, "partition %s exists in both %s and %s, and is offline until a controller confirms its directory",
			p, copies[0].parent.Path, copies[1].parent.Path)
	}
	return nil
}

// Placement is what the cluster metadata has for this broker's replica of a partition. It is zero if the broker has no such replica.
type Placement struct {
	Topic     kafka.TopicID
	Directory kafka.DirectoryID
}

// ResolveDuplicates makes one copy of each duplicated partition current, and renames the others to strays, which are removed only with proof that the
// partition's replicas have their records. The placements must come from confirmed metadata. If a rename fails on a full disk, Run retries it.
func (d *Dirs) ResolveDuplicates(placementOf func(kafka.TopicPartition) Placement) error {
	d.mu.RLock()
	all := maps.Clone(d.duplicates)
	d.mu.RUnlock()
	var errs []error
	renamed := renames{}
	for _, p := range slices.SortedFunc(maps.Keys(all), kafka.TopicPartition.Compare) {
		kept := d.chooseCopy(all[p], placementOf(p))
		d.o.Logger.Warn("partition exists in several log directories, keeping one copy and renaming the others to strays",
			"partition", p.String(), "kept", kept.parent.Path)
		for _, e := range all[p] {
			if e == kept || e.parent.offline() != nil {
				continue
			}
			d.forgetIn(e.parent, p)
			errs = append(errs, d.remove(e, renamed, func() (bool, error) { return d.closeAndRename(e, stray) }))
		}
		d.endDuplicate(kept)
	}
	return errors.Join(append(errs, d.syncRenamed(renamed)...)...)
}

// endDuplicate makes a copy current and forgets the other copies in one step, because a checkpoint that missed the log would drop its offsets.
func (d *Dirs) endDuplicate(kept *logEntry) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, e := range d.duplicates[kept.partition] {
		if e != kept {
			e.parent.logs--
		}
	}
	delete(d.duplicates, kept.partition)
	d.partitions[kept.partition] = kept
}

// chooseCopy returns the copy that is the replica.
func (d *Dirs) chooseCopy(copies []*logEntry, placement Placement) *logEntry {
	described := make([]partitionCopy, len(copies))
	for i, e := range copies {
		described[i] = d.inspectCopy(e)
	}
	return copies[placement.choose(described)]
}

// partitionCopy is what decides between the copies of a partition. The topic of an unreadable copy is zero, and it has no records.
type partitionCopy struct {
	directory kafka.DirectoryID
	topic     kafka.TopicID
	end       kafka.EpochOffset // the epoch of the last record, and the log end offset
}

// inspectCopy only reads, because opening a log can truncate it.
func (d *Dirs) inspectCopy(e *logEntry) partitionCopy {
	c := partitionCopy{directory: e.parent.ID, end: kafka.EpochOffset{Epoch: kafka.NoEpoch, Offset: kafka.NoOffset}}
	if e.parent.offline() != nil {
		return c
	}
	files := storage.SetAside{Path: d.o.FS.PathJoin(e.parent.Path, e.name), Stray: new(storage.StrayDetails)}
	err := setaside.InspectStray(d.o.FS, &files)
	if err == nil {
		c.end = kafka.EpochOffset{Epoch: files.Stray.LastEpoch, Offset: files.EndOffset}
	} else {
		d.o.Logger.Warn("cannot read a copy of a partition", "path", files.Path, "error", err)
	}
	c.topic = cmp.Or(files.TopicID, e.recordedTopicID())
	return c
}

// choose returns the index of the replica. That is the copy in the assigned directory, unless it belongs to another topic. It need not be the longest, because
// an old copy can end with records that the partition has since discarded. If the controllers do not know the directory, the topic's latest log is the replica.
func (p Placement) choose(copies []partitionCopy) int {
	if i := slices.IndexFunc(copies, func(c partitionCopy) bool {
		return c.directory == p.Directory && (c.topic == p.Topic || c.topic.IsZero())
	}); i >= 0 {
		return i
	}
	best := max(slices.IndexFunc(copies, func(c partitionCopy) bool { return c.topic == p.Topic }), 0)
	for i, c := range copies {
		if than := copies[best].end; c.topic == p.Topic && cmp.Or(cmp.Compare(c.end.Epoch, than.Epoch), cmp.Compare(c.end.Offset, than.Offset)) > 0 {
			best = i
		}
	}
	return best
}
