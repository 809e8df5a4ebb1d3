// Package format defines the names and documents of a cluster backup in a bucket, and decides which objects a backup needs.
// docs/internals/formats/cluster-backup.md describes the format.
//
//kvorum:pure
package format

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"

	"kvorum/internal/kafka"
)

// The directories below a cluster's root.
const (
	MetadataDir = "metadata/"
	ReportDir   = "brokers/"
	LogDir      = "logs/"
	DeletionDir = "deleted/"
)

// Root returns the common prefix of the keys of a cluster's backup.
func Root(prefix, clusterID string) string { return prefix + "kvorum/" + EscapeID(clusterID) + "/" }

// ClustersRoot returns the prefix of the heartbeat objects, of which each cluster that writes to the prefix has one. It is no cluster's root, because
// EscapeID escapes "@".
func ClustersRoot(prefix string) string { return prefix + "kvorum/@clusters/" }

// EscapeID returns a cluster ID as one element of a key. A generated ID is unchanged, but any string is a valid cluster ID.
func EscapeID(id string) string {
	if strings.Trim(id, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_") == "" {
		return id
	}
	return "=" + hex.EncodeToString([]byte(id))
}

// UnescapeID is the inverse of EscapeID. It returns false for a name that EscapeID does not produce.
func UnescapeID(name string) (string, bool) {
	id := name
	if encoded, escaped := strings.CutPrefix(name, "="); escaped {
		decoded, err := hex.DecodeString(encoded)
		if err != nil {
			return "", false
		}
		id = string(decoded)
	}
	return id, id != "" && len(id) <= kafka.MaxClusterID && EscapeID(id) == name
}

// MetadataName returns the name of the metadata backup at an offset of the metadata log. Names sort like offsets, so a broker with an outdated image
// cannot replace the latest backup.
func MetadataName(at kafka.Offset) string { return fmt.Sprintf("%s%020d", MetadataDir, at) }

// IsMetadataName reports whether MetadataName produces name.
func IsMetadataName(name string) bool {
	at, err := strconv.ParseUint(strings.TrimPrefix(name, MetadataDir), 10, 63)
	return err == nil && MetadataName(kafka.Offset(at)) == name
}

// ReportName returns the name of a broker's report.
func ReportName(broker kafka.BrokerID) string { return fmt.Sprintf("%s%d", ReportDir, broker) }

// DeletionName returns the name of the empty object that records the deletion of a topic with a backup.
func DeletionName(id kafka.TopicID) string { return DeletionDir + id.String() }

// Key identifies a partition.
type Key struct {
	TopicID   kafka.TopicID     `json:"topic_id"`
	Partition kafka.PartitionID `json:"partition"`
}

// Compare orders keys by topic ID, then by partition.
func (k Key) Compare(other Key) int {
	return cmp.Or(k.TopicID.Compare(other.TopicID), cmp.Compare(k.Partition, other.Partition))
}

// Dir returns the directory that holds the backup of a compacted partition.
func (k Key) Dir() string { return fmt.Sprintf("%s%s/%d/", LogDir, k.TopicID, k.Partition) }

// LogKind is the kind of an object in the backup of a compacted partition. Its value is the suffix of the object's name.
type LogKind string

// The kinds of objects in the backup of a compacted partition.
const (
	ChunkObject      LogKind = "chunk"
	GenerationObject LogKind = "generation"
)

// LogObject identifies an object in the backup of a compacted partition. Only the partition's leader in Epoch writes it, and only once.
type LogObject struct {
	Key
	Epoch  kafka.LeaderEpoch
	Serial int64
	Kind   LogKind
}

// Name returns the name of the object.
func (o LogObject) Name() string {
	return fmt.Sprintf("%s%010d-%020d.%s", o.Dir(), o.Epoch, o.Serial, o.Kind)
}

// Compare orders the objects of one partition from oldest to latest.
func (o LogObject) Compare(other LogObject) int {
	return cmp.Or(cmp.Compare(o.Epoch, other.Epoch), cmp.Compare(o.Serial, other.Serial))
}

// ParseLogObject is the inverse of [LogObject.Name].
func ParseLogObject(name string) (LogObject, bool) {
	parts := strings.SplitN(name, "/", 5)
	if len(parts) != 4 {
		return LogObject{}, false
	}
	base, kind, _ := strings.Cut(parts[3], ".")
	epochText, serialText, _ := strings.Cut(base, "-")
	topic, topicErr := kafka.ParseUUID(parts[1])
	partition, partitionErr := strconv.ParseUint(parts[2], 10, 31)
	epoch, epochErr := strconv.ParseUint(epochText, 10, 31)
	serial, serialErr := strconv.ParseUint(serialText, 10, 62)
	o := LogObject{Key{topic, kafka.PartitionID(partition)}, kafka.LeaderEpoch(epoch), int64(serial), LogKind(kind)}
	return o, cmp.Or(topicErr, partitionErr, epochErr, serialErr) == nil && (o.Kind == ChunkObject || o.Kind == GenerationObject) && o.Name() == name
}
