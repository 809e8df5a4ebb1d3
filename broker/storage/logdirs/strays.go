package logdirs

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"sync"

	"kvorum/broker/deletion"
	"kvorum/broker/storage"
	"kvorum/broker/storage/setaside"
	"kvorum/internal/kafka"
)

// Strays owns the strays, the partition directories that the broker keeps but does not serve. It performs what package strays or an operator decides: it
// removes a stray, turns it into the retained log of a deleted topic, or makes it current again when its topic is adopted. It is safe for concurrent use.
type Strays struct {
	*environment
	logs *Dirs
	io   sync.Mutex // held during any I/O on a stray

	mu       sync.RWMutex
	byID     map[string]*strayEntry
	adopting map[retainedID]*strayEntry // the strays that PrepareAdoption has chosen
}

// strayIDBytes is the length of the hash in an ID, as for set-aside records.
const strayIDBytes = 8

// ErrNoStray is returned for a stray that does not exist, or that is being removed or adopted.
var ErrNoStray = errors.New("stray log not found")

// strayMetadata is the description of a stray. It has what the log directory's checkpoints had, because they drop a partition that becomes a stray.
type strayMetadata struct {
	// Name is the name of the directory.
	Name string `json:"-"`
	// Topic is the topic's full name, which the directory's name may truncate.
	Topic         string               `json:"topic"`
	Reason        deletion.StrayReason `json:"reason"`
	CreatedMs     int64                `json:"created_ms"`
	LogStart      kafka.Offset         `json:"log_start"`
	HighWatermark kafka.Offset         `json:"high_watermark"`
	RecoveryPoint kafka.Offset         `json:"recovery_point"`
	// Unique is deletion.Stray.Unique.
	Unique bool `json:"unique,omitempty"`
	// Deleted are the first records, which a DeleteRecords request has covered since the log became a stray. The broker lists and reads only the others.
	Deleted setaside.Deleted `json:"deleted,omitzero"`
	// Adopting is true once an operator has chosen this log for the adoption of its topic.
	Adopting bool `json:"adopting,omitempty"`
}

// strayEntry is the state of a stray. Strays.mu guards its mutable fields, which change only while Strays.io is held too.
type strayEntry struct {
	strayMetadata
	id        string
	parent    *directory
	partition kafka.PartitionID
	inspected *storage.SetAside // nil until Inspect has read the files
	failure   error             // why the last inspection failed
}

func (st *Strays) path(s *strayEntry) string { return st.o.FS.PathJoin(s.parent.Path, s.Name) }

// writeDescription writes the description of a log whose directory is about to get a stray's name. Without an fsync or disk space it may be lost,
// which only makes the broker keep the stray for an operator. e.mu must be held.
func (st *Strays) writeDescription(e *logEntry, name string) strayMetadata {
	m := strayMetadata{
		Name: name, Topic: e.partition.Topic, Reason: deletion.StrayUnassigned, CreatedMs: st.wallMs(),
		LogStart: e.start, HighWatermark: e.high, RecoveryPoint: e.recovery,
	}
	if l := e.log.Load(); l != nil {
		m.LogStart, m.HighWatermark, m.RecoveryPoint = l.LogStart(), l.HighWatermark(), l.RecoveryPoint()
	}
	if e.future {
		m.Reason = deletion.StrayFuture
	} else if e.incomplete {
		m.Reason = deletion.StrayIncomplete
	}
	if err := st.closed(e).describe(name, m, false); err != nil {
		st.checkFsync(e.parent, err)
		st.o.Logger.Warn("cannot write the description of a stray log", "partition", e.partition.String(), "error", err)
	}
	return m
}

// load registers a stray that was found at startup.
func (st *Strays) load(e *logEntry) {
	path := st.o.FS.PathJoin(e.parent.Path, e.name)
	m := strayMetadata{Name: e.name}
	if (closedLog{fs: st.o.FS, path: path}).readDescription(&m) != nil || m.Topic == "" {
		m = strayMetadata{Name: e.name, Topic: e.partition.Topic, Reason: deletion.StrayUnknown, HighWatermark: kafka.NoOffset}
		if info, err := st.o.FS.Stat(path); err == nil {
			m.CreatedMs = info.ModTime().UnixMilli()
		}
	}
	if s := st.add(e, m); s.Adopting { // Restore must find it by its topic ID when the first image arrives.
		st.inspectOne(s)
	}
}

