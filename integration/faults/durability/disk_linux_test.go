//go:build processes

package durability

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/history"
	"kvorum/protocol/batch"
)

const offsetsTopic = "__consumer_offsets"

func glob(t *testing.T, dir, pattern string) []string {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(dir, pattern))
	if err != nil {
		t.Fatal(err)
	}
	return paths
}

// partitionDirs returns the directories of a topic's partitions. Both topics of these tests have fewer than 100.
func partitionDirs(t *testing.T, dataDir, topic string) []string {
	t.Helper()
	return append(glob(t, dataDir, topic+"-[0-9]"), glob(t, dataDir, topic+"-[0-9][0-9]")...)
}

// readLog returns the values in a partition directory, indexed by offset. It reads the segments
// itself, without the broker's recovery code, and stops at the first corrupt batch or gap.
func readLog(t *testing.T, dir string) (values []string) {
	t.Helper()
	for _, segment := range glob(t, dir, "*.log") {
		data, err := os.ReadFile(segment)
		if err != nil {
			t.Fatal(err)
		}
		for b, err := range batch.All(data) {
			if err != nil || b.CheckCRC() != nil || int(b.BaseOffset()) != len(values) {
				return values
			}
			records := b.Records()
			for records.Next() {
				values = append(values, string(records.Record().Value))
			}
			if err := records.Err(); err != nil {
				t.Fatalf("%s: %v", segment, err)
			}
		}
	}
	return values
}

// recordsOn returns the records of the load's topic that a log directory holds.
func recordsOn(t *testing.T, dataDir string) map[history.Position]string {
	t.Helper()
	records := map[history.Position]string{}
	for partition := range int32(cluster.TopicPartitions) {
		for offset, value := range readLog(t, filepath.Join(dataDir, fmt.Sprint(cluster.Topic, "-", partition))) {
			records[history.Position{Partition: partition, Offset: int64(offset)}] = value
		}
	}
	return records
}

// commitMetadata is the metadata of each commit. With it, commitsOn needs no decoder for the coordinator's records.
func commitMetadata(group string, offset int64) string {
	return fmt.Sprintf("<%s at %d>", group, offset)
}

var commitPattern = regexp.MustCompile(`<(group-\d+) at (\d+)>`)

// commitsOn returns the latest offset of each group that a log directory holds.
func commitsOn(t *testing.T, dataDir string) map[string]int64 {
	t.Helper()
	commits := map[string]int64{}
	for _, dir := range partitionDirs(t, dataDir, offsetsTopic) {
		for _, value := range readLog(t, dir) {
			if m := commitPattern.FindStringSubmatch(value); m != nil {
				commits[m[1]], _ = strconv.ParseInt(m[2], 10, 64) // The pattern matches only digits.
			}
		}
	}
	return commits
}
