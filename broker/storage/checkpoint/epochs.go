package checkpoint

import (
	"bytes"
	"fmt"
	"slices"
	"sort"
	"strconv"

	"kvorum/broker/storage/internal/editlog"
	"kvorum/internal/invariant"
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/internal/vfs"
)

// EpochsFile is the name of a partition's leader epoch checkpoint.
const EpochsFile = "leader-epoch-checkpoint"

// Epochs is the leader epoch cache of a log (LeaderEpochFileCache). It maps each epoch to its start offset, and both are strictly increasing. An
// epoch ends where the next one starts, and the last one ends at the log end offset.
//
// The file is written before the recovery point advances past a change. Beyond the recovery point the file may be stale, and recovery derives the
// epochs from the batches.
//
// The zero value is an empty cache. Epochs is not safe for concurrent use. It grows by 16 bytes per leader change and shrinks as retention advances
// the log start offset.
type Epochs struct {
	starts []kafka.EpochStart
}

// Assign records that epoch starts at offset start, and reports whether the cache changed. It removes conflicting entries, which have an equal or
// higher epoch or start offset. Neither argument may be negative.
func (e *Epochs) Assign(epoch kafka.LeaderEpoch, start kafka.Offset) bool {
	if epoch < 0 || start < 0 {
		invariant.Broken("invalid leader epoch %d at start offset %d", epoch, start)
	}
	if last, ok := e.Latest(); ok && last.Epoch == epoch && start >= last.Start && !planted.Is(planted.SameEpochAgain) {
		return false
	}
	n := len(e.starts)
	for n > 0 && (e.starts[n-1].Epoch >= epoch || e.starts[n-1].Start >= start) {
		n--
	}
	e.starts = append(e.starts[:n], kafka.EpochStart{Epoch: epoch, Start: start})
	return true
}

// TruncateEnd removes the epochs that start at or after end, and reports whether there were any.
func (e *Epochs) TruncateEnd(end kafka.Offset) bool {
	return end >= 0 && e.keep(sort.Search(len(e.starts), func(i int) bool { return e.starts[i].Start >= end }))
}

// TruncateAbove removes the epochs that are higher than epoch, and reports whether there were any.
func (e *Epochs) TruncateAbove(epoch kafka.LeaderEpoch) bool { return e.keep(e.above(epoch)) }

// keep removes all but the first n epochs, and reports whether there were more.
func (e *Epochs) keep(n int) bool {
	changed := n < len(e.starts)
	e.starts = e.starts[:n]
	return changed
}

// TruncateStart removes everything before offset start. The epoch that contains start then starts there. It reports whether the cache changed.
func (e *Epochs) TruncateStart(start kafka.Offset) bool {
	n := 0
	for n < len(e.starts) && e.starts[n].Start <= start {
		n++
	}
	if n == 0 || n == 1 && e.starts[0].Start == start {
		return false
	}
	e.starts = slices.Delete(e.starts, 0, n-1)
	e.starts[0].Start = start
	return true
}

// Clear removes all epochs.
func (e *Epochs) Clear() { e.starts = nil }

// Len returns the number of epochs.
func (e *Epochs) Len() int { return len(e.starts) }

// All returns a copy of the epochs in ascending order.
func (e *Epochs) All() []kafka.EpochStart { return slices.Clone(e.starts) }

// Latest returns the highest epoch, which has no records yet if a leader has only just started it.
func (e *Epochs) Latest() (kafka.EpochStart, bool) {
	if len(e.starts) == 0 {
		return kafka.EpochStart{Epoch: kafka.NoEpoch, Start: kafka.NoOffset}, false
	}
	return e.starts[len(e.starts)-1], true
}

// ForOffset returns the epoch of the record at offset, or NoEpoch if offset precedes the first known epoch.
func (e *Epochs) ForOffset(offset kafka.Offset) kafka.LeaderEpoch {
	for i := len(e.starts) - 1; i >= 0; i-- {
		if e.starts[i].Start <= offset {
			return e.starts[i].Epoch
		}
	}
	return kafka.NoEpoch
}

