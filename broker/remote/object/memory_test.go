package object

import (
	"strings"
	"testing"
)

func TestMemoryEstimateCoversWhatAManifestRetains(t *testing.T) {
	const head = `{"version":"1","chunkIndex":{"type":"fixed","originalChunkSize":1},
"segmentIndexes":{"offset":{},"timestamp":{},"producerSnapshot":{},"leaderEpoch":{}},`
	for _, field := range []string{
		`"encryption":{"dataKey":"?"}`, `"encryption":{"aad":"?"}`, `"chunkIndex":{"transformedChunks":"?"}`,
		`"remoteLogSegmentMetadata":{"remoteLogSegmentId":{"topicIdPartition":{"topicPartition":{"topic":"?"}}}}`,
	} {
		m, err := ParseManifest([]byte(head + strings.Replace(field, "?", strings.Repeat("AAAA", 10_000), 1) + "}"))
		if err != nil || m.MemoryBytes() < 30_000 {
			t.Errorf("%s is not counted: %v", field, err)
		}
	}
}