// addAtStartup turns a directory that scan cannot use into a stray.
func (st *Strays) addAtStartup(e *logEntry, reason deletion.StrayReason) error {
	id, err := kafka.RandomUUID(st.o.Random)
	if err != nil {
		return fmt.Errorf("generate a directory name for %s: %w", e.partition, err)
	}
	m := strayMetadata{Name: dirName(e.partition, stray, id), Topic: e.partition.Topic, Reason: reason, CreatedMs: st.wallMs(), HighWatermark: kafka.NoOffset}
	path := st.o.FS.PathJoin(e.parent.Path, e.name)
	if reason != deletion.StrayUnknown { // Otherwise the corrupt manifest must stay, because it keeps the log from being deleted under its old name.
		_ = closedLog{fs: st.o.FS, path: path, flushed: true, foreign: e.foreign}.describe(m.Name, m, false) // see writeDescription
	}
	if err := st.o.FS.Rename(path, st.o.FS.PathJoin(e.parent.Path, m.Name)); err != nil {
		return fmt.Errorf("rename %s to a stray: %w", path, err)
	}
	st.add(e, m)
	return nil
}

func (st *Strays) add(e *logEntry, m strayMetadata) *strayEntry {
	hash := sha256.Sum256(fmt.Append(nil, e.parent.ID, "/", m.Name))
	s := &strayEntry{strayMetadata: m, id: hex.EncodeToString(hash[:strayIDBytes]), parent: e.parent, partition: e.partition.Partition}
	st.mu.Lock()
	defer st.mu.Unlock()
	st.byID[s.id] = s
	return s
}

// description returns what is known about a stray. st.mu must be held.
func (st *Strays) description(s *strayEntry) storage.SetAside {
	a := storage.SetAside{
		ID: s.id, Topic: s.Topic, Partition: s.partition, StartOffset: s.LogStart, HighWatermark: s.HighWatermark, CreatedMs: s.CreatedMs, Path: st.path(s),
	}
	details := storage.StrayDetails{Directory: s.parent.ID, Stray: deletion.Stray{Reason: s.Reason, LastEpoch: kafka.NoEpoch, HighestEpoch: kafka.NoEpoch}}
	if s.inspected != nil {
		a, details = *s.inspected, *s.inspected.Stray
		a.StartOffset = max(a.StartOffset, s.Deleted.End)
		a.Bytes -= s.Deleted.Bytes
	}
	details.Unique = s.Unique
	a.Stray = &details
	return a
}

// List returns the strays in the online log directories, ordered by partition. It does no I/O. A stray that has not been inspected has no topic ID and
// no size.
func (st *Strays) List() []storage.SetAside {
	st.mu.RLock()
	all := make([]storage.SetAside, 0, len(st.byID))
	for _, s := range st.byID {
		if s.parent.failure.Load() == nil {
			all = append(all, st.description(s))
		}
	}
	st.mu.RUnlock()
	slices.SortFunc(all, func(a, b storage.SetAside) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Path, b.Path))
	})
	return all
}

// Find returns the stray with an ID.
func (st *Strays) Find(id string) (a storage.SetAside, found bool) {
	st.mu.RLock()
	defer st.mu.RUnlock()
	if s := st.byID[id]; s != nil && s.parent.failure.Load() == nil {
		return st.description(s), true
	}
	return a, false
}

// Inspect reads the files of the strays that have not been inspected, and forgets the strays whose directories another program has removed. It
// then returns the same as List.
func (st *Strays) Inspect() []storage.SetAside {
	for _, a := range st.List() {
		_ = st.with(a.ID, func(s *strayEntry) error { st.inspectOne(s); return nil }) // A stray that is gone needs no inspection.
	}
	return st.List()
}

func (st *Strays) inspectOne(s *strayEntry) {
	if _, err := st.o.FS.Stat(st.path(s)); errors.Is(err, os.ErrNotExist) {
		st.forget(s)
		return
	}
	if s.inspected != nil {
		return
	}
	st.mu.RLock()
	a := st.description(s)
	st.mu.RUnlock()
	err := setaside.InspectStray(st.o.FS, &a)
	if err != nil && s.failure == nil {
		st.o.Logger.Warn("cannot read stray log", "path", a.Path, "error", err)
	}
	st.mu.Lock()
	defer st.mu.Unlock()
	if s.failure = err; err == nil {
		s.inspected = &a
		st.indexAdopting(s)
	}
}