// End returns the largest known epoch that does not exceed the requested one, and its end offset. It implements OffsetForLeaderEpoch and a follower's
// divergence check before it fetches (KIP-101, KIP-279).
//
// The latest epoch ends at logEnd. For an epoch below the first known one, End returns the requested epoch and the start offset of the first known
// epoch. For an epoch above all known ones, or for NoEpoch, it returns NoEpoch and NoOffset.
func (e *Epochs) End(epoch kafka.LeaderEpoch, logEnd kafka.Offset) (kafka.LeaderEpoch, kafka.Offset) {
	if epoch == kafka.NoEpoch {
		return kafka.NoEpoch, kafka.NoOffset
	}
	if last, ok := e.Latest(); ok && last.Epoch == epoch {
		return epoch, logEnd
	}
	next := e.above(epoch)
	switch {
	case next == len(e.starts):
		return kafka.NoEpoch, kafka.NoOffset
	case next == 0:
		return epoch, e.starts[0].Start
	}
	return e.starts[next-1].Epoch, e.starts[next].Start
}

// above returns the index of the first entry whose epoch is higher than epoch.
func (e *Epochs) above(epoch kafka.LeaderEpoch) int {
	return sort.Search(len(e.starts), func(i int) bool { return e.starts[i].Epoch > epoch })
}

// ReadEpochs reads leader-epoch-checkpoint in a partition directory. A missing file yields an empty cache. If the file is corrupt, the log can
// rebuild the epochs from its batches.
func ReadEpochs(fs vfs.FS, dir string) (*Epochs, error) {
	return LoadEpochs(fs, dir, new(editlog.File))
}

// LoadEpochs is like ReadEpochs, but also rejects a file that is older than the partition's manifest requires. An import discards the revision, so a
// file without a checksum is older too.
func LoadEpochs(fs vfs.FS, dir string, m *editlog.File) (*Epochs, error) {
	path := fs.PathJoin(dir, EpochsFile)
	data, revision, err := Read(fs, path, m)
	if err != nil {
		return nil, err
	}
	if data != nil && revision < Revision(m, EpochsFile) && !bytes.Equal(data, header(nil, 0)) {
		return nil, fmt.Errorf("%s: %w: the checksum is missing", path, ErrCorrupt)
	}
	return ParseEpochs(path, data)
}

// ParseEpochs parses the content of leader-epoch-checkpoint, which has one "epoch offset" entry per line. path is used only in errors.
func ParseEpochs(path string, data []byte) (*Epochs, error) {
	e := &Epochs{}
	err := entries(path, data, func(line int, fields []string) error {
		if len(fields) != 2 {
			return corruptf(path, line, "found %d fields, expected epoch and offset", len(fields))
		}
		epoch, err := strconv.ParseInt(fields[0], 10, 32)
		if err != nil || epoch < 0 {
			return corruptf(path, line, "invalid leader epoch %.40q", fields[0])
		}
		start, err := strconv.ParseInt(fields[1], 10, 64)
		if err != nil || start < 0 {
			return corruptf(path, line, "invalid offset %.40q", fields[1])
		}
		next := kafka.EpochStart{Epoch: kafka.LeaderEpoch(epoch), Start: kafka.Offset(start)}
		if last, ok := e.Latest(); ok && (next.Epoch <= last.Epoch || next.Start <= last.Start) {
			return corruptf(path, line, "epoch %d at offset %d is out of order after epoch %d at offset %d", next.Epoch, next.Start, last.Epoch, last.Start)
		}
		e.starts = append(e.starts, next)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return e, nil
}

// Append appends the content of leader-epoch-checkpoint to dst.
func (e *Epochs) Append(dst []byte) []byte {
	dst = header(dst, len(e.starts))
	for _, s := range e.starts {
		dst = fmt.Appendf(dst, "%d %d\n", s.Epoch, s.Start)
	}
	return dst
}
