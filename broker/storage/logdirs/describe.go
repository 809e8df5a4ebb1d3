package logdirs

import (
	"errors"
	"io/fs"
	"slices"

	"kvorum/broker/storage"
	"kvorum/internal/diskspace"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// DirectoryState describes a log directory for DescribeLogDirs.
type DirectoryState struct {
	Directory
	// TotalBytes and UsableBytes describe the disk. They are -1 if unknown.
	TotalBytes, UsableBytes int64
	Replicas                []ReplicaState
	Cordoned                bool
	// ReclaimableBytes is the size of the removed replicas and deleted topics whose files the broker deletes if it needs the space.
	ReclaimableBytes int64
}

// ReplicaState describes a replica in a log directory.
type ReplicaState struct {
	Partition kafka.TopicPartition
	SizeBytes int64
	// SizeUnknown is true if the size could not be measured.
	SizeUnknown bool
	// OffsetLag is the high watermark minus the log end offset for a current log. For a future log, it is the lag behind the current log.
	OffsetLag int64
	Future    bool
}

// Describe returns the state and the replicas of every log directory. The size of a log that is not open is taken from its files. An offline
// directory has Err set and lists no replicas.
func (d *Dirs) Describe() []DirectoryState {
	return d.DescribeOnly(func(kafka.TopicPartition) bool { return true })
}

// DescribeOnly is like Describe, but lists only the replicas of the wanted partitions. It does not measure the other logs.
func (d *Dirs) DescribeOnly(wanted func(kafka.TopicPartition) bool) []DirectoryState {
	states := make([]DirectoryState, 0, len(d.dirs))
	for _, dir := range d.dirs {
		state := DirectoryState{Directory: dir.Directory, TotalBytes: -1, UsableBytes: -1}
		if failed := dir.failure.Load(); failed != nil {
			state.Err = *failed
			states = append(states, state)
			continue
		}
		state.Cordoned = dir.cordoned.Load()
		state.ReclaimableBytes = d.reclaimableBytes(func(other *directory) bool { return other == dir })
		if dir.stalled() { // a new measurement could block
			last := dir.disk.Status()
			state.TotalBytes, state.UsableBytes = last.Total, last.Free
		} else if usage, err := d.o.FS.GetDiskUsage(dir.Path); err == nil {
			u := diskspace.Reported(dir.Path, diskspace.Usage{Total: int64(usage.UsedBytes + usage.AvailBytes), Free: int64(usage.AvailBytes)})
			state.TotalBytes, state.UsableBytes = u.Total, u.Free
			if !dir.hasInodes() {
				state.UsableBytes = 0 // The protocol has no field for inodes.
			}
		}
		entries := d.listAll(func(e *logEntry) bool { return e.parent == dir && wanted(e.partition) })
		state.Replicas = slices.Grow(state.Replicas, len(entries))
		for _, e := range entries {
			state.Replicas = append(state.Replicas, d.describe(e))
		}
		states = append(states, state)
	}
	return states
}

func (d *Dirs) describe(e *logEntry) ReplicaState {
	state := ReplicaState{Partition: e.partition, Future: e.future}
	if l := e.log.Load(); l != nil {
		state.SizeBytes = l.Size()
		if e.future {
			state.OffsetLag = d.futureLag(e.partition, l)
			return state
		}
		state.OffsetLag = max(int64(l.HighWatermark()-l.LogEnd()), 0)
		return state
	}
	if e.parent.stalled() {
		state.SizeUnknown = true // e.mu is held during I/O
		return state
	}
	e.mu.Lock()
	name := e.name
	e.mu.Unlock()
	size, err := storage.SizeIn(d.o.FS, d.o.FS.PathJoin(e.parent.Path, name))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		d.o.Logger.Warn("cannot determine log size", "partition", e.partition.String(), "error", err)
		state.SizeUnknown = true
	}
	state.SizeBytes = size
	return state
}

// futureLag returns how far a future log is behind the current log, or -1 if the current log is not open (ReplicaManager.getLogEndOffsetLag). The
// future log may briefly be ahead during a truncation.
func (d *Dirs) futureLag(p kafka.TopicPartition, future *storage.Log) int64 {
	e := d.entry(p)
	if e == nil || e.log.Load() == nil {
		return -1
	}
	return int64(e.log.Load().LogEnd() - future.LogEnd())
}

// SizeOf returns the number of open logs and their total size, for metrics.
func (d *Dirs) SizeOf() (open int, bytes int64) {
	for _, e := range d.list(nil) {
		if l := e.log.Load(); l != nil {
			open, bytes = open+1, bytes+l.Size()
		}
	}
	return open, bytes
}

// OverFileLimit reports whether the number of open log files exceeds OpenFiles because all of them are in use.
func (d *Dirs) OverFileLimit() bool { return d.files.OverLimit() }

// DirectoryAt returns the ID of the log directory with the given path, as reported by DescribeLogDirs. It returns LOG_DIR_NOT_FOUND if the path is
// not in log.dirs, and KAFKA_STORAGE_ERROR if the directory is offline (LogManager.isLogDirOnline).
func (d *Dirs) DirectoryAt(path string) (kafka.DirectoryID, error) {
	for _, dir := range d.dirs {
		if dir.Path == path {
			return dir.ID, dir.offline()
		}
	}
	return kafka.DirectoryUnassigned, errcode.New(errcode.LogDirNotFound, "log directory %q not found in this broker's log.dirs", path)
}

// StartupState describes the state of a log directory at startup.
type StartupState struct {
	Directory
	// Clean is true if the directory was shut down cleanly. Epoch is the broker epoch of that shutdown.
	Clean bool
	Epoch kafka.BrokerEpoch
}

// StartupStates returns the state of each log directory at startup, in the order of log.dirs. Err is set for directories that have failed since.
func (d *Dirs) StartupStates() []StartupState {
	var marks []StartupState
	for _, dir := range d.dirs {
		m := StartupState{dir.Directory, dir.clean, dir.epoch}
		if err := dir.failure.Load(); err != nil {
			m.Err = *err
		}
		marks = append(marks, m)
	}
	return marks
}
