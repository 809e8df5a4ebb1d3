package storage

import (
	"encoding/json"
	stderrors "errors"
	"fmt"
	"slices"

	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// The log of a deleted topic may be wanted back. Where a broker is to keep it for a while, its
// directory gets the name of a deleted one, as ever, and a file that says what it was: Revive
// gives it back by that, and without the file it is removed as others are, also by Apache's broker.

const (
	// keptFile is in the directory of such a log (docs/internals/formats/partition-directory.md).
	keptFile = "kvorum-deleted"
	// maxKeptFile bounds what is read of it: the configs of a topic are the most of it.
	maxKeptFile = 1 << 20
	// keptNoteMs is how often the time that is left is written down. A start counts on from there.
	keptNoteMs = 3_600_000
	// keptBusyMs is for how long in a second kept logs are brought to the disk, unless somebody waits for them: a topic of
	// thousands of partitions takes as many fsyncs, and clients wait for those of their records.
	keptBusyMs = 300
	// holdMs is for how long a log that is about to be given back is not removed: more than the
	// request for it takes.
	holdMs = 120_000
	// maxKept bounds the logs that are kept, by their files and by what is told of them: a day of a
	// cluster that deletes a topic each minute has fewer.
	maxKept = 20_000
	// maxUnwanted is how many topics are remembered of which nothing is to be kept: a broker hears of their
	// deletion within seconds.
	maxUnwanted = 1000
)

// keptNote is what keptFile has. Name is that of the directory, "" in those of earlier releases: a crash may leave the
// file in a log that was given back, where it says nothing of a later deletion.
type keptNote struct {
	Kept
	Name string `json:"name,omitempty"`
}

// Kept is the log of a partition whose topic was deleted, and what the cluster knew of it.
type Kept struct {
	Topic      string            `json:"topic"`
	TopicID    kafka.TopicID     `json:"topic_id"`
	Partition  kafka.PartitionID `json:"partition"`
	Partitions int               `json:"partitions"` // of the topic
	// Configs are those that were set for the topic.
	Configs map[string]string `json:"configs,omitempty"`

	Replicas       []kafka.BrokerID     `json:"replicas"`
	ISR            []kafka.BrokerID     `json:"isr"`
	LeaderEpoch    kafka.LeaderEpoch    `json:"leader_epoch"`
	PartitionEpoch kafka.PartitionEpoch `json:"partition_epoch"`

	// Where the log was; LogEnd is NoOffset if nobody had asked for it since the start.
	LogStart      kafka.Offset `json:"log_start"`
	LogEnd        kafka.Offset `json:"log_end"`
	HighWatermark kafka.Offset `json:"high_watermark"`
	RecoveryPoint kafka.Offset `json:"recovery_point"`
	Size          int64        `json:"size"` // of its records, in bytes
	// Transactions are those that were open.
	Transactions int `json:"transactions,omitempty"`

	Directory kafka.DirectoryID `json:"directory"`
	// LeftMs is for how long it is kept, in time that the broker runs: neither a clock that jumps
	// nor an outage ends it.
	LeftMs int64 `json:"left_ms"`
	// Synced says that all of it was on the disk after the deletion. Before that a power cut may take
	// the end of it.
	Synced bool `json:"synced"`
	// Whole says that its files are as after a clean stop then: it need not be checked again.
	Whole bool `json:"whole"`
}

// keptID names a kept log.
type keptID struct {
	topic     kafka.TopicID
	partition kafka.PartitionID
}

// keptLog is a kept log of this broker; Dirs.mu guards it, but for what never changes.
type keptLog struct {
	Kept
	home      *directory
	name      string // of its directory
	untilMs   int64  // by nowMs, as are the others
	heldMs    int64
	notedMs   int64
	reviving  bool // or given up: it is not in Dirs.kept for long
	partition kafka.TopicPartition
}

// Keep takes logs out of deleted topics, as Delete does, and keeps them for keepMs, unless Purge came first.
func (d *Dirs) Keep(keepMs int64, logs ...Kept) error {
	d.mu.RLock()
	unwanted := slices.Clone(d.unwanted)
	d.mu.RUnlock()
	var errs []error
	var purged []kafka.TopicPartition
	renamed := renames{}
	for _, k := range logs {
		p := kafka.TopicPartition{Topic: k.Topic, Partition: k.Partition}
		if slices.Contains(unwanted, k.TopicID) {
			purged = append(purged, p)
			continue
		}
		errs = append(errs, d.dropFuture(p, deleting))
		e := d.leave(p)
		if e == nil {
			continue
		}
		k.LeftMs = keepMs
		done, err := d.keepLog(e, k)
		if done {
			renamed.add(e)
		}
		errs = append(errs, err)
	}
	errs = append(errs, d.Delete(purged...))
	return stderrors.Join(append(errs, d.syncRenamed(renamed)...)...)
}

// keepLog closes the log of an entry, and renames its directory; done says that it had one.
func (d *Dirs) keepLog(e *holding, k Kept) (done bool, err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.gone = true
	k.Directory, k.LogStart, k.LogEnd, k.HighWatermark, k.RecoveryPoint = e.home.ID, e.start, kafka.NoOffset, e.high, e.recovery
	k.Whole = e.clean // nobody has asked for it since the start
	if l := e.log.Load(); l == nil {
		k.Size, _ = d.measure(d.o.FS.PathJoin(e.home.Path, e.name)) // only people read it
	} else if !d.leaveLog(l, &k) {
		return false, nil
	}
	d.dropCleaned(e)
	kept := &keptLog{Kept: k, home: e.home, name: e.name, partition: e.partition, notedMs: d.nowMs(), untilMs: d.nowMs() + k.LeftMs}
	id, err := kafka.RandomUUID(d.o.Random)
	name := dirName(e.partition, deleting, id)
	if err == nil {
		err = d.noteKept(kept, name, false)
	}
	if err != nil {
		d.o.Logger.Warn("a deleted log is not kept", "partition", e.partition.String(), "error", err)
		return true, d.rename(e, deleting)
	}
	if err := d.o.FS.Rename(d.o.FS.PathJoin(e.home.Path, e.name), d.o.FS.PathJoin(e.home.Path, name)); err != nil {
		err = fmt.Errorf("rename the directory of %s: %w", e.partition, err)
		d.diskError(e.home, err)
		return true, err
	}
	kept.name, e.name = name, name
	d.mu.Lock()
	defer d.mu.Unlock()
	d.enterKept(kept)
	return true, nil
}

// enterKept enters a kept log; mu is held, or nobody else knows d yet. There are two of a partition where the disk of the
// first was away when its topic was given back, and deleted again: the newer counts, and the other is removed.
func (d *Dirs) enterKept(k *keptLog) {
	id := keptID{k.TopicID, k.Partition}
	if other := d.kept[id]; other != nil {
		if other.PartitionEpoch > k.PartitionEpoch {
			k, other = other, k
		}
		d.doom(other.home, other.name, foundDelayMs)
	}
	d.kept[id] = k
}

// leaveLog closes an open log, and says what it was like. It reports whether it has a directory.
func (d *Dirs) leaveLog(l *Log, k *Kept) bool {
	_ = l.Make() // an empty log may have no directory yet; a failure has been told to logFailed
	for _, p := range l.Producers() {
		if p.TransactionFirst != kafka.NoOffset {
			k.Transactions++
		}
	}
	k.LogStart, k.LogEnd, k.HighWatermark, k.Size = l.LogStart(), l.LogEnd(), l.HighWatermark(), l.Size()
	whole, err := l.leave()
	if err != nil {
		d.o.Logger.Warn("close a log that is taken out", "partition", l.Partition().String(), "error", err)
	}
	k.Whole, k.RecoveryPoint = whole, l.RecoveryPoint()
	d.settle(l)
	return l.made()
}

// noteKept writes the file of a kept log, whose directory has a name or gets it now. Only with sync is it sure to survive a
// power cut.
func (d *Dirs) noteKept(k *keptLog, name string, sync bool) error {
	text, err := json.Marshal(keptNote{k.Kept, name})
	if err != nil {
		return err
	}
	path := d.o.FS.PathJoin(k.home.Path, k.name, keptFile)
	if sync {
		return vfs.Replace(d.o.FS, path, text)
	}
	f, err := vfs.Create(d.o.FS, path)
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	return stderrors.Join(err, f.Close())
}

// foundKept enters the directory of a deleted log that a start finds, if it is to be kept.
func (d *Dirs) foundKept(e *holding) bool {
	path := d.o.FS.PathJoin(e.home.Path, e.name, keptFile)
	text, err := vfs.ReadStart(d.o.FS, path, maxKeptFile)
	var note keptNote
	if err != nil || json.Unmarshal(text, &note) != nil || note.Name != "" && note.Name != e.name || note.TopicID.IsZero() || note.LeftMs <= 0 {
		return false
	}
	now := d.nowMs()
	d.enterKept(&keptLog{Kept: note.Kept, home: e.home, name: e.name, partition: e.partition, notedMs: now, untilMs: now + note.LeftMs})
	return true
}

// Kept lists the logs of deleted topics that can be given back.
func (d *Dirs) Kept() []Kept {
	now := d.nowMs()
	d.mu.RLock()
	defer d.mu.RUnlock()
	all := make([]Kept, 0, len(d.kept))
	for _, k := range d.kept {
		if k.home.failure.Load() == nil && k.untilMs > now {
			one := k.Kept
			one.LeftMs = k.untilMs - now
			all = append(all, one)
		}
	}
	return all
}

// KeptBytes is the size of the records in them.
func (d *Dirs) KeptBytes() (sum int64) {
	d.mu.RLock()
	defer d.mu.RUnlock()
	for _, k := range d.kept {
		sum += k.Size
	}
	return sum
}

// Hold keeps the logs of a topic for two minutes at least, whatever room there is: somebody is
// about to ask for them.
func (d *Dirs) Hold(topic kafka.TopicID) {
	until := d.nowMs() + holdMs
	d.eachKept(topic, func(k *keptLog) { k.heldMs, k.untilMs = until, max(k.untilMs, until) })
}

// Purge removes the logs of a deleted topic soon, but none that somebody is about to ask for. Where this broker
// has not heard of the deletion yet, they will not be kept.
func (d *Dirs) Purge(topic kafka.TopicID) {
	d.eachKept(topic, func(k *keptLog) { k.untilMs = k.heldMs })
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.unwanted = append(d.unwanted, topic); len(d.unwanted) > maxUnwanted {
		d.unwanted = slices.Clone(d.unwanted[1:])
	}
}

func (d *Dirs) eachKept(topic kafka.TopicID, do func(*keptLog)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for id, k := range d.kept {
		if id.topic == topic && !k.reviving {
			do(k)
		}
	}
}

// Revive gives the log of a partition back whose topic was deleted and is there again, under
// whatever name. It reports whether there was one; its log is opened when it is asked for. After an
// error it can be called again, and no other log is to be made meanwhile.
func (d *Dirs) Revive(p kafka.TopicPartition, topic kafka.TopicID) (bool, error) {
	id := keptID{topic, p.Partition}
	d.mu.Lock()
	k := d.kept[id]
	if k == nil || k.reviving || d.holdings[p] != nil || k.home.failure.Load() != nil {
		d.mu.Unlock()
		return false, nil
	}
	k.reviving = true
	d.mu.Unlock()
	name := dirName(p, current, kafka.UUID{})
	err := d.reviveDir(k, name)
	d.mu.Lock()
	defer d.mu.Unlock()
	if err != nil {
		k.reviving = false
		return false, err
	}
	delete(d.kept, id)
	d.unwanted = slices.DeleteFunc(d.unwanted, func(t kafka.TopicID) bool { return t == topic })
	d.holdings[p] = &holding{
		partition: p, home: k.home, name: name, recovery: k.RecoveryPoint, start: k.LogStart, high: k.HighWatermark, clean: k.Whole && k.Synced, revived: true,
	}
	k.home.logs++
	d.o.Logger.Info("the log of a deleted topic is given back", "partition", p.String(), "path", k.home.Path)
	return true, nil
}

// reviveDir gives the directory of a kept log the name of a partition. What says that it was deleted goes when that name is
// on the disk, and not before: a power cut may bring the old name back.
func (d *Dirs) reviveDir(k *keptLog, name string) error {
	fs := d.o.FS
	if err := fs.Rename(fs.PathJoin(k.home.Path, k.name), fs.PathJoin(k.home.Path, name)); err != nil {
		err = fmt.Errorf("rename %s to %s in log directory %s: %w", k.name, name, k.home.Path, err)
		d.diskError(k.home, err)
		return err
	}
	err := k.home.sync(fs)
	if err != nil {
		d.diskError(k.home, fmt.Errorf("fsync log directory %s after a rename: %w", k.home.Path, err))
	} else {
		err = fs.Remove(fs.PathJoin(k.home.Path, name, keptFile))
	}
	if err != nil {
		d.o.Logger.Warn("a log is given back, and what said that it was deleted is still there", "path", fs.PathJoin(k.home.Path, name), "error", err)
	}
	return nil
}
