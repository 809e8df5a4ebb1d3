package logdirs

import (
	"errors"

	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// CorruptLogs lists the partitions whose logs are known to be corrupt, including logs that corruption prevents from opening. It does not open any log.
func (d *Dirs) CorruptLogs() []storage.Corruption {
	var all []storage.Corruption
	for _, e := range d.list(func(e *logEntry) bool { return e.parent.offline() == nil }) {
		if found := e.corruption(); found != nil {
			all = append(all, *found)
		}
	}
	return all
}

func (e *logEntry) corruption() *storage.Corruption {
	if l := e.log.Load(); l != nil {
		if d, err := l.Corruptions().First(), l.Err(); d != nil || err == nil || storage.FaultOf(err) != storage.CorruptionFault {
			return d
		}
		return storage.CorruptionOf(e.partition, l.Err(), l.LocalStart()) // The corruption took the log offline.
	}
	if !e.mu.TryLock() {
		return nil // The log is being opened.
	}
	defer e.mu.Unlock()
	if e.err == nil || storage.FaultOf(e.err) != storage.CorruptionFault || errors.Is(e.err, batch.ErrMagic) {
		return nil
	}
	return storage.CorruptionOf(e.partition, e.err, e.start)
}

// MarkRepairNeeded records that a log may need a repair.
func (d *Dirs) MarkRepairNeeded() { d.mayNeedRepair.Store(true) }

// MayNeedRepair reports whether any log may have needed a repair since startup. It is almost always false, which lets callers skip checking each log.
func (d *Dirs) MayNeedRepair() bool { return d.mayNeedRepair.Load() }

// CorruptionIn returns the known corruption of one partition, or nil if there is none.
func (d *Dirs) CorruptionIn(p kafka.TopicPartition) *storage.Corruption {
	e := d.entry(p)
	if e == nil || e.parent.offline() != nil {
		return nil
	}
	return e.corruption()
}
