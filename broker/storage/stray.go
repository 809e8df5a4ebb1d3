package storage

import (
	"sort"

	"kvorum/internal/kafka"
)

// StrayLog is a log that was renamed to a stray because it has a gap.
type StrayLog struct{ options Options }

// AsStray returns a handle for reading a closed log whose directory has been renamed to dir.
func (l *Log) AsStray(dir string, nowMs int64) *StrayLog {
	return &StrayLog{Options{
		Partition: l.Partition(), TopicID: l.TopicID(), Dir: dir, Files: l.options.Files, Config: l.Config(),
		LogStart: l.LogStart(), RecoveryPoint: l.RecoveryPoint(), HighWatermark: l.HighWatermark(), Disk: l.options.Disk,
		ProducerExpirationMs: l.options.ProducerExpirationMs, NowMs: nowMs,
		Lost: func(Loss) {}, // The segment list prevents recovery from truncating the log at the gap.
	}}
}

// Open opens the stray log. The caller must close it.
func (r *StrayLog) Open() (*Log, error) {
	l, err := Open(r.options)
	if err == nil {
		l.SetHighWatermark(r.options.HighWatermark)
	}
	return l, err
}

// DivergenceOffset returns the offset from which other does not have this log's records. Two replicas that have the same leader
// epoch at an offset are identical up to that offset. Records below the start of either log count as common.
func (l *Log) DivergenceOffset(other *Log) kafka.Offset {
	start, end := max(l.LogStart(), other.LogStart()), min(l.LogEnd(), other.LogEnd())
	return start + kafka.Offset(sort.Search(int(max(end-start, 0)), func(i int) bool {
		return l.EpochAt(start+kafka.Offset(i)) != other.EpochAt(start+kafka.Offset(i))
	}))
}
