package protocol_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
	"kvorum/protocol/listoffsets"
)

func partition(topic string, id kafka.PartitionID) kafka.TopicPartition {
	return kafka.TopicPartition{Topic: topic, Partition: id}
}

func TestRequestListsEachTopicOnce(t *testing.T) {
	t.Parallel()
	var r listoffsets.Request
	if !r.Empty() {
		t.Error("the zero request is not empty")
	}
	r.Add(partition("b", 1), 7, listoffsets.Earliest)
	r.Add(partition("a", 0), kafka.NoEpoch, 1000)
	r.Add(partition("b", 0), 0, listoffsets.Latest)
	var got []string
	for i, topic := range r.Message().Topics {
		for _, p := range topic.Partitions {
			got = append(got, fmt.Sprintf("%d: %s-%d epoch %d at %d", i, topic.Topic, p.Partition, p.CurrentLeaderEpoch, p.Timestamp))
		}
	}
	if want := []string{"0: b-1 epoch 7 at -2", "0: b-0 epoch 0 at -1", "1: a-0 epoch -1 at 1000"}; !slices.Equal(got, want) || r.Empty() {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestRequestIsFromConsumerByDefault(t *testing.T) {
	t.Parallel()
	if m := new(listoffsets.Request).Message(); m.ReplicaID != -1 || m.IsolationLevel != 0 {
		t.Errorf("got %+v, want a consumer that reads uncommitted records", m)
	}
	if m := (&listoffsets.Request{Replica: new(kafka.BrokerID(0)), ReadCommitted: true}).Message(); m.ReplicaID != 0 || m.IsolationLevel != 1 {
		t.Errorf("got %+v, want replica 0 and isolation level 1", m)
	}
}

func TestResultsCoverExactlyTheRequestedPartitions(t *testing.T) {
	t.Parallel()
	var r listoffsets.Request
	for id := range kafka.PartitionID(4) {
		r.Add(partition("a", id), kafka.NoEpoch, 1000)
	}
	response := func(partitions ...kmsg.ListOffsetsResponseTopicPartition) *kmsg.ListOffsetsResponse {
		return &kmsg.ListOffsetsResponse{Topics: []kmsg.ListOffsetsResponseTopic{{Topic: "a", Partitions: partitions}}}
	}
	type listed = kmsg.ListOffsetsResponseTopicPartition
	got := r.Read(
		response(listed{Partition: 0, Offset: 5, LeaderEpoch: 2, Timestamp: 1001}, listed{Partition: 9}),
		response(listed{Partition: 1, Offset: -1}, listed{Partition: 2, ErrorCode: int16(errcode.NotLeaderOrFollower)}),
	)
	want := listoffsets.Results{
		partition("a", 0): {Offset: 5, LeaderEpoch: 2, TimestampMs: 1001},
		partition("a", 1): {Offset: kafka.NoOffset},
		partition("a", 2): {Code: errcode.NotLeaderOrFollower},
		partition("a", 3): {Code: errcode.UnknownServerError, Omitted: true, Offset: kafka.NoOffset, LeaderEpoch: kafka.NoEpoch, TimestampMs: -1},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	for tp, result := range got {
		if result.Found() != (tp.Partition == 0) {
			t.Errorf("%s: Found is %v for %+v", tp, result.Found(), result)
		}
	}
}

func TestSendFailsWithoutListOffsetsResponse(t *testing.T) {
	t.Parallel()
	var r listoffsets.Request
	if _, err := r.Send(t.Context(), func(context.Context, kmsg.Request) (kmsg.Response, error) { return nil, io.EOF }); !errors.Is(err, io.EOF) {
		t.Errorf("got %v, want the error of the connection", err)
	}
	if _, err := r.Send(t.Context(), func(context.Context, kmsg.Request) (kmsg.Response, error) { return &kmsg.FetchResponse{}, nil }); err == nil {
		t.Error("a Fetch response was accepted")
	}
}