// indexAdopting lets Restore find an inspected stray that was chosen for an adoption. st.mu must be held.
func (st *Strays) indexAdopting(s *strayEntry) {
	if s.Adopting {
		st.adopting[retainedID{s.inspected.TopicID, s.partition}] = s
	}
}

// with calls change for a stray, and excludes all other changes to strays in the meantime.
func (st *Strays) with(id string, change func(*strayEntry) error) error {
	st.io.Lock()
	defer st.io.Unlock()
	st.mu.RLock()
	s := st.byID[id]
	st.mu.RUnlock()
	if s == nil || s.parent.offline() != nil {
		return fmt.Errorf("%s: %w", id, ErrNoStray)
	}
	return change(s)
}

func (st *Strays) forget(s *strayEntry) {
	st.mu.Lock()
	defer st.mu.Unlock()
	delete(st.byID, s.id)
	if s.inspected != nil && st.adopting[retainedID{s.inspected.TopicID, s.partition}] == s {
		delete(st.adopting, retainedID{s.inspected.TopicID, s.partition})
	}
}

// Read returns a part of a stray's record batches. See setaside.ReadStray. A read at the end fails if the stray has lost batches.
func (st *Strays) Read(a storage.SetAside, position, maxBytes int64) ([]byte, error) {
	if position < 0 {
		return nil, fmt.Errorf("position %d is outside %s", position, a.Path)
	}
	st.mu.RLock()
	if s := st.byID[a.ID]; s != nil {
		position += s.Deleted.Bytes
	}
	st.mu.RUnlock()
	data, err := setaside.ReadStray(st.o.FS, a.Path, position, maxBytes)
	if err == nil && len(data) == 0 {
		err = storage.CheckStraySegments(st.o.FS, a.Path)
	}
	return data, err
}

// MeasurePrefix describes the records that a stray has below an offset. See setaside.MeasureStrayPrefix.
func (st *Strays) MeasurePrefix(a storage.SetAside, end kafka.Offset) (deletion.StrayPrefix, error) {
	return setaside.MeasureStrayPrefix(st.o.FS, a.Path, end)
}

// update durably changes the description of an inspected stray.
func (st *Strays) update(s *strayEntry, change func(*strayMetadata)) error {
	if s.inspected == nil {
		return fmt.Errorf("stray log %s could not be read", st.path(s))
	}
	m := s.strayMetadata
	change(&m)
	if err := st.removed(s.parent, s.Name).describe(s.Name, m, true); err != nil {
		st.checkFsync(s.parent, err)
		return fmt.Errorf("update the description of %s: %w", st.path(s), err)
	}
	st.mu.Lock()
	defer st.mu.Unlock()
	s.strayMetadata = m
	st.indexAdopting(s)
	return nil
}

// Erase durably hides the records of an inspected stray that a proof covers, and removes the stray if it has no others.
func (st *Strays) Erase(a storage.SetAside, p deletion.Proof) error {
	if p.Offset <= a.StartOffset {
		return nil
	}
	empty := false
	err := st.with(a.ID, func(s *strayEntry) error {
		d, err := setaside.DeletedInStray(st.o.FS, a.Path, p)
		if err != nil || s.inspected == nil || d.End <= s.Deleted.End {
			return err
		}
		if empty = d.Bytes == s.inspected.Bytes; empty {
			return nil
		}
		return st.update(s, func(m *strayMetadata) { m.Deleted = d })
	})
	if empty {
		return st.Remove(a.ID)
	}
	return err
}

// MarkUnique durably records that the leader lacks some records of a stray.
func (st *Strays) MarkUnique(id string) error {
	return st.with(id, func(s *strayEntry) error { return st.update(s, func(m *strayMetadata) { m.Unique = true }) })
}

// PrepareAdoption durably chooses a stray as the log that Restore uses for its topic ID and partition. No other stray ever becomes current, because a
// partition that is created or reassigned in the usual way expects an empty log.
func (st *Strays) PrepareAdoption(id string) error {
	return st.with(id, func(s *strayEntry) error {
		if err := st.update(s, func(m *strayMetadata) { m.Adopting = true }); err != nil {
			return err
		}
		// An earlier attempt may have chosen another stray of the partition, which would compete with this one after a restart.
		for _, other := range st.rivals(s) {
			if err := st.update(other, func(m *strayMetadata) { m.Adopting = false }); err != nil {
				return err
			}
		}
		return nil
	})
}

