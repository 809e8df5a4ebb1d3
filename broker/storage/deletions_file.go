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

// load reads the deletion state of a log that is being opened.
func (d *Deletions) load(names []string) error {
	file := &d.file
	for _, name := range names {
		found, ok := parseDeletionsName(name)
		if !ok {
			continue
		}
		if file.name == "" || found.sequence > file.sequence {
			found, *file = *file, found
		}
		if found.name != "" {
			if err := d.log.dir.FS.Remove(d.log.dir.At(found.name)); err != nil {
				return err
			}
		}
	}
	d.state.Store(new(file.state))
	return nil
}

// purgeSalt returns a value that no other log of the partition uses, and that this log has not used before.
func (d *Deletions) purgeSalt(nowMs int64) uint64 {
	h := fnv.New64a()
	h.Write(binary.AppendUvarint(binary.AppendVarint(d.log.options.Directory[:], nowMs), d.file.sequence))
	return h.Sum64()
}

// save calls write, unless the state is already stored or needs no file. If the state cannot be stored, the outdated file is removed.
// Log.appending must be held.
func (d *Deletions) save(s deletion.State) error {
	old := d.file
	if s == old.state && (old.name != "" || s == deletion.State{} && d.savedStart() == kafka.NoOffset) {
		return nil
	}
	err := d.write(s)
	if err == nil || old.name == "" {
		return err
	}
	d.file, d.log.dir.newFiles = deletionsFile{sequence: d.file.sequence, unsynced: true}, true
	if removed := d.log.dir.Remove(old.name); removed != nil {
		return fmt.Errorf("remove the outdated deletion state of %s: %w", d.log.options.Partition, removed)
	}
	return err
}

// write stores a state. It is durable after sync or the next Flush. Log.appending must be held.
func (d *Deletions) write(s deletion.State) error {
	l := d.log
	old := d.file
	next := deletionsFile{name: deletionsName(s, old.sequence+1), state: s, sequence: old.sequence + 1, unsynced: true}
	err := l.dir.persistTopicID()
	if err == nil {
		err = l.dir.Rename(old.name, next.name)
	}
	if err != nil {
		d.file.sequence = next.sequence // The new file may exist nevertheless.
		return fmt.Errorf("save the deletion state of %s: %w", l.options.Partition, err)
	}
	d.file, l.dir.newFiles = next, true
	return nil
}

// sync makes the stored state durable. Log.appending must be held.
func (d *Deletions) sync() error {
	if !d.file.unsynced {
		return nil
	}
	d.file.unsynced = false
	return d.log.dir.Sync()
}

// storesStart reports whether the stored state has the given log start offset.
func (d *Deletions) storesStart(start kafka.Offset) bool {
	return d.file.name != "" && d.file.state.Start == start
}

// set durably replaces the state with one that has the same log start offset. Log.appending must be held.
func (d *Deletions) set(s deletion.State) error {
	d.state.Store(&s)
	if err := d.save(s); err != nil {
		return err
	}
	return d.sync()
}

// store durably replaces the state, for a truncation. A full disk is an error, and leaves the stored state unchanged. Log.appending must be held.
func (d *Deletions) store(s deletion.State) error {
	if err := d.write(s); err != nil {
		return err
	}
	d.state.Store(&s)
	return d.sync()
}

// A tiered log never derives its log start offset from its first segment, because that would hide its remote records. It also records the offset in the name
// of the start file, which marks the log as tiered if the config is out of date. The start file is durable before the first segment moves past the log start
// offset, and before leader epochs are removed.

// savedStart returns the offset in the name of the start file, or NoOffset if the log has none.
func (d *Deletions) savedStart() kafka.Offset { return kafka.Offset(d.startFile.Load()) }

// findStartFile finds the start file in a directory listing. If a crash has left both names of a rename, the lower offset applies.
func (d *Deletions) findStartFile(names []string) error {
	found := sidecar.StartFile.Offsets(names)
	if len(found) == 0 {
		return nil
	}
	d.startFile.Store(int64(found[0]))
	for _, at := range found[1:] {
		if err := d.log.dir.FS.Remove(d.log.dir.At(sidecar.StartFile.At(at))); err != nil {
			return err
		}
	}
	return nil
}

// saveStart makes the start file durably record an offset. Only the first call needs disk space. Log.appending must be held.
func (d *Deletions) saveStart(start kafka.Offset) error {
	var from string
	switch old := d.savedStart(); old {
	case start:
		return nil
	case kafka.NoOffset:
	default:
		from = sidecar.StartFile.At(old)
	}
	err := d.log.dir.Rename(from, sidecar.StartFile.At(start))
	if err == nil {
		err = d.log.dir.Sync()
	}
	if err != nil {
		return fmt.Errorf("save log start offset %d of %s: %w", start, d.log.options.Partition, err)
	}
	d.startFile.Store(int64(start))
	return d.storeBesideStartFile()
}

// saveStartIfTiered calls saveStart if the log may be tiered.
func (d *Deletions) saveStartIfTiered(start kafka.Offset) error {
	if d.log.tiering.IsLocal() {
		return nil
	}
	return d.saveStart(start)
}

// storeBesideStartFile makes sure that a log with a start file also has a stored state, even an empty one, to verify that file with. Log.appending must be
// held.
func (d *Deletions) storeBesideStartFile() error {
	if !d.adopted || d.file.name != "" {
		return nil
	}
	if err := d.save(d.current()); !vfs.Exhausted(err) {
		return err
	}
	return nil
}

// removeStartFile durably removes the start file. Log.appending must be held.
func (d *Deletions) removeStartFile() error {
	// The deletion state has a lower offset if the log was opened with a later start file, and the leader epochs no longer reach back to it.
	if err := unlessExhausted(d.save(d.current())); err != nil {
		return err
	}
	if err := d.log.dir.RemoveDurably(sidecar.StartFile.At(d.savedStart())); err != nil {
		return err
	}
	d.startFile.Store(int64(kafka.NoOffset))
	return nil
}
