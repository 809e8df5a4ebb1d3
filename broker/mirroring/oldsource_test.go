package mirroring_test

import (
	"encoding/binary"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/protocol"
	"kvorum/protocol/batch"
)

// oldSource is a source broker that serves what no real broker does on request: corrupt and oversized batches. Like Apache Kafka 2.3, it has no topic
// IDs. It creates no fetch sessions.
type oldSource struct {
	listener net.Listener
	topic    string

	mu sync.Mutex
	// logs holds the batches of each partition. Each batch has one offset. A nil batch stands for one that is larger than any response may be.
	logs [][][]byte
	// overrides replaces the logs of some partitions. Each function completes the response for a fetch offset.
	overrides map[int32]override
}

type override func(offset int64, p *kmsg.FetchResponseTopicPartition)

func startOldSource(t *testing.T, topic string, logs ...[][]byte) *oldSource {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := &oldSource{listener: listener, topic: topic, logs: logs}
	var running sync.WaitGroup
	running.Go(func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			running.Go(func() { s.serve(conn) })
		}
	})
	t.Cleanup(func() {
		listener.Close()
		running.Wait() // The destination has stopped by now, and has closed its connections.
	})
	return s
}

// batches returns a log of n batches.
func batches(n int) (log [][]byte) {
	for offset := range kafka.Offset(n) {
		log = append(log, batch.AppendData(nil, offset, 77, time.Now().UnixMilli(), [][]byte{[]byte("value")}))
	}
	return log
}

func (s *oldSource) replace(partition int, log [][]byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.logs[partition] = log
}

func (s *oldSource) override(overrides map[int32]override) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.overrides = overrides
}

// listOffsets reports the offsets of an overridden partition.
func (s *oldSource) listOffsets(req *kmsg.ListOffsetsRequest, resp *kmsg.ListOffsetsResponse) {
	s.mu.Lock()
	defer s.mu.Unlock()
	resp.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: s.topic}}
	for _, requested := range req.Topics[0].Partitions {
		var p kmsg.FetchResponseTopicPartition
		s.overrides[requested.Partition](0, &p)
		offset, found := map[int64]int64{-2: p.LogStartOffset, -1: p.HighWatermark}[requested.Timestamp]
		if !found {
			offset = -1
		}
		resp.Topics[0].Partitions = append(resp.Topics[0].Partitions, kmsg.ListOffsetsResponseTopicPartition{Partition: requested.Partition, Offset: offset})
	}
}

func (s *oldSource) serve(conn net.Conn) {
	defer conn.Close()
	for {
		frame, err := protocol.ReadFrame(conn, 1<<20, nil)
		if err != nil {
			return
		}
		req, err := protocol.Decode(frame)
		if err != nil {
			return
		}
		resp := req.Response()
		switch resp := resp.(type) {
		case *kmsg.ApiVersionsResponse:
			resp.ApiKeys = []kmsg.ApiVersionsResponseApiKey{
				{ApiKey: kmsg.Fetch.Int16(), MaxVersion: 11}, {ApiKey: kmsg.ListOffsets.Int16(), MaxVersion: 5}, {ApiKey: kmsg.Metadata.Int16(), MaxVersion: 8},
				{ApiKey: kmsg.DescribeConfigs.Int16(), MaxVersion: 2},
			}
		case *kmsg.DescribeConfigsResponse:
			resp.Resources = []kmsg.DescribeConfigsResponseResource{{
				ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: s.topic,
				Configs: []kmsg.DescribeConfigsResponseResourceConfig{
					{Name: "cleanup.policy", Value: new("compact")}, {Name: "retention.ms", Value: new("-1")}, {Name: "delete.retention.ms", Value: new("86400000")},
				},
			}}
		case *kmsg.ListOffsetsResponse:
			s.listOffsets(req.Body.(*kmsg.ListOffsetsRequest), resp)
		case *kmsg.MetadataResponse:
			s.describe(resp)
		case *kmsg.FetchResponse:
			if !s.fetch(req.Body.(*kmsg.FetchRequest), resp) {
				conn.Write(binary.BigEndian.AppendUint32(nil, 1<<30))
				return
			}
			time.Sleep(5 * time.Millisecond) // in place of the long poll
		}
		conn.Write(protocol.AppendResponse(nil, req.CorrelationID, resp))
	}
}

func (s *oldSource) describe(resp *kmsg.MetadataResponse) {
	resp.Brokers = []kmsg.MetadataResponseBroker{{Host: "127.0.0.1", Port: int32(s.listener.Addr().(*net.TCPAddr).Port)}}
	resp.Topics = []kmsg.MetadataResponseTopic{{Topic: &s.topic}}
	for id := range int32(len(s.logs)) {
		resp.Topics[0].Partitions = append(resp.Topics[0].Partitions, kmsg.MetadataResponseTopicPartition{Partition: id, LeaderEpoch: 77})
	}
}

// fetch returns false if the response would be too large. As in Apache Kafka, only the first batch of a response may exceed the limit of the request.
func (s *oldSource) fetch(req *kmsg.FetchRequest, resp *kmsg.FetchResponse) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	resp.Topics = []kmsg.FetchResponseTopic{{Topic: s.topic}}
	empty := true
	for _, requested := range req.Topics[0].Partitions {
		log, p := s.logs[requested.Partition], kmsg.NewFetchResponseTopicPartition()
		p.Partition, p.HighWatermark, p.LogStartOffset = requested.Partition, int64(len(log)), 0
		if complete := s.overrides[requested.Partition]; complete != nil {
			complete(requested.FetchOffset, &p)
			resp.Topics[0].Partitions = append(resp.Topics[0].Partitions, p)
			continue
		}
		for _, b := range log[requested.FetchOffset:] {
			if b == nil && empty {
				return false
			} else if b == nil {
				break
			}
			p.RecordBatches, empty = append(p.RecordBatches, b...), false
		}
		resp.Topics[0].Partitions = append(resp.Topics[0].Partitions, p)
	}
	return true
}
