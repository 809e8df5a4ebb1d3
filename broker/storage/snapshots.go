package storage

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"kvorum/broker/storage/internal/filecache"
	"kvorum/broker/storage/internal/logfile"
	"kvorum/broker/storage/producer"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
)

// readSnapshot returns the verified content of a producer snapshot file, and its entries.
func (l *Log) readSnapshot(at kafka.Offset) ([]byte, []producer.Entry, error) {
	data, err := logfile.ReadChecked(l.dir.FS, l.dir.At(logfile.Name(at, logfile.Snapshot)), math.MaxInt64)
	if err != nil {
		return nil, nil, err
	}
	entries, err := l.dir.manifest.ParseSnapshot(at, data)
	return data, entries, err
}

// snapshotLost reports whether an error of readSnapshot means that the file is missing or corrupt.
func snapshotLost(err error) bool {
	return errors.Is(err, errNotExist) || errors.Is(err, producer.ErrCorrupt)
}

// canReplayFrom reports whether the batches after a snapshot still end its open transactions. Compaction or shortening may have removed their markers.
func (l *Log) canReplayFrom(at kafka.Offset, entries []producer.Entry) bool {
	if !slices.ContainsFunc(entries, func(e producer.Entry) bool { return e.TransactionFirst != kafka.NoOffset }) {
		return true
	}
	return (at >= l.deletions.state.Load().Purge.End || l.MayBeTiered()) && !l.wasShortened(at)
}

// wasShortened reports whether a segment has lost its first batches because they are below the log start offset.
func (l *Log) wasShortened(base kafka.Offset) bool {
	if base >= max(l.LogStart(), l.options.LogStart) {
		return false
	}
	header, _ := vfs.ReadStart(l.dir.FS, l.dir.At(logfile.Name(base, logfile.Log)), batch.HeaderSize) // The replay reports an error.
	return len(header) == batch.HeaderSize && batch.View(header).BaseOffset() > base
}

// statesBefore returns the producer state from the latest usable snapshot at or before base, and the offset of that snapshot. If there is no such
// snapshot, it returns the state at offset first, which is the base offset of the first segment. l.appending must be held.
func (l *Log) statesBefore(first, base kafka.Offset) (*producer.State, kafka.Offset, error) {
	states := producer.New(first, math.MaxInt64)
	defer l.placeReset(states)
	for _, at := range slices.Backward(l.snapshots) {
		if at > base || at < first {
			continue
		}
		if _, entries, err := l.readSnapshot(at); err == nil && l.canReplayFrom(at, entries) {
			states.Load(entries, at)
			return states, at, nil
		} else if err != nil && !snapshotLost(err) {
			return nil, 0, err
		}
	}
	if first <= l.LogStart() {
		return states, first, nil
	}
	open, ok := l.dir.manifest.OpenTransactions(first)
	if !ok {
		l.requestRemoteSnapshot(first)
		return nil, 0, fmt.Errorf("%w before offset %d; see `kvorum cluster health` for the repair", errNoRemoteSnapshot, first)
	}
	states.Load(open, first)
	return states, first, nil
}

// snapshotAt returns the producer snapshot at the base offset of a segment. If that file is missing or corrupt, it replays the batches since the
// previous snapshot. l.appending must not be held, and is not held during the replay.
func (l *Log) snapshotAt(base kafka.Offset) ([]byte, error) {
	if data, _, err := l.readSnapshot(base); !snapshotLost(err) {
		return data, err
	}
	l.appending.Lock()
	r := l.planReplay(base, base)
	l.appending.Unlock()
	if base < r.all[0].base {
		return nil, ErrSegmentGone
	}
	return r.snapshot()
}

// storeSnapshot durably writes a snapshot that was rebuilt or fetched. l.appending must be held.
func (l *Log) storeSnapshot(at kafka.Offset, data []byte) error {
	m, name := l.dir.manifest, logfile.Name(at, logfile.Snapshot)
	m.SetSnapshot(at, data)
	if err := m.Rewrite(); err != nil { // The checksum of an earlier snapshot must not outlive a power loss.
		return err
	}
	if err := vfs.Replace(l.dir.FS, l.dir.At(name), data); err != nil {
		return err
	}
	if i, listed := slices.BinarySearch(l.snapshots, at); !listed {
		l.snapshots = slices.Insert(slices.Clip(l.snapshots), i, at)
	}
	return nil
}

// discardSnapshot removes a snapshot that is missing or corrupt. The manifest retains its open transactions. l.appending must be held.
func (l *Log) discardSnapshot(at kafka.Offset, cause error) error {
	l.logger.Warn("deleting corrupt producer snapshot", "file", l.dir.At(logfile.Name(at, logfile.Snapshot)), "error", cause)
	l.snapshots = slices.DeleteFunc(slices.Clone(l.snapshots), func(other kafka.Offset) bool { return other == at })
	return l.removeSnapshotFiles(at)
}

// checkSnapshots verifies the snapshots in the offset range of a segment. It rebuilds the one at the base offset if earlier segments exist. The others date
// from clean shutdowns, and only shorten a replay.
func (l *Log) checkSnapshots(s *segment) error {
	var state segmentState
	var rebuild bool
	err := l.exclusively(s, func(s *segment) (err error) {
		state = l.stateOf(s)
		for _, at := range l.snapshots {
			if at >= s.base && (at < state.end || s == l.active()) {
				err = errors.Join(err, l.checkSnapshot(at))
			}
		}
		rebuild = s.base > l.FirstSegmentBase() && !slices.Contains(l.snapshots, s.base)
		return err
	})
	if err != nil || !rebuild {
		return err
	}
	data, err := l.snapshotAt(s.base)
	return l.exclusively(s, func(s *segment) error {
		if !l.current(state) {
			return filecache.ErrGone
		}
		if err != nil {
			l.recordReplayFailure(err)
			return err
		}
		return l.storeSnapshot(s.base, data)
	})
}

// checkSnapshot removes a snapshot or its history file if it is corrupt, and records the checksum of an inherited snapshot.
func (l *Log) checkSnapshot(at kafka.Offset) error {
	data, _, err := l.readSnapshot(at)
	if snapshotLost(err) {
		return l.discardSnapshot(at, err)
	}
	if err != nil {
		return err
	}
	l.dir.manifest.SetSnapshot(at, data)
	path := l.dir.At(sidecar.ProducerHistory.At(at))
	if data, err = logfile.ReadChecked(l.dir.FS, path, math.MaxInt64); err == nil {
		if _, err = l.dir.manifest.ParseHistory(at, data); err != nil {
			l.logger.Warn("deleting corrupt producer snapshot", "file", path, "error", err)
			return l.dir.FS.Remove(path)
		}
	}
	if errors.Is(err, errNotExist) {
		return nil
	}
	return err
}
