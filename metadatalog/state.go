package metadatalog

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sort"

	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

var (
	// ErrOffsetOutOfRange is returned for an offset before the log start offset or after the log end offset.
	ErrOffsetOutOfRange = errors.New("offset out of range")
	// ErrNotContiguous is returned for a batch that does not start where the previous batch ends.
	ErrNotContiguous = errors.New("batch is not contiguous with the log")
	// ErrEpochBackwards is returned for a batch whose epoch is lower than the log's last epoch.
	ErrEpochBackwards = errors.New("batch epoch is lower than the log's last epoch")
	// ErrAppliedBackwards is returned for an applied index that is lower than the stored one.
	ErrAppliedBackwards = errors.New("applied index is lower than the stored index")
	// ErrNotBoundary is returned if an offset must be the base offset of a batch but is in the middle of one.
	ErrNotBoundary = errors.New("offset is in the middle of a batch")
	// ErrTooLarge is returned for a write that exceeds a size limit.
	ErrTooLarge = errors.New("write exceeds the size limit")
)

const (
	// maxAppendBytes limits the size of one Append, which is held in memory twice (by the caller and by Pebble). The largest real appends, one Raft
	// command or one fetch response, are far smaller.
	maxAppendBytes = 64 << 20
	// maxPrivateBytes limits the size of one private value. All private values are kept in memory and included in every exported view.
	maxPrivateBytes = 1 << 20
	// maxPrivateKey limits the length of a private value's key. The code uses only a few fixed keys.
	maxPrivateKey = 128
)

// state is what the store knows about its log without reading a batch. It is a plain value that is updated after each write and does no I/O.
type state struct {
	// start is the first readable offset; start <= end. It is always the base offset of a batch, or equal to end.
	start kafka.Offset
	// startEpoch is the epoch of the record before start, or NoEpoch if start is 0.
	startEpoch kafka.LeaderEpoch
	// end is the offset of the next record to be appended.
	end kafka.Offset
	// epochs is strictly increasing in both fields, with offsets in [start, end). It is empty if and only if the log is empty.
	epochs []kafka.EpochStart
	// bytes is the total size of all batches.
	bytes   int64
	applied uint64
	private map[string][]byte
}

func emptyState() state {
	return state{startEpoch: kafka.NoEpoch, private: map[string][]byte{}}
}

// lastEpoch returns the epoch of the last record, even if that record exists only in the snapshot before the log start offset. For an empty log at
// offset 0 it returns 0, which is what Apache Kafka sends as its last fetched epoch (KafkaRaftLog.lastFetchedEpoch).
func (s *state) lastEpoch() kafka.LeaderEpoch {
	if n := len(s.epochs); n > 0 {
		return s.epochs[n-1].Epoch
	}
	return max(s.startEpoch, 0)
}

// endOfEpoch implements Apache Kafka's endOffsetForEpoch. It returns the largest epoch that is at most e, and that epoch's end offset. If e is above
// all epochs, the offset is the log end offset. If e is below the first epoch, the result is the log start offset with the epoch of the snapshot that
// ends there (KafkaRaftLog.endOffsetForEpoch, LeaderEpochFileCache.endOffsetFor).
func (s *state) endOfEpoch(e kafka.LeaderEpoch) kafka.EpochOffset {
	if e >= s.lastEpoch() {
		return kafka.EpochOffset{Offset: s.end, Epoch: s.lastEpoch()}
	}
	above := sort.Search(len(s.epochs), func(i int) bool { return s.epochs[i].Epoch > e })
	switch {
	case above > 0:
		return kafka.EpochOffset{Offset: s.epochs[above].Start, Epoch: s.epochs[above-1].Epoch}
	case s.start > 0:
		return kafka.EpochOffset{Offset: s.start, Epoch: s.startEpoch}
	}
	return kafka.EpochOffset{Offset: 0, Epoch: e}
}

// epochBefore returns the epoch of the record before offset at, which must be in [start, end].
func (s *state) epochBefore(at kafka.Offset) kafka.LeaderEpoch {
	above := sort.Search(len(s.epochs), func(i int) bool { return s.epochs[i].Start >= at })
	if above == 0 {
		return s.startEpoch
	}
	return s.epochs[above-1].Epoch
}

