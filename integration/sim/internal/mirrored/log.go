package mirrored

import (
	"context"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/broker/storage"
	"kvorum/config"
	"kvorum/integration/sim/internal/leaderlog"
	"kvorum/integration/sim/internal/powerloss"
	"kvorum/internal/kafka"
)

const logDir = "/mirrored-0"

// defaultConfig opts out of flushing, so that a power loss tears segments.
var defaultConfig = storage.NewLogConfig(config.Layers{}, map[string]string{config.FlushBeforeAck: "false"})

func (w *world) newDisk() *vfs.MemFS {
	fs := vfs.NewCrashableMem()
	w.must(fs.MkdirAll(logDir, 0o755))
	powerloss.Sync(fs, "/")
	return fs
}

// logOwner supplies the producer reset to a log.
type logOwner struct {
	storage.Standalone
	w *world
}

func (o logOwner) ProducerReset() kafka.ProducerReset { return o.w.reset }

// openLog opens a log as after a crash of the process.
func (w *world) openLog(fs vfs.FS, start kafka.Offset) *storage.Log {
	c := defaultConfig
	c.Compact = true
	l, err := storage.Open(storage.Options{
		Partition: kafka.TopicPartition{Topic: "mirrored"}, TopicID: kafka.TopicID{1}, Dir: logDir, Files: storage.NewFiles(fs, 1000), Config: c,
		LogStart: start, ProducerExpirationMs: 1 << 50, NowMs: w.Now, Owner: logOwner{w: w},
	})
	w.must(err)
	return l
}

// compact rolls a log and compacts its stable records.
func (w *world) compact(l *storage.Log) {
	if l.ActiveBase() < l.LogEnd() {
		w.must(l.Roll(w.Now))
	}
	if l.LastStable() < l.LogEnd() || l.LogStart() == l.LogEnd() {
		return
	}
	all, options := storage.DirtyRange{First: l.LogStart(), End: l.LogEnd()}, storage.CleanerOptions{Threads: 1, KeyMemory: 1 << 16, IOMemory: 1}
	_, _, err := l.Compact(context.Background(), all, options, func(context.Context, int) error { return nil }, w.Now)
	w.must(err)
}

// read returns complete batches, and at least one if there is any.
func (w *world) read(l *storage.Log, from kafka.Offset, maxBytes int) []byte {
	data, err := leaderlog.ReadBatches(l, from, maxBytes)
	w.must(err)
	return data
}
