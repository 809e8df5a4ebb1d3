package storage

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"hash/crc32"
	"hash/fnv"
	"strings"

	"kvorum/broker/deletion"
	"kvorum/broker/storage/internal/logfile"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// The deletion state is stored in the name of an empty file, so that changing it needs no disk space (docs/internals/formats/partition-directory.md). The
// name has a checksum, and takes precedence over log-start-offset-checkpoint.

// deletionsFile describes the file that holds the deletion state.
type deletionsFile struct {
	name  string // empty if there is no file
	state deletion.State
	// sequence counts the renames. A power loss can leave both names of a rename, and the later one applies.
	sequence uint64
	unsynced bool
}

func deletionsName(s deletion.State, sequence uint64) string {
	data := deletion.Note{State: s}.Append(binary.AppendUvarint(nil, sequence))
	data = binary.BigEndian.AppendUint32(data, crc32.Checksum(data, castagnoli))
	return sidecar.DeletionState.With(logfile.Name(s.Start, "."+hex.EncodeToString(data)))
}

// parseDeletionsName returns false for any name that deletionsName did not produce.
func parseDeletionsName(name string) (deletionsFile, bool) {
	text, ok := sidecar.DeletionState.Cut(name)
	if !ok {
		return deletionsFile{}, false
	}
	_, text, _ = strings.Cut(text, ".")
	data, _ := hex.DecodeString(text) // The comparison below rejects anything malformed.
	sequence, size := binary.Uvarint(data)
	note, _ := deletion.ParseNote(data[max(size, 0):])
	return deletionsFile{name: name, state: note.State, sequence: sequence}, deletionsName(note.State, sequence) == name
}

// loadDeletions reads the deletion state of a log that is being opened.
func (l *Log) loadDeletions(names []string) error {
	file := &l.deletions.file
	for _, name := range names {
		found, ok := parseDeletionsName(name)
		if !ok {
			continue
		}
		if file.name == "" || found.sequence > file.sequence {
			found, *file = *file, found
		}
		if found.name != "" {
			if err := l.dir.FS.Remove(l.dir.At(found.name)); err != nil {
				return err
			}
		}
	}
	l.deletions.state.Store(new(file.state))
	return nil
}

// storeBesideStartFile makes sure that a log with a start file also has a stored state, even an empty one, to verify that file with. l.appending must be
// held.
func (l *Log) storeBesideStartFile() error {
	if !l.deletions.adopted || l.deletions.file.name != "" {
		return nil
	}
	if err := l.saveDeletions(l.deletionState()); !vfs.Exhausted(err) {
		return err
	}
	return nil
}

// adoptDeletions completes the deletion state of a log that has been loaded. A log without a stored state may have purged anything that it has compacted.
func (l *Log) adoptDeletions() error {
	s := l.deletionState()
	if l.deletions.file.name == "" {
		s.Inherited, s.Purge.End = s.Start, max(0, min(l.options.Cleaned, l.LogEnd()))
		s.Compaction = s.Compaction.Extend(s.Purge.End, l.EpochAt(s.Purge.End-1))
	}
	if s.Purge.End > 0 && s.Purge.ID == 0 { // A crash may also have interrupted a purge.
		s.Purge = s.Purge.Complete(0, l.purgeSalt(l.options.NowMs))
	}
	l.deletions.state.Store(&s)
	if l.deletions.adopted = true; l.savedStart() == kafka.NoOffset {
		return nil
	}
	return l.storeBesideStartFile()
}

// purgeSalt returns a value that no other log of the partition uses, and that this log has not used before.
func (l *Log) purgeSalt(nowMs int64) uint64 {
	h := fnv.New64a()
	h.Write(binary.AppendUvarint(binary.AppendVarint(l.options.Directory[:], nowMs), l.deletions.file.sequence))
	return h.Sum64()
}

// saveDeletions calls writeDeletions, unless the state is already stored or needs no file. If the state cannot be stored, the outdated file is removed.
// l.appending must be held.
func (l *Log) saveDeletions(s deletion.State) error {
	old := l.deletions.file
	if s == old.state && (old.name != "" || s == deletion.State{} && l.savedStart() == kafka.NoOffset) {
		return nil
	}
	err := l.writeDeletions(s)
	if err == nil || old.name == "" {
		return err
	}
	l.deletions.file, l.dir.newFiles = deletionsFile{sequence: l.deletions.file.sequence, unsynced: true}, true
	if removed := l.dir.Remove(old.name); removed != nil {
		return fmt.Errorf("remove the outdated deletion state of %s: %w", l.options.Partition, removed)
	}
	return err
}

// writeDeletions stores a state. It is durable after syncDeletions or the next Flush. l.appending must be held.
func (l *Log) writeDeletions(s deletion.State) error {
	old := l.deletions.file
	next := deletionsFile{name: deletionsName(s, old.sequence+1), state: s, sequence: old.sequence + 1, unsynced: true}
	err := l.dir.persistTopicID()
	if err == nil {
		err = l.dir.Rename(old.name, next.name)
	}
	if err != nil {
		l.deletions.file.sequence = next.sequence // The new file may exist nevertheless.
		return fmt.Errorf("save the deletion state of %s: %w", l.options.Partition, err)
	}
	l.deletions.file, l.dir.newFiles = next, true
	return nil
}

// syncDeletions makes the stored state durable. l.appending must be held.
func (l *Log) syncDeletions() error {
	if !l.deletions.file.unsynced {
		return nil
	}
	l.deletions.file.unsynced = false
	return l.dir.Sync()
}

// storesStart reports whether the stored state has the given log start offset.
func (l *Log) storesStart(start kafka.Offset) bool {
	return l.deletions.file.name != "" && l.deletions.file.state.Start == start
}
