package protocol

import (
	"bytes"
	"reflect"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
	"kvorum/protocol/loss"
)

// ownRequests returns one request for each kvorum-specific API, with all fields set.
func ownRequests() []kmsg.Request {
	return []kmsg.Request{
		&DescribeMigrationRequest{},
		&AlterMigrationRequest{Action: RollBackMigration, TimeoutMillis: 1 << 20},
		&GetReplicaLogInfoRequest{Topics: []GetReplicaLogInfoRequestTopic{{TopicID: [16]byte{15: 1}, Partitions: []int32{0, 7}},
			{TopicID: [16]byte{15: 2}, Partitions: []int32{1}}}},
		NewDocumentRequest(KeyRecoverQuorum, "what", []byte(`{"do":"it"}`)),
		NewDocumentRequest(KeyDeletedTopics, "", []byte(`{}`)),
		NewDocumentRequest(KeyRestoreTopic, "orders", []byte(`{"name":"orders"}`)),
		NewDocumentRequest(KeyRestoreUser, "alice", []byte(`[]`)),
		NewDocumentRequest(KeyDescribeProblems, "", []byte(`{}`)),
		NewDocumentRequest(KeyReadMetadataLog, "", []byte(`{}`)),
		NewDocumentRequest(KeySetAsideRecords, "", []byte(`{}`)),
		FaultReport{Broker: 1}.Request(),
		NewDocumentRequest(KeyDescribeRemoteStorage, "", []byte(`{}`)),
		NewDocumentRequest(KeyDescribeBalancer, "", []byte(`{}`)),
		NewDocumentRequest(KeyAlterBalancer, "", []byte(`{}`)),
		NewDocumentRequest(KeyDescribeLoad, "", []byte(`{}`)),
		NewDocumentRequest(KeyDescribeGuardrails, "", []byte(`{}`)),
		NewDocumentRequest(KeyAlterGuardrails, "", []byte(`{}`)),
		NewDocumentRequest(KeyDescribeClients, "", []byte(`{}`)),
		NewDocumentRequest(KeyDescribeMirrors, "", []byte(`{}`)),
		NewDocumentRequest(KeyAlterMirror, "", []byte(`{}`)),
		NewDocumentRequest(KeySyncMirror, "", []byte(`{}`)),
		NewDocumentRequest(KeyReportMirror, "", []byte(`{}`)),
		NewDocumentRequest(KeyDescribeRetentionHolds, "", []byte(`{}`)),
		NewDocumentRequest(KeyAlterRetentionHolds, "", []byte(`{}`)),
		ConfirmationQuery{Node: 1}.Request(),
		NewDocumentRequest(KeyDescribeScrub, "", []byte(`{}`)),
		NewDocumentRequest(KeyStartScrub, "", []byte(`{}`)),
		NewDocumentRequest(KeyCompareReplica, "", []byte(`{}`)),
		NewDocumentRequest(KeySkipCorruptRecords, "", []byte(`{}`)),
		NewDocumentRequest(KeyReportLosses, "", []byte(`{}`)),
		NewDocumentRequest(KeyDescribeLosses, "", []byte(`{}`)),
		NewDocumentRequest(KeyAlterLosses, "", []byte(`{}`)),
	}
}

