package checkpoint

import (
	"maps"
	"slices"
	"strconv"

	"kvorum/broker/storage/internal/editlog"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// The names of the offset checkpoint files in a log directory.
const (
	// RecoveryPoint records the offset up to which each log has been fsynced. After an unclean shutdown, recovery validates everything from that offset
	// onward.
	RecoveryPoint = "recovery-point-offset-checkpoint"
	// LogStart records the log start offset of each log that starts after the base offset of its first segment.
	LogStart = "log-start-offset-checkpoint"
	// HighWatermark records the offset up to which each log was known to be committed.
	HighWatermark = "replication-offset-checkpoint"
	// Cleaner records the offset up to which each log has been compacted.
	Cleaner = "cleaner-offset-checkpoint"
)

// OffsetFiles lists the offset checkpoint files.
var OffsetFiles = []string{RecoveryPoint, LogStart, HighWatermark, Cleaner}

// Offsets is the content of an offset checkpoint, with one offset per partition.
type Offsets map[kafka.TopicPartition]kafka.Offset

// ReadOffsets reads an offset checkpoint. A missing file yields an empty result.
func ReadOffsets(fs vfs.FS, path string) (Offsets, error) {
	return LoadOffsets(fs, path, new(editlog.File))
}

// LoadOffsets is like ReadOffsets, but also rejects a file that is older than the journal of its directory requires.
func LoadOffsets(fs vfs.FS, path string, m *editlog.File) (Offsets, error) {
	data, _, err := Read(fs, path, m)
	if err != nil {
		return nil, err
	}
	return ParseOffsets(path, data)
}

// ParseOffsets parses the content of an offset checkpoint (OffsetCheckpointFile), which has one "topic partition offset" entry per line. path is used
// only in errors.
func ParseOffsets(path string, data []byte) (Offsets, error) {
	offsets := Offsets{}
	err := entries(path, data, func(line int, fields []string) error {
		if len(fields) != 3 {
			return corruptf(path, line, "found %d fields, expected topic, partition and offset", len(fields))
		}
		partition, err := strconv.ParseInt(fields[1], 10, 32)
		if err != nil || partition < 0 {
			return corruptf(path, line, "invalid partition %.40q", fields[1])
		}
		offset, err := strconv.ParseInt(fields[2], 10, 64)
		if err != nil || offset < 0 {
			return corruptf(path, line, "invalid offset %.40q", fields[2])
		}
		p := kafka.TopicPartition{Topic: fields[0], Partition: kafka.PartitionID(partition)}
		if _, duplicate := offsets[p]; duplicate {
			return corruptf(path, line, "duplicate partition %s", p)
		}
		offsets[p] = kafka.Offset(offset)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return offsets, nil
}

// Append appends the content of the checkpoint file to dst, sorted by topic and partition.
func (o Offsets) Append(dst []byte) []byte {
	dst = header(dst, len(o))
	for _, p := range slices.SortedFunc(maps.Keys(o), kafka.TopicPartition.Compare) {
		dst = append(dst, p.Topic...)
		dst = append(dst, ' ')
		dst = strconv.AppendInt(dst, int64(p.Partition), 10)
		dst = append(dst, ' ')
		dst = strconv.AppendInt(dst, int64(o[p]), 10)
		dst = append(dst, '\n')
	}
	return dst
}
