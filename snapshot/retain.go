package snapshot

import (
	"errors"
	"fmt"
	"slices"

	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// Retention holds the retention limits (metadata.max.retention.bytes and metadata.max.retention.ms). A negative value means no limit.
type Retention struct {
	MaxBytes int64 // combined size of the log and snapshots
	MaxAgeMs int64 // measured from the snapshot's LastContainedLogTimestampMs
}

// Expire deletes the oldest snapshot if the log and snapshots together exceed MaxBytes, or if that snapshot is older than MaxAgeMs. It never deletes
// the only snapshot (KafkaRaftLog.maybeClean). It returns the new log start offset, which is the end of the oldest remaining snapshot. The caller
// trims the log to that offset and calls Expire again with the new log size, until deleted is false.
//
// A snapshot with a corrupt header counts as expired, so the age of the next snapshot decides.
func (d *Dir) Expire(r Retention, nowMs, logBytes int64) (logStart kafka.Offset, deleted bool, err error) {
	list := d.List()
	if len(list) < 2 {
		return 0, false, nil
	}
	oldest, next := list[len(list)-1], list[len(list)-2]
	total := logBytes
	for _, s := range list {
		total += s.Size
	}
	if r.MaxBytes < 0 || total <= r.MaxBytes {
		if r.MaxAgeMs < 0 {
			return 0, false, nil
		}
		young, err := d.younger(oldest.ID, nowMs-r.MaxAgeMs)
		if err != nil || young {
			return 0, false, err
		}
	}
	if err := d.remove(oldest.ID, nowMs); err != nil {
		return 0, false, err
	}
	return next.ID.Offset, true, nil
}

// younger reports whether a snapshot's last record was written at or after ms.
func (d *Dir) younger(id kafka.EpochOffset, ms int64) (bool, error) {
	r, err := d.Open(id)
	if errors.Is(err, ErrCorrupt) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	return r.Header().LastContainedLogTimestampMs >= ms, r.Close()
}

// DeleteBefore deletes every snapshot that ends before the log start offset, because the log cannot be replayed from it. The latest snapshot is
// always retained.
func (d *Dir) DeleteBefore(logStart kafka.Offset, nowMs int64) error {
	list := d.List()
	for i := len(list) - 1; i > 0; i-- {
		if list[i].ID.Offset >= logStart {
			continue
		}
		if err := d.remove(list[i].ID, nowMs); err != nil {
			return err
		}
	}
	return nil
}

// remove renames a snapshot to NAME.deleted. It remains readable until Purge removes it.
func (d *Dir) remove(id kafka.EpochOffset, nowMs int64) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	at := slices.IndexFunc(d.snapshots, func(s Info) bool { return s.ID == id })
	if at < 0 {
		return nil
	}
	if err := d.fs.Rename(d.file(id), d.file(id)+".deleted"); err != nil {
		return fmt.Errorf("delete snapshot %s: %w", Name(id), err)
	}
	d.deleted[id] = deletion{size: d.snapshots[at].Size, atMs: nowMs}
	d.snapshots = slices.Delete(d.snapshots, at, at+1)
	return nil
}

// Purge removes the files of snapshots that were deleted at least DeleteDelayMs ago.
func (d *Dir) Purge(nowMs int64) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	for id, del := range d.deleted {
		if nowMs-del.atMs < DeleteDelayMs {
			continue
		}
		if err := d.fs.Remove(d.file(id) + ".deleted"); err != nil {
			return fmt.Errorf("purge snapshot %s: %w", Name(id), err)
		}
		delete(d.deleted, id)
	}
	return nil
}

// LoadLatest calls load with the latest intact snapshot. If a snapshot is corrupt, it is renamed to NAME.damaged and load is called again with the
// previous one, so load must reset its state on each call. Each snapshot is read to its end after load returns, so what load has read can be trusted
// if LoadLatest returns no error. corrupt lists the errors of the renamed snapshots, for logging and metrics.
//
// ok is false if there is no snapshot and the log starts at offset 0. If the log starts later and no snapshot reaches its start offset, the node
// cannot recover on its own and LoadLatest returns an error.
func (d *Dir) LoadLatest(
	logStart kafka.Offset, load func(kafka.EpochOffset, *Reader) error,
) (id kafka.EpochOffset, ok bool, corrupt []error, err error) {
	for _, s := range d.List() {
		if s.ID.Offset < logStart {
			break
		}
		err := d.load(s.ID, load)
		if err == nil {
			return s.ID, true, corrupt, nil
		}
		if !errors.Is(err, ErrCorrupt) {
			return s.ID, false, corrupt, err
		}
		corrupt = append(corrupt, err)
		if err := d.setAside(s.ID); err != nil {
			return s.ID, false, corrupt, err
		}
	}
	if logStart > 0 {
		return id, false, corrupt, fmt.Errorf("load a snapshot from %s: no intact snapshot reaches offset %d, where the log starts: %w",
			d.path, logStart, errors.Join(append(corrupt, ErrNotFound)...))
	}
	return id, false, corrupt, nil
}

func (d *Dir) load(id kafka.EpochOffset, load func(kafka.EpochOffset, *Reader) error) error {
	r, err := d.Open(id)
	if err != nil {
		return err
	}
	err = load(id, r)
	if err == nil {
		err = r.Verify()
	}
	if err := errors.Join(err, r.Close()); err != nil {
		return fmt.Errorf("load snapshot %s: %w", Name(id), err)
	}
	return nil
}

// setAside renames a corrupt snapshot to NAME.damaged.
func (d *Dir) setAside(id kafka.EpochOffset) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.fs.Rename(d.file(id), d.file(id)+".damaged"); err != nil {
		return fmt.Errorf("set aside corrupt snapshot %s: %w", Name(id), err)
	}
	if err := vfs.SyncDir(d.fs, d.path); err != nil {
		return fmt.Errorf("set aside corrupt snapshot %s: %w", Name(id), err)
	}
	d.snapshots = slices.DeleteFunc(d.snapshots, func(s Info) bool { return s.ID == id })
	return nil
}