func TestOwnRequests(t *testing.T) {
	requests := ownRequests()
	if len(requests) != len(own) {
		t.Fatalf("the test covers %d of %d requests", len(requests), len(own))
	}
	client := "c"
	for _, req := range requests {
		frame := AppendRequest(nil, 7, &client, req)[4:]
		got, err := Decode(frame)
		if err != nil {
			t.Fatalf("%T: %v", req, err)
		}
		if got.API != &own[Key(req.Key())].API || got.CorrelationID != 7 || !reflect.DeepEqual(got.Body, req) {
			t.Errorf("%T decoded as %+v of API %s", req, got.Body, got.API.Name)
		}
		for n := range len(frame) - 1 {
			if _, err := Decode(frame[:n]); err == nil && n < MinFrame+3 {
				t.Errorf("%T truncated to %d bytes decoded without an error", req, n)
			}
		}
		failed := Failure(got, errcode.New(errcode.ClusterAuthorizationFailed, "no"))
		response := AppendResponse(nil, 7, failed)
		back := got.Response()
		if id, err := ReadResponse(response[4:], back); err != nil || id != 7 || !bytes.Equal(back.AppendTo(nil), failed.AppendTo(nil)) {
			t.Errorf("%T: error response %+v decoded as %+v: %v", req, failed, back, err)
		}
	}
	progress := &DescribeMigrationResponse{Progress: []byte(`{"state":"x"}`)}
	back := &DescribeMigrationResponse{}
	if _, err := ReadResponse(AppendResponse(nil, 1, progress)[4:], back); err != nil || !bytes.Equal(back.Progress, progress.Progress) ||
		back.ErrorMessage != nil {
		t.Errorf("%+v: %v", back, err)
	}
	text := &DocumentResponse{key: KeyRecoverQuorum, Document: []byte(`{}`), Data: []byte{1, 2}}
	decoded := &DocumentResponse{key: KeyRecoverQuorum}
	if _, err := ReadResponse(AppendResponse(nil, 1, text)[4:], decoded); err != nil || !reflect.DeepEqual(decoded, text) {
		t.Errorf("%+v: %v", decoded, err)
	}
	logs := &GetReplicaLogInfoResponse{BrokerEpoch: 1 << 40,
		Topics: []GetReplicaLogInfoResponseTopic{{TopicID: [16]byte{15: 1}, Partitions: []GetReplicaLogInfoResponseTopicPartition{
			{Partition: 1, LastWrittenLeaderEpoch: 2, CurrentLeaderEpoch: 3, LogEndOffset: 1 << 33, ErrorCode: 4},
			{Partition: 2, Lost: &loss.Tail{Committed: 5, Flushed: 4}, Unflushed: true, Gap: &loss.Gap{From: 1, End: 1 << 33, Committed: 5}},
			{Partition: 5, LastWrittenLeaderEpoch: -1, HighWatermark: 1 << 34, Epochs: []kafka.EpochStart{{Epoch: 1, Start: 2}, {Epoch: 3, Start: 1 << 33}}},
		}}}}
	read := &GetReplicaLogInfoResponse{}
	if _, err := ReadResponse(AppendResponse(nil, 1, logs)[4:], read); err != nil || !reflect.DeepEqual(read, logs) {
		t.Errorf("%+v: %v", read, err)
	}
}

// TestOwnRequestsAreNotAnnounced checks that ApiVersions does not advertise kvorum-specific requests to Kafka clients.
func TestOwnRequestsAreNotAnnounced(t *testing.T) {
	h := NewHandlers[int](Controller)
	h.Bind(KeyDescribeMigration, 1)
	if keys := h.announced(); len(keys) != len(builtinAPIs) {
		t.Errorf("got advertised keys %v, want only the built-in APIs", keys)
	}
	if _, err := h.Lookup(KeyDescribeMigration, 0); err != nil {
		t.Error(err)
	}
	if _, ok := Lookup(FirstOwnKey + Key(len(own))); ok {
		t.Error("Lookup found a key past the end of the table")
	}
	defer func() {
		if r := recover(); r == nil || !strings.Contains(r.(string), "RecoverQuorum") {
			t.Errorf("binding RecoverQuorum on a controller listener: got %v, want a panic", r)
		}
	}()
	NewHandlers[int](Controller).Bind(KeyRecoverQuorum, 1)
}

// FuzzOwnAnswer checks that any response to a kvorum-specific request is either rejected or survives a round trip.
func FuzzOwnAnswer(f *testing.F) {
	message := "no"
	f.Add((&DescribeMigrationResponse{ErrorCode: 1, ErrorMessage: &message, Progress: []byte("{}")}).AppendTo(nil))
	f.Add((&AlterMigrationResponse{ErrorMessage: &message}).AppendTo(nil))
	f.Add((&GetReplicaLogInfoResponse{
		Topics: []GetReplicaLogInfoResponseTopic{{Partitions: make([]GetReplicaLogInfoResponseTopicPartition, 2)}}}).AppendTo(nil))
	f.Fuzz(func(t *testing.T, body []byte) {
		for _, req := range ownRequests() {
			resp := req.ResponseKind()
			if resp.ReadFrom(body) != nil {
				continue
			}
			again := req.ResponseKind()
			if err := again.ReadFrom(resp.AppendTo(nil)); err != nil || !bytes.Equal(again.AppendTo(nil), resp.AppendTo(nil)) {
				t.Errorf("round trip of %+v: got %+v, %v", resp, again, err)
			}
		}
	})
}
