package storage

import (
	"encoding/binary"
	"fmt"
	"hash/fnv"

	"kvorum/broker/deletion"
	"kvorum/broker/storage/internal/manifest"
	"kvorum/internal/kafka"
)

// The deletion state is one entry of the manifest. log-start-offset-checkpoint is only an export for Apache Kafka.

// load takes over the stored state of a log that is being opened.
func (d *Deletions) load() {
	m := d.log.dir.manifest
	state, _ := m.Deletions()
	d.state.Store(&state)
	d.changes = m.Last().Sequence
}

// purgeSalt returns a value that no other log of the partition uses, and that this log has not used before.
func (d *Deletions) purgeSalt(nowMs int64) uint64 {
	h := fnv.New64a()
	h.Write(binary.AppendUvarint(binary.AppendVarint(d.log.options.Directory[:], nowMs), d.changes))
	return h.Sum64()
}

// save stores a state without an fsync. If the disk is full, the next commit tries again. Log.appending must be held.
func (d *Deletions) save(s deletion.State) error {
	dir := d.log.dir
	if stored, _ := dir.manifest.Deletions(); s == stored {
		return nil
	}
	if err := dir.persistTopicID(); err != nil {
		return fmt.Errorf("save the deletion state of %s: %w", dir.partition, err)
	}
	dir.manifest.SetDeletions(s)
	d.changes++
	return dir.save()
}

// store durably replaces the state with one that has the same log start offset. A full disk is an error. Log.appending must be held.
func (d *Deletions) store(s deletion.State) error {
	if err := d.save(s); err != nil {
		return err
	}
	d.state.Store(&s)
	return d.log.dir.commit()
}

// A tiered log never derives its log start offset from its first segment, because that would hide its remote records. The manifest marks it as tiered, in case
// the config is out of date. The mark and the offset are durable before the first segment moves past the log start offset, and before leader epochs are
// removed.

// markTiered calls commitTiered unless the log has the mark. Log.appending must be held.
func (d *Deletions) markTiered() error {
	if d.tiered.Load() {
		return nil
	}
	if err := d.save(d.current()); err != nil {
		return err
	}
	return d.commitTiered()
}

// commitTiered makes the mark and the saved state durable. Log.appending must be held.
func (d *Deletions) commitTiered() error {
	dir := d.log.dir
	if err := dir.persistTopicID(); err != nil {
		return err
	}
	dir.manifest.SetTiering(manifest.Tiered)
	if err := dir.commit(); err != nil {
		return fmt.Errorf("save the log start offset of %s: %w", dir.partition, err)
	}
	d.tiered.Store(true)
	return nil
}

// unmarkTiered durably removes the mark. Log.appending must be held.
func (d *Deletions) unmarkTiered() error {
	d.log.dir.manifest.SetTiering(manifest.Untiered)
	d.tiered.Store(false)
	return unlessExhausted(d.log.dir.commit())
}

// storeRestart durably stores the start of a log whose records are durably gone, before it gets its new segment. Log.appending must be held.
func (d *Deletions) storeRestart(start kafka.Offset, tiered bool) error {
	s := d.current()
	if start < s.Start {
		d.gap.Store(uint32(deletion.NoGap))
		s = s.Truncate(start)
		s.Compaction = deletion.Compaction{}
	}
	if tiered {
		if err := d.markTiered(); err != nil {
			return err
		}
	}
	return d.store(s.StartingAt(start))
}
