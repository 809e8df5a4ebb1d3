package storage

import (
	"fmt"
	"math"

	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
)

// A tiered log cannot derive the producer snapshot at its first segment from its own batches. The snapshot is lost if the file is damaged, or if local
// retention deletes a corrupt segment before the repair. Package repair then restores it from remote storage.

var errNoRemoteSnapshot = fmt.Errorf("%w: no snapshot has the open transactions of the remote records", producer.ErrCorrupt)

// NeedsSnapshot reports whether the log waits for Tiering.RestoreSnapshot. It acquires no lock.
func (t *Tiering) NeedsSnapshot() bool { return t.needsSnapshot.Load() }

// hasRemoteRecords reports whether the log is known to start before its first segment, whose base offset is first. It also works during Open.
func (t *Tiering) hasRemoteRecords(first kafka.Offset) bool {
	return t.log.deletions.tiered.Load() && t.start() < first
}

// start returns the log start offset. Unlike Log.LogStart, it also works during Open.
func (t *Tiering) start() kafka.Offset {
	if !t.log.deletions.adopted {
		return t.log.options.LogStart
	}
	return t.log.LogStart()
}

// requestSnapshot requests the repair of the snapshot at the base offset of the first segment.
func (t *Tiering) requestSnapshot(first kafka.Offset) {
	if t.hasRemoteRecords(first) && !t.needsSnapshot.Swap(true) {
		t.log.owner.Schedule(t.log, RepairTask)
	}
}

// unknownRemoteRange returns the remote records as a corrupt range if loadSnapshot, which has returned from, found no state for them. It also requests the
// repair. A replay from an empty state would treat their open transactions as committed.
func (t *Tiering) unknownRemoteRange(from kafka.Offset) *Corruption {
	l := t.log
	if !t.hasRemoteRecords(from) || len(l.snapshots.offsets) > 0 && l.snapshots.offsets[0] <= from {
		return nil
	}
	if _, known := l.dir.manifest.OpenTransactions(from); known {
		return nil
	}
	t.requestSnapshot(from)
	return &Corruption{Partition: l.Partition(), Segment: kafka.NoOffset, From: t.start(), To: from, Err: errNoRemoteSnapshot}
}

// RemoteRecords gives access to the remote segments of a log.
type RemoteRecords struct {
	// Snapshot returns a producer snapshot at or before an offset, and the snapshot's offset. The data is nil if a replay must start at the log start offset.
	Snapshot func(until kafka.Offset) (data []byte, at kafka.Offset, err error)
	// Read returns verified batches from an offset on, and the offset at which the next read starts.
	Read func(from kafka.Offset) (records []byte, next kafka.Offset, err error)
}

// RestoreSnapshot writes the producer snapshot at the first segment again if the log needs it, and resumes the producer state. It holds no lock
// while it reads from remote storage.
func (t *Tiering) RestoreSnapshot(remote RemoteRecords) error {
	l := t.log
	first := (*l.segments.Load())[0]
	var data []byte
	if _, _, err := l.snapshots.read(first.base); err != nil && t.hasRemoteRecords(first.base) {
		if data, err = t.replayRemote(remote, first.base); err != nil {
			return fmt.Errorf("read the producer state at offset %d from remote storage: %w", first.base, err)
		}
	}
	err := l.exclusively(first, func(*segment) error {
		if data != nil {
			if err := l.snapshots.store(first.base, data); err != nil {
				return err
			}
			l.logger.Info("restored producer snapshot from remote storage", "partition", l.Partition().String(), "offset", int64(first.base))
			l.dir.countRebuild()
		}
		l.derived.retryAborted()
		t.needsSnapshot.Store(false)
		return nil
	})
	if vfs.SyncFailed(err) {
		return l.fail(err)
	}
	if err != nil {
		return fmt.Errorf("store the producer snapshot at offset %d: %w", first.base, err)
	}
	return l.producers.Resume()
}

// replayRemote returns the producer snapshot at an offset. Replicas roll their segments independently, so the offset may be inside a remote segment.
func (t *Tiering) replayRemote(remote RemoteRecords, to kafka.Offset) ([]byte, error) {
	data, at, err := remote.Snapshot(to)
	if err != nil {
		return nil, err
	}
	states := producer.New(at, math.MaxInt64)
	if data != nil {
		entries, err := parseRemoteSnapshot(data, at)
		if err != nil {
			return nil, err
		}
		states.Load(entries, at)
	}
	t.log.appending.Lock()
	t.log.producers.placeReset(states)
	t.log.appending.Unlock()
	for at < to {
		records, next, err := remote.Read(at)
		if err != nil {
			return nil, err
		}
		if next <= at {
			return nil, fmt.Errorf("no remote segment has offset %d", at)
		}
		if err := foldRecords(states, records, to); err != nil {
			return nil, err
		}
		at = next
	}
	return states.Snapshot(), nil
}

// foldRecords applies the batches that start before an offset to the producer state.
func foldRecords(states *producer.State, records []byte, to kafka.Offset) error {
	for v, err := range batch.All(records) {
		if err != nil || v.BaseOffset() >= to {
			return err
		}
		if _, err := states.Replay(v); err != nil {
			return fmt.Errorf("replay the batch at offset %d: %w", v.BaseOffset(), err)
		}
	}
	return nil
}
