package checkpoint

import (
	"bytes"
	"errors"
	"fmt"
	iofs "io/fs"
	"strconv"
	"strings"

	"kvorum/broker/storage/internal/importer"
	"kvorum/broker/storage/internal/logfile"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// PartitionMetadata is the name of the file that contains the topic ID of a partition directory.
const PartitionMetadata = "partition.metadata"

// ReadTopicID returns the topic ID of a partition directory. The copy in the manifest has a checksum, and applies unless partition.metadata has an
// unrelated ID. Without that copy, ok is false if the file is missing, or if it is empty or all zeros, as after a power loss. A KRaft broker treats
// such a directory as a stray.
func ReadTopicID(fs vfs.FS, dir string) (id kafka.TopicID, ok bool, err error) {
	names, err := fs.List(dir)
	if err != nil && !errors.Is(err, iofs.ErrNotExist) {
		return id, false, fmt.Errorf("list %s: %w", dir, err)
	}
	m, err := importer.Peek(fs, dir, names)
	if err != nil {
		return id, false, err
	}
	id, ok, err = readTopicIDFile(fs, dir)
	if recorded, has := m.TopicID(); has && (!ok || resembles(id, recorded)) {
		return recorded, true, nil
	}
	return id, ok, err
}

// resembles reports whether two IDs have at least half of their bytes in common, which those of two topics never do.
func resembles(a, b kafka.TopicID) bool {
	same := 0
	for i := range a {
		if a[i] == b[i] {
			same++
		}
	}
	return same >= len(a)/2
}

// CheckTopicID returns ErrCorrupt unless partition.metadata has the given ID.
func CheckTopicID(fs vfs.FS, dir string, want kafka.TopicID) error {
	id, _, err := readTopicIDFile(fs, dir)
	if err == nil && id != want {
		return fmt.Errorf("%s: %w: it does not contain topic ID %s", fs.PathJoin(dir, PartitionMetadata), ErrCorrupt, want)
	}
	return err
}

func readTopicIDFile(fs vfs.FS, dir string) (id kafka.TopicID, ok bool, err error) {
	path := fs.PathJoin(dir, PartitionMetadata)
	data, missing, err := read(fs, path)
	if err != nil || missing || len(bytes.Trim(data, "\x00")) == 0 {
		return kafka.TopicID{}, false, err
	}
	id, err = ParseTopicID(path, data)
	return id, err == nil, err
}

// WriteTopicID writes partition.metadata in a new partition directory. The file is written once, in place and without an fsync, so creating a
// partition needs no fsync. A process crash may leave the file empty, and a power loss may also leave it missing. ReadTopicID treats both as a
// missing file, so a log needs SyncTopicID, or a durable copy of the ID elsewhere, before its first append.
func WriteTopicID(fs vfs.FS, dir string, id kafka.TopicID) error {
	return logfile.Write(fs, fs.PathJoin(dir, PartitionMetadata), AppendTopicID(nil, id))
}

// SyncTopicID makes the content of partition.metadata durable. The file's name becomes durable with the next fsync of the partition directory. A
// directory without the file predates topic IDs and is left unchanged.
func SyncTopicID(fs vfs.FS, dir string) error {
	path := fs.PathJoin(dir, PartitionMetadata)
	switch _, err := fs.Stat(path); {
	case err == nil:
		f, err := vfs.OpenReadWrite(fs, path)
		if err != nil {
			return fmt.Errorf("fsync %s: %w", path, err)
		}
		return vfs.SyncAndClose(f, path)
	case !errors.Is(err, iofs.ErrNotExist):
		return fmt.Errorf("stat %s: %w", path, err)
	}
	return nil
}

// AppendTopicID appends the content of partition.metadata to dst. Like Apache Kafka, it writes no trailing newline.
func AppendTopicID(dst []byte, id kafka.TopicID) []byte {
	return fmt.Appendf(dst, "version: %d\ntopic_id: %s", version, id)
}

// ParseTopicID parses the content of partition.metadata. Like Apache Kafka, it accepts later versions, so that a broker can be downgraded. path is
// used only in errors.
func ParseTopicID(path string, data []byte) (kafka.TopicID, error) {
	first, rest, _ := strings.Cut(string(data), "\n")
	second, _, _ := strings.Cut(rest, "\n")
	v, ok := value(first, "version")
	if n, err := strconv.ParseInt(v, 10, 32); !ok || err != nil || n < version {
		return kafka.TopicID{}, corruptf(path, 1, "invalid version %.40q", first)
	}
	text, ok := value(second, "topic_id")
	id, err := kafka.ParseUUID(text)
	if !ok || err != nil || id.IsZero() {
		return kafka.TopicID{}, corruptf(path, 2, "invalid topic ID %.60q", second)
	}
	return id, nil
}

func value(line, key string) (string, bool) {
	k, v, ok := strings.Cut(strings.TrimSuffix(line, "\r"), ":")
	return strings.TrimSpace(v), ok && k == key
}
