package logdirs

import (
	"maps"
	"slices"
	"sync"

	"kvorum/broker/storage/internal/journal"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// inventory is the part of a journal that lists the partitions with a segment file, and the topic IDs of the logs that were never flushed (see topicid.go).
// One commit makes the IDs of all new logs durable, including the logs that have no directory yet, so that even appends that run one after the other share its
// fsyncs. It is safe for concurrent use.
type inventory struct {
	fs      vfs.FS
	journal *journal.Journal
	// previous describes the previous process that opened the directory.
	previous journal.Start

	// committing lets concurrent callers of commitID share one commit.
	committing groupSync

	mu sync.Mutex
	// ids has the topic IDs of the logs that were never flushed, and queued has the subset that awaits a commit.
	ids    map[kafka.TopicPartition]*idRecord
	queued map[*idRecord]struct{}
}

// idRecord states that a partition directory without a topic ID belongs to a topic.
type idRecord struct {
	partition kafka.TopicPartition
	topic     kafka.TopicID
	// durable is true if this process has fsynced the record. inventory.mu guards it.
	durable bool
}

func newInventory(fs vfs.FS, j *journal.Journal) *inventory {
	inv := &inventory{fs: fs, journal: j, previous: j.Start(), ids: map[kafka.TopicPartition]*idRecord{}, queued: map[*idRecord]struct{}{}}
	for name, topic := range j.TopicIDs() {
		if p, ok := PartitionOf(name); ok {
			inv.ids[p] = &idRecord{partition: p, topic: topic}
		}
	}
	return inv
}

// readInventory reads the inventory of a log directory that no broker has open.
func readInventory(fs vfs.FS, dir string) (*inventory, error) {
	j, err := journal.Read(fs, dir)
	if err != nil {
		return nil, err
	}
	return newInventory(fs, j), nil
}

func (inv *inventory) get(p kafka.TopicPartition) (journal.Log, bool) {
	return inv.journal.Log(p.String())
}

// all returns the partitions that have a segment file.
func (inv *inventory) all() map[kafka.TopicPartition]bool {
	all := map[kafka.TopicPartition]bool{}
	for _, name := range inv.journal.Logs() {
		if p, ok := PartitionOf(name); ok {
			all[p] = true
		}
	}
	return all
}

func (inv *inventory) add(p kafka.TopicPartition, l journal.Log) {
	inv.mu.Lock()
	defer inv.mu.Unlock()
	inv.journal.SetLog(p.String(), l)
}

// update changes the entry of a partition, if there is one for the same topic.
func (inv *inventory) update(p kafka.TopicPartition, l journal.Log) {
	inv.mu.Lock()
	defer inv.mu.Unlock()
	if old, ok := inv.get(p); ok && old.Topic == l.Topic {
		inv.journal.SetLog(p.String(), l)
	}
}

func (inv *inventory) remove(p kafka.TopicPartition) {
	inv.mu.Lock()
	defer inv.mu.Unlock()
	inv.journal.DeleteLog(p.String())
}

// retainIDs discards the records that were read, except the records of the named directories.
func (inv *inventory) retainIDs(names []string) {
	read := maps.Clone(inv.ids)
	deleteNamed(read, names)
	inv.dropIDs(slices.Collect(maps.Values(read))...)
}

// id returns the record of a partition, or nil.
func (inv *inventory) id(p kafka.TopicPartition) *idRecord {
	inv.mu.Lock()
	defer inv.mu.Unlock()
	return inv.ids[p]
}

// queueID adds a record to the next commit, without any I/O. It replaces an earlier record of the partition.
func (inv *inventory) queueID(p kafka.TopicPartition, topic kafka.TopicID) *idRecord {
	inv.mu.Lock()
	defer inv.mu.Unlock()
	if old := inv.ids[p]; old != nil && old.topic != topic {
		inv.journal.DeleteTopicID(p.String())
	}
	delete(inv.queued, inv.ids[p])
	r := &idRecord{partition: p, topic: topic}
	inv.ids[p], inv.queued[r] = r, struct{}{}
	return r
}

// commitID makes a record durable, together with all other queued records, and reports whether it has. syncDir must fsync the log directory.
func (inv *inventory) commitID(r *idRecord, syncDir func() error) (durable bool, err error) {
	inv.mu.Lock()
	_, queued := inv.queued[r]
	inv.mu.Unlock()
	if queued {
		err = inv.committing.do(func() error { return inv.commitQueued(syncDir) })
	}
	inv.mu.Lock()
	defer inv.mu.Unlock()
	return r.durable && inv.ids[r.partition] == r, err
}

// commitQueued makes the queued records durable. It does not hold inv.mu during its fsyncs, which would block the creation of logs.
func (inv *inventory) commitQueued(syncDir func() error) error {
	inv.mu.Lock()
	batch := slices.Collect(maps.Keys(inv.queued))
	inv.mu.Unlock()
	if len(batch) == 0 {
		return nil
	}
	if err := syncDir(); err != nil { // An earlier directory with the same name must be durably gone before a record can describe it.
		return err
	}
	inv.mu.Lock()
	for _, r := range batch {
		if inv.ids[r.partition] == r {
			inv.journal.SetTopicID(r.partition.String(), r.topic)
		}
	}
	inv.mu.Unlock()
	if err := inv.journal.Sync(); err != nil {
		return err
	}
	inv.mu.Lock()
	defer inv.mu.Unlock()
	for _, r := range batch {
		r.durable = true
		delete(inv.queued, r)
	}
	return nil
}

// dropIDs removes the records that are no longer needed. It skips nil and the records that were replaced.
func (inv *inventory) dropIDs(records ...*idRecord) {
	inv.mu.Lock()
	defer inv.mu.Unlock()
	for _, r := range records {
		if r != nil && inv.ids[r.partition] == r {
			delete(inv.ids, r.partition)
			delete(inv.queued, r)
			inv.journal.DeleteTopicID(r.partition.String())
		}
	}
}

// dropAllIDs removes all records.
func (inv *inventory) dropAllIDs() {
	inv.mu.Lock()
	all := slices.Collect(maps.Values(inv.ids))
	inv.mu.Unlock()
	inv.dropIDs(all...)
}