// rivals returns the other strays of the same partition that were chosen for an adoption.
func (st *Strays) rivals(s *strayEntry) (all []*strayEntry) {
	st.mu.RLock()
	defer st.mu.RUnlock()
	for _, other := range st.byID {
		if other.Adopting && other != s && other.partition == s.partition && other.inspected != nil && other.inspected.TopicID == s.inspected.TopicID {
			all = append(all, other)
		}
	}
	return all
}

// adopt is Dirs.Restore for the stray that PrepareAdoption has chosen.
func (st *Strays) adopt(p kafka.TopicPartition, topic kafka.TopicID) (bool, error) {
	st.mu.RLock()
	s, exists := st.adopting[retainedID{topic, p.Partition}], st.logs.entry(p) != nil
	st.mu.RUnlock()
	if s == nil || exists {
		return false, nil
	}
	err := st.with(s.id, func(s *strayEntry) error {
		name := dirName(p, current, kafka.UUID{})
		if err := st.logs.restoreDir(s.parent, s.Name, name); err != nil {
			return err
		}
		st.forget(s)
		st.logs.makeCurrent(&logEntry{
			partition: p, parent: s.parent, name: name, recovery: s.RecoveryPoint, start: s.LogStart, high: s.HighWatermark, restored: true,
		}, false)
		st.o.Logger.Info("adopted a stray log", "partition", p.String(), "path", s.parent.Path)
		return nil
	})
	if errors.Is(err, ErrNoStray) {
		return false, nil
	}
	return err == nil, err
}

// Remove deletes strays. Run deletes their files within a second. The removal is durable when Remove returns.
func (st *Strays) Remove(ids ...string) error {
	return st.rename(ids, func(s *strayEntry, name string) (func(), error) {
		var size int64
		if s.inspected != nil {
			size = s.inspected.Bytes
		}
		return func() { st.deleter.addDir(s.parent, name, size, 0) }, nil
	})
}

// Retain turns inspected strays into the retained logs of deleted topics for keepMs. logs has their cluster metadata, by the ID of the stray.
func (st *Strays) Retain(keepMs int64, logs map[string]RetainedLog) error {
	return st.rename(slices.Collect(maps.Keys(logs)), func(s *strayEntry, name string) (func(), error) {
		k, now := logs[s.id], st.nowMs()
		k.Directory, k.LeftMs, k.Size, k.LogEnd = s.parent.ID, keepMs, s.inspected.Bytes, s.inspected.EndOffset
		k.LogStart, k.HighWatermark, k.RecoveryPoint = s.LogStart, s.HighWatermark, s.RecoveryPoint
		retained := &retainedEntry{RetainedLog: k, parent: s.parent, name: s.Name, persistedMs: now, untilMs: now + keepMs}
		return func() { retained.name = name; st.logs.Retained.add(retained) }, st.logs.Retained.writeMetadata(retained, name, false)
	})
}

// rename durably gives strays the names of deleted directories. prepare is called before each rename, and returns a function that is called afterwards.
func (st *Strays) rename(ids []string, prepare func(s *strayEntry, name string) (register func(), _ error)) error {
	var errs []error
	renamed := renames{}
	for _, id := range ids {
		errs = append(errs, st.with(id, func(s *strayEntry) error {
			unique, err := kafka.RandomUUID(st.o.Random)
			if err != nil {
				return fmt.Errorf("generate a directory name for %s: %w", s.Name, err)
			}
			name := dirName(kafka.TopicPartition{Topic: s.Topic, Partition: s.partition}, deleting, unique)
			register, err := prepare(s, name)
			if err == nil {
				err = st.o.FS.Rename(st.path(s), st.o.FS.PathJoin(s.parent.Path, name))
			}
			if err != nil {
				return fmt.Errorf("rename stray log %s: %w", st.path(s), err)
			}
			renamed[s.parent] = nil
			st.forget(s)
			register()
			return nil
		}))
	}
	return errors.Join(append(errs, st.logs.syncRenamed(renamed)...)...)
}
