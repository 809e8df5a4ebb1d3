package importer

import (
	"fmt"
	"hash/crc32"
	"slices"
	"strconv"
	"strings"

	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// inventoryName is the file in which earlier releases list the partitions of a log directory.
const inventoryName = "kvorum-partitions"

// WALMarks are the empty files that earlier releases create alongside the write-ahead log. Their names look like partitions.
var WALMarks = []string{"kvorum-wal+DO-NOT-REMOVE+run-kvorum-storage-replay-0", "kvorum-wal+DO-NOT-REMOVE+run-kvorum-storage-replay-00"}

// ObsoleteInLogDir reports whether a file of a log directory is one that the journal replaces. An earlier release writes such a file whenever it starts.
func ObsoleteInLogDir(name string) bool {
	return name == inventoryName || name == "kvorum-required-release" || strings.HasSuffix(name, checksumsSuffix) || hasFile(inLogDir, name)
}

// LogDir is the state that an earlier release has left in a log directory. Package journal describes the fields.
type LogDir struct {
	Checksums map[string]string
	// Logs is nil if the directory has no inventory.
	Logs      map[string]InventoryEntry
	TopicIDs  map[string]kafka.TopicID
	StartNs   int64
	Recovered bool
}

// InventoryEntry identifies the directory of one partition.
type InventoryEntry struct {
	Topic     kafka.TopicID
	ChangedNs int64
}

// ReadLogDir reads the files of an earlier release in a log directory that has the given files. It skips invalid lines.
func ReadLogDir(fs vfs.FS, dir string, names []string) (d LogDir, err error) {
	if d.Checksums, err = readChecksums(fs, dir, names); err != nil || !slices.Contains(names, inventoryName) {
		return d, err
	}
	text, err := read(fs, dir, inventoryName)
	d.Logs, d.TopicIDs = map[string]InventoryEntry{}, map[string]kafka.TopicID{}
	for line := range strings.Lines(text) {
		if fields := strings.Fields(line); strings.HasSuffix(line, "\n") && len(fields) >= 2 {
			d.apply(fields[0], fields[1], fields[2:])
		}
	}
	return d, err
}

// apply replays one line of the inventory.
func (d *LogDir) apply(verb, subject string, rest []string) {
	switch verb {
	case "start":
		d.StartNs, _ = strconv.ParseInt(subject, 10, 64) // 0 stands for an unknown time.
		d.Recovered = false
	case "recovered":
		d.Recovered = subject == strconv.FormatInt(d.StartNs, 10)
	case "remove":
		delete(d.Logs, subject)
	case "drop-id":
		delete(d.TopicIDs, subject)
	}
	if len(rest) != 2 {
		return
	}
	topic, badID := kafka.ParseUUID(rest[0])
	ns, badTime := strconv.ParseInt(rest[1], 10, 64)
	switch {
	case badID != nil:
	case verb == "add" && badTime == nil:
		d.Logs[subject] = InventoryEntry{topic, ns}
	case verb == "id" && rest[1] == fmt.Sprintf("%08x", crc32.Checksum(fmt.Appendf(nil, "id %s %s ", subject, rest[0]), castagnoli)):
		d.TopicIDs[subject] = topic
	}
}
