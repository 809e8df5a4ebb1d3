// Package object writes and reads the three objects of a remote segment in the format of Aiven's tiered storage plugin: the log, the indexes and the
// manifest. It caches nothing. docs/internals/formats/remote-segments.md describes the format.
package object

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"kvorum/broker/remote/core"
	"kvorum/internal/kafka"
)

// ErrCorrupt means that an object, a segment to upload or custom metadata is malformed, is truncated, exceeds a limit or fails a checksum.
var ErrCorrupt = errors.New("corrupt data")

func corrupt(format string, args ...any) error {
	return fmt.Errorf("%w: %w", ErrCorrupt, fmt.Errorf(format, args...))
}

// Kind is one of the three objects of a segment. Its value is the suffix of the object's key.
type Kind string

// The objects of a segment, in the order in which they are written.
const (
	LogObject      Kind = ".log"
	IndexesObject  Kind = ".indexes"
	ManifestObject Kind = ".rsm-manifest"
)

// Location is the common part of the keys of a segment's objects: the prefix and the name, without a suffix.
type Location string

// Key returns the key of one of the segment's objects.
func (l Location) Key(kind Kind) string { return string(l) + string(kind) }

// Name holds the parts of an object key that identify a segment.
type Name struct {
	Partition core.Partition
	Start     kafka.Offset
	ID        core.SegmentID
}

const (
	idLength     = 22
	offsetLength = 20
)

// PartitionPrefix returns the prefix that the keys of all objects of a partition share.
func PartitionPrefix(prefix string, p core.Partition) string {
	return fmt.Sprintf("%s%s-%s/%d/", prefix, p.Topic, p.TopicID, p.Partition)
}

// Location returns where the segment is written under a prefix. No slash is added to the prefix.
func (n Name) Location(prefix string) Location {
	return Location(fmt.Sprintf("%s%020d-%s", PartitionPrefix(prefix, n.Partition), n.Start, n.ID))
}

// ParseKey splits an object key. It returns false if the key is not the key of a segment's object under the prefix.
func ParseKey(prefix, key string) (Name, Kind, bool) {
	rest, ok := strings.CutPrefix(key, prefix)
	parts := strings.SplitN(rest, "/", 4)
	const baseLength = offsetLength + 1 + idLength
	if !ok || len(parts) != 3 || len(parts[0]) < idLength+2 || len(parts[2]) < baseLength {
		return Name{}, "", false
	}
	// IDs and topic names can contain a hyphen, so the parts are separated by length.
	split := len(parts[0]) - idLength
	topicID, topicErr := kafka.ParseUUID(parts[0][split:])
	partition, partitionErr := strconv.ParseUint(parts[1], 10, 31)
	start, startErr := strconv.ParseUint(parts[2][:offsetLength], 10, 63)
	id, idErr := kafka.ParseUUID(parts[2][offsetLength+1 : baseLength])
	kind := Kind(parts[2][baseLength:])
	tp := kafka.TopicPartition{Topic: parts[0][:split-1], Partition: kafka.PartitionID(partition)}
	name := Name{Partition: core.Partition{TopicPartition: tp, TopicID: topicID}, Start: kafka.Offset(start), ID: core.SegmentID(id)}
	known := kind == LogObject || kind == IndexesObject || kind == ManifestObject
	if errors.Join(topicErr, partitionErr, startErr, idErr) != nil || !known || name.Location(prefix).Key(kind) != key {
		return Name{}, "", false
	}
	return name, kind, true
}
