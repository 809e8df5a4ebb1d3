package listener

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/testkit/testtier"
	"kvorum/protocol"
)

// BenchmarkResponseStatistics compares the time to record a successful response with the time to encode it, for Produce and Fetch responses with one
// topic. The Fetch responses have no records, which makes their encoding as cheap as it can be.
func BenchmarkResponseStatistics(b *testing.B) {
	testtier.Manual(b, "KVORUM_BENCH")
	for _, partitions := range []int{1, 100, 1000} {
		produce := &kmsg.ProduceResponse{Version: 12, Topics: []kmsg.ProduceResponseTopic{{Topic: "orders"}}}
		fetch := &kmsg.FetchResponse{Version: 17, Topics: []kmsg.FetchResponseTopic{{}}}
		for range partitions {
			produce.Topics[0].Partitions = append(produce.Topics[0].Partitions, kmsg.NewProduceResponseTopicPartition())
			fetch.Topics[0].Partitions = append(fetch.Topics[0].Partitions, kmsg.NewFetchResponseTopicPartition())
		}
		var out []byte
		benchmarkResponse(b, produce, partitions, func() { out = protocol.AppendResponse(out[:0], 1, produce) })
		benchmarkResponse(b, fetch, partitions, func() { protocol.AppendFetch(new(protocol.Body), fetch, nil) })
	}
}

// benchmarkResponse measures one response. encode must encode it in the same way as the broker.
func benchmarkResponse(b *testing.B, response kmsg.Response, partitions int, encode func()) {
	served := &Served{Key: protocol.Key(response.Key()), Version: response.GetVersion(), Response: response}
	name := fmt.Sprintf("%s/partitions=%d/", served.Key, partitions)
	b.Run(name+"encode", func(b *testing.B) {
		for b.Loop() {
			encode()
		}
	})
	b.Run(name+"record", func(b *testing.B) {
		var s statistics
		for b.Loop() {
			s.record(time.Second, served)
		}
	})
}
