package quorum

import (
	"context"
	"net"
	"reflect"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"kvorum/internal/kafka"
	"kvorum/internal/testkit/testleak"
	"kvorum/metadatalog/image"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
	"kvorum/quorum/controller"
	"kvorum/quorum/core"
	"kvorum/security/link"
)

// serveLogInfo starts a server that handles one request per connection with answer. If answer returns nil, the server closes the connection, like a
// broker that does not support the request.
func serveLogInfo(t *testing.T, respond func(*protocol.GetReplicaLogInfoRequest) *protocol.GetReplicaLogInfoResponse) image.Endpoint {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{})
	t.Cleanup(func() { l.Close(); <-ended })
	go func() {
		defer close(ended)
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			frame, err := protocol.ReadFrame(conn, 1<<20, nil)
			if err != nil {
				t.Error(err)
			}
			req, err := protocol.Decode(frame)
			if err != nil {
				t.Error(err)
			} else if resp := respond(req.Body.(*protocol.GetReplicaLogInfoRequest)); resp != nil {
				conn.Write(protocol.AppendResponse(nil, req.CorrelationID, resp))
			}
			conn.Close()
		}
	}()
	at := l.Addr().(*net.TCPAddr)
	return image.Endpoint{Name: "L", Host: "127.0.0.1", Port: uint16(at.Port)}
}

// queryOnce executes one query.
func queryOnce(t *testing.T, partitions []controller.PartitionKey, at ...image.Endpoint) core.LogsReported {
	t.Helper()
	defer testleak.None(t, goleak.IgnoreCurrent())
	results := make(chan core.LogsReported, 1)
	l := newLogReader(link.Plaintext, func(_ context.Context, ev core.LogsReported) { results <- ev })
	l.timeout = testTimeout
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() { defer close(ended); l.run(ctx) }()
	l.submit([]core.LogQuery{{Broker: 7, Round: 9, Endpoints: at, Partitions: partitions}})
	ev := <-results
	cancel()
	<-ended
	if ev.Broker != 7 || ev.Round != 9 || (ev.Problem == "") != (ev.Logs != nil) {
		t.Fatalf("%+v", ev)
	}
	return ev
}

// TestLogQuery checks that a broker's listeners are tried in order and that partitions that were not requested are ignored.
func TestLogQuery(t *testing.T) {
	a, b := kafka.TopicID{15: 1}, kafka.TopicID{15: 2}
	requested := []controller.PartitionKey{{Topic: a, Partition: 3}, {Topic: b}, {Topic: a, Partition: 4}}
	epochs := []kafka.EpochStart{{Epoch: 1, Start: 50}}
	unsupported := serveLogInfo(t, func(*protocol.GetReplicaLogInfoRequest) *protocol.GetReplicaLogInfoResponse { return nil })
	open := serveLogInfo(t, func(req *protocol.GetReplicaLogInfoRequest) *protocol.GetReplicaLogInfoResponse {
		resp := &protocol.GetReplicaLogInfoResponse{BrokerEpoch: 40}
		for _, topic := range req.Topics {
			out := protocol.GetReplicaLogInfoResponseTopic{TopicID: topic.TopicID}
			for _, p := range append(topic.Partitions, 99) {
				out.Partitions = append(out.Partitions, protocol.GetReplicaLogInfoResponseTopicPartition{
					Partition: p, LastWrittenLeaderEpoch: 1, CurrentLeaderEpoch: 2, LogEndOffset: 100 + int64(p), Epochs: epochs, HighWatermark: 70,
				})
			}
			resp.Topics = append(resp.Topics, out)
		}
		resp.Topics[1].Partitions[0].ErrorCode = int16(errcode.KafkaStorageError)
		return resp
	})
	end := func(offset kafka.Offset) controller.LogEnd {
		return controller.LogEnd{Broker: 40, Current: 2, Last: kafka.EpochOffset{Epoch: 1, Offset: offset}, Epochs: epochs, HighWatermark: 70}
	}
	want := map[controller.PartitionKey]controller.LogEnd{requested[0]: end(103), requested[2]: end(104)}
	if got := queryOnce(t, requested, unsupported, open); !reflect.DeepEqual(got.Logs, want) {
		t.Errorf("%+v", got)
	}
	for what, at := range map[string][]image.Endpoint{"no listener": nil, "EOF": {unsupported}} {
		if got := queryOnce(t, requested, at...); !strings.Contains(got.Problem, what) {
			t.Errorf("%s: %q", what, got.Problem)
		}
	}
	refusing := serveLogInfo(t, func(req *protocol.GetReplicaLogInfoRequest) *protocol.GetReplicaLogInfoResponse {
		return protocol.Failure(&protocol.Request{Body: req}, errcode.ClusterAuthorizationFailed.Err()).(*protocol.GetReplicaLogInfoResponse)
	})
	if got := queryOnce(t, requested, refusing); !strings.Contains(got.Problem, "CLUSTER_AUTHORIZATION_FAILED") {
		t.Errorf("%q", got.Problem)
	}
}