// check validates a against s without changing anything. It returns views of the batches, and the epochs that start in them.
func (s *state) check(a Append) (views []batch.View, epochs []kafka.EpochStart, err error) {
	if err := s.checkSmall(a); err != nil {
		return nil, nil, err
	}
	end, epoch, empty := s.end, s.lastEpoch(), len(s.epochs) == 0
	for v, err := range batch.All(a.Batches) {
		if err == nil {
			err = checkBatch(v, end, epoch)
		}
		if err != nil {
			return nil, nil, fmt.Errorf("append at offset %d: %w", end, err)
		}
		if v.Epoch() > epoch || empty {
			epochs = append(epochs, kafka.EpochStart{Epoch: v.Epoch(), Start: end})
		}
		end, epoch, empty = v.EndOffset(), v.Epoch(), false
		views = append(views, v)
	}
	return views, epochs, nil
}

func (s *state) checkSmall(a Append) error {
	if len(a.Batches) > maxAppendBytes {
		return fmt.Errorf("append %d bytes at offset %d: %w of %d bytes", len(a.Batches), s.end, ErrTooLarge, maxAppendBytes)
	}
	if a.AppliedIndex != 0 && a.AppliedIndex < s.applied {
		return fmt.Errorf("append at offset %d: %w: %d after %d", s.end, ErrAppliedBackwards, a.AppliedIndex, s.applied)
	}
	return checkPrivate(a.Private)
}

func checkPrivate(private map[string][]byte) error {
	for key, value := range private {
		if len(key) == 0 || len(key) > maxPrivateKey || len(value) > maxPrivateBytes {
			return fmt.Errorf("store private value %.*q of %d bytes: %w (keys must have 1-%d bytes, values at most %d)",
				maxPrivateKey, key, len(value), ErrTooLarge, maxPrivateKey, maxPrivateBytes)
		}
	}
	return nil
}

func checkBatch(v batch.View, end kafka.Offset, epoch kafka.LeaderEpoch) error {
	switch {
	case v.BaseOffset() != end:
		return fmt.Errorf("%w: its base offset is %d", ErrNotContiguous, v.BaseOffset())
	case v.Epoch() < epoch || v.Epoch() < 0:
		return fmt.Errorf("%w: %d after %d", ErrEpochBackwards, v.Epoch(), epoch)
	case v.Size() > batch.MaxMetadataSize:
		return fmt.Errorf("%w: the batch has %d bytes, the limit is %d", ErrTooLarge, v.Size(), batch.MaxMetadataSize)
	}
	return v.CheckCRC()
}

// appended updates s after an Append that check accepted.
func (s *state) appended(a Append, views []batch.View, epochs []kafka.EpochStart) {
	if n := len(views); n > 0 {
		s.end = views[n-1].EndOffset()
		s.bytes += int64(len(a.Batches))
	}
	s.epochs = append(s.epochs, epochs...)
	if a.AppliedIndex != 0 {
		s.applied = a.AppliedIndex
	}
	s.setPrivate(a.Private)
}

func (s *state) setPrivate(private map[string][]byte) {
	for key, value := range private {
		if value == nil {
			delete(s.private, key)
			continue
		}
		s.private[key] = bytes.Clone(value)
	}
}

// trimmed updates s after all batches before start were removed. bytes is their total size.
func (s *state) trimmed(start kafka.Offset, bytes int64) {
	s.bytes -= bytes
	s.startEpoch = s.epochBefore(start)
	above := sort.Search(len(s.epochs), func(i int) bool { return s.epochs[i].Start > start })
	kept := slices.Clone(s.epochs[max(above-1, 0):])
	if len(kept) > 0 && kept[0].Start < start {
		kept[0].Start = start
	}
	if start == s.end {
		kept = nil
	}
	s.start, s.epochs = start, kept
}

// reset updates s after all batches were removed. The log continues at the end of a snapshot.
func (s *state) reset(at kafka.EpochOffset) {
	s.start, s.end, s.epochs, s.startEpoch, s.bytes = at.Offset, at.Offset, nil, at.Epoch, 0
	if at.Offset == 0 {
		s.startEpoch = kafka.NoEpoch
	}
}

// clone returns a copy of s that later writes do not affect.
func (s *state) clone() state {
	c := *s
	c.epochs = slices.Clone(s.epochs)
	// Values are never modified in place, so only the map needs to be copied.
	c.private = maps.Clone(s.private)
	return c
}
