//go:build processes

package responses

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol/batch"
)

// decompressedSize produces records around the limit of max.decompressed.message.bytes, set as a cluster-wide default and then on the topic.
func (a *recorder) decompressedSize() {
	const key = "max.decompressed.message.bytes"
	a.createTopics("sizes")
	produce := func(codec batch.Codec, size int) func() kmsg.Request {
		return a.produceTo(-1, "sizes", 0, records(false, codec, strings.Repeat("x", 900), strings.Repeat("x", size)))
	}
	a.setConfigs(kmsg.ConfigResourceTypeBroker, "", key, "1007")
	for _, codec := range []batch.Codec{batch.None, batch.Gzip, batch.Snappy, batch.LZ4, batch.Zstd} {
		for _, size := range []int{1000, 1001} {
			// The other fields of a rejection differ: only kvorum sends a message, and only Apache Kafka sends the log start offset.
			p := a.request(12, produce(codec, size)).(*kmsg.ProduceResponse).Topics[0].Partitions[0]
			a.note(fmt.Sprintf("Produce a value of %d bytes with compression %s", size, codec),
				[]string{fmt.Sprintf("error %d, offset %d", p.ErrorCode, p.BaseOffset)})
		}
	}
	a.setConfigs(kmsg.ConfigResourceTypeTopic, "sizes", key, "1008")
	a.step("Produce within the topic's own record size limit", only(12), produce(batch.Gzip, 1001))
	a.step("IncrementalAlterConfigs with a record size limit of 0", only(1), alterConfigs(kmsg.ConfigResourceTypeTopic, "sizes", key, "0"))
}
