package logdirs

import (
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"kvorum/broker/storage/internal/journal"
	"kvorum/broker/storage/sidecar"
	"kvorum/broker/storage/wal"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/nodedir"
)

// dirKind classifies the subdirectories of a log directory.
type dirKind uint8

const (
	notPartition dirKind = iota // not a partition directory
	current                     // topic-partition
	deleting                    // topic-partition.<32 hex digits>-delete: scheduled for deletion
	future                      // topic-partition.<32 hex digits>-future: a future replica (KIP-113)
	stray                       // topic-partition.<32 hex digits>-stray: not assigned, left for the operator
)

// dirSuffixes maps each kind to the suffix that follows the partition and the unique ID.
var dirSuffixes = map[dirKind]string{deleting: "-delete", future: "-future", stray: "-stray"}

// maxDirName is the file system limit on the length of a directory name.
const maxDirName = 255

// parseDirName parses a directory name (UnifiedLog.parseTopicPartitionName). The topic is everything before the last '-'. In a deleted or stray
// directory, the topic may have been truncated to fit the length limit.
func parseDirName(name string) (kafka.TopicPartition, dirKind) {
	kind := current
	for k, suffix := range dirSuffixes {
		rest, found := strings.CutSuffix(name, suffix)
		if !found {
			continue
		}
		dot := strings.LastIndexByte(rest, '.')
		if dot < 0 {
			return kafka.TopicPartition{}, notPartition
		}
		name, kind = rest[:dot], k
		break
	}
	dash := strings.LastIndexByte(name, '-')
	if dash < 1 || name == nodedir.MetadataDir || wal.IsMark(name) || slices.Contains(journal.OwnMarks, name) || slices.Contains(obsoleteMarks, name) {
		return kafka.TopicPartition{}, notPartition
	}
	n, err := strconv.ParseUint(name[dash+1:], 10, 31)
	if err != nil {
		return kafka.TopicPartition{}, notPartition
	}
	return kafka.TopicPartition{Topic: name[:dash], Partition: kafka.PartitionID(n)}, kind
}

// PartitionOf parses the name of a current partition directory. ok is false for any other directory, including deleted, future and stray ones.
func PartitionOf(name string) (p kafka.TopicPartition, ok bool) {
	p, kind := parseDirName(name)
	return p, kind == current
}

// deleteNamed removes the partitions whose current directories are among names.
func deleteNamed[V any](m map[kafka.TopicPartition]V, names []string) {
	for _, name := range names {
		if p, ok := PartitionOf(name); ok {
			delete(m, p)
		}
	}
}

// dirName returns the name of a partition directory of the given kind. id distinguishes it from other directories of the same partition
// (UnifiedLog.logDirNameWithSuffixCappedLength).
func dirName(p kafka.TopicPartition, kind dirKind, id kafka.UUID) string {
	if kind == current {
		return p.String()
	}
	tail := fmt.Sprintf("-%d.%s%s", p.Partition, hex.EncodeToString(id[:]), dirSuffixes[kind])
	return p.Topic[:min(len(p.Topic), maxDirName-len(tail))] + tail
}

// sidecars returns a log directory for access to kvorum's own files.
func (env *environment) sidecars(dir *directory) sidecar.Dir {
	return sidecar.Dir{FS: env.o.FS, Path: dir.Path}
}
