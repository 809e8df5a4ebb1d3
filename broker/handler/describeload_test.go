package handler

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
	"kvorum/protocol/load"
)

func describeLoad(w *fixture, document string) *protocol.DocumentResponse {
	return send[*protocol.DocumentResponse](w, 0, protocol.NewDocumentRequest(protocol.KeyDescribeLoad, "", []byte(document)))
}

func loadOf(w *fixture, q load.Query) load.Broker {
	w.t.Helper()
	time.Sleep(2 * time.Millisecond) // Rates have a resolution of one millisecond.
	document, _ := json.Marshal(q)
	report, err := load.ParseReport(describeLoad(w, string(document)).Document)
	if err != nil || report.Broker != self {
		w.t.Fatalf("got %+v and %v", report, err)
	}
	return report.Index()
}

func TestDescribeLoadCountsClientTrafficOnly(t *testing.T) {
	w := newFixture(t)
	alone := partition("a", 0, self, other)
	alone.ISR = []kafka.BrokerID{self}
	w.publish(topic("a"), alone, partition("a", 1, self), partition("a", 2, other))
	busy, idle, data := load.Key{Topic: topicID("a")}, load.Key{Topic: topicID("a"), Partition: 1}, records(strings.Repeat("x", 10_000))
	w.produce(9, produceTo("a", 0, data))
	replication := fetchOf("a", 0)
	replication.ReplicaID = int32(other)
	if got := send[*kmsg.FetchResponse](w, 11, replication).Topics[0].Partitions[0]; len(got.RecordBatches) != len(data) {
		t.Fatalf("the follower fetched %+v", got)
	}
	got := loadOf(w, load.Query{All: true})
	if r := got.Replicas[busy]; len(got.Replicas) != 2 || r.Bytes != int64(len(data)) || r.ProduceRate == 0 || r.FetchRate != 0 || got.Latency.Requests != 1 {
		t.Errorf("after a produce and a replica fetch: %+v", got)
	}
	if r := got.Replicas[idle]; r.LeaderMs == 0 || r.ProduceRate != 0 || len(got.Dirs) != 1 || got.Dirs[0].ID != (kafka.UUID{7}) {
		t.Errorf("idle partition or log directory: %+v", got)
	}
	send[*kmsg.FetchResponse](w, 11, fetchOf("a", 0))
	got = loadOf(w, load.Query{Partitions: []load.Key{busy, {Topic: topicID("a"), Partition: 2}, {Topic: topicID("unknown")}}})
	if len(got.Replicas) != 1 || got.Replicas[busy].FetchRate == 0 || got.Latency.Requests != 1 {
		t.Errorf("after a consumer fetch, for one hosted partition: %+v", got)
	}
	if got = loadOf(w, load.Query{}); len(got.Replicas) != 0 || len(got.Dirs) != 1 {
		t.Errorf("empty query: %+v", got)
	}
}

func TestDescribeLoadCountsRemovedReplicasAsUsable(t *testing.T) {
	w, data := newFixture(t), records("value")
	w.publish(topic("a"), partition("a", 0, self))
	w.produce(9, produceTo("a", 0, data))
	moved := partition("a", 0, other)
	moved.LeaderEpoch, moved.PartitionEpoch = 1, 2
	w.publish(moved)
	dirs := w.dirs.Describe()
	dirs[0].TotalBytes, dirs[0].UsableBytes = 10_000, 1000 // The fixture's file system has no size.
	if got := w.handlers.loadOf(dirs); len(got.Topics) != 0 || got.Dirs[0].UsableBytes != int64(1000+len(data)) {
		t.Errorf("got %+v, want no replica and %d more usable bytes", got, len(data))
	}
}

func TestDescribeLoadRejectsInvalidQueries(t *testing.T) {
	w := newFixture(t)
	tooMany := `{"partitions":[` + strings.Repeat("{},", load.MaxQueryPartitions) + "{}]}"
	for _, invalid := range []string{"", `{"partitions":[{"topic":"?"}]}`, tooMany, strings.Repeat(" ", load.MaxQueryBytes) + "{}"} {
		if got := code(describeLoad(w, invalid).ErrorCode); got != errcode.InvalidRequest {
			t.Errorf("%.30q: got %v, want INVALID_REQUEST", invalid, got)
		}
	}
}
