package logdirs

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"kvorum/broker/storage"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
)

// abortPollInterval is how often SuspendCleaning checks whether an aborted compaction has ended.
const abortPollInterval = 10 * time.Millisecond

// SuspendCleaning aborts any compaction or shortening of a log. Until resume is called, none starts, and no future log replaces the log.
func (d *Dirs) SuspendCleaning(ctx context.Context, l *storage.Log) (resume func(), err error) {
	for {
		d.mu.Lock()
		abort := d.cleaner.busy[l]
		if abort == nil {
			d.cleaner.busy[l] = func() {}
		}
		d.mu.Unlock()
		if abort == nil {
			return func() { d.doneCleaning(l) }, nil
		}
		if abort(); !clock.Sleep(ctx, abortPollInterval) {
			return nil, ctx.Err()
		}
	}
}

func (d *Dirs) entryOfLog(l *storage.Log) *logEntry {
	d.mu.RLock()
	defer d.mu.RUnlock()
	if e := d.partitions[l.Partition()]; e != nil && e.log.Load() == l {
		return e
	}
	return nil
}

// Cleaned returns the offset up to which a log has been compacted, or NoOffset.
func (d *Dirs) Cleaned(l *storage.Log) kafka.Offset {
	if e := d.entryOfLog(l); e != nil {
		return d.cleaned(e)
	}
	return kafka.NoOffset
}

// MarkDirty durably makes the next compaction of a log start at or before an offset.
func (d *Dirs) MarkDirty(l *storage.Log, from kafka.Offset) error {
	e := d.entryOfLog(l)
	if e == nil {
		return fmt.Errorf("%s: %w", l.Partition(), ErrNoLog)
	}
	return cmp.Or(d.setCleaned(e, max(min(d.cleaned(e), from), 0)), e.parent.offline())
}
