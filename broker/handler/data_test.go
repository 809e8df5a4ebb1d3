package handler

import (
	"errors"
	"io"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/replica"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/record"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// records returns one batch with the given values.
func records(values ...string) []byte {
	var b batch.Builder
	b.Reset()
	for _, v := range values {
		b.Add(1_700_000_000_000, nil, []byte(v))
	}
	return b.AppendTo(nil, 0, kafka.NoEpoch)
}

// produceTo returns a Produce request with one batch.
func produceTo(topic string, p int32, data []byte) *kmsg.ProduceRequest {
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis = -1, 10_000
	req.Topics = []kmsg.ProduceRequestTopic{{
		Topic: topic, TopicID: topicID(topic), Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: p, Records: data}},
	}}
	return req
}

func (w *fixture) produce(version int16, req *kmsg.ProduceRequest) kmsg.ProduceResponseTopicPartition {
	w.t.Helper()
	return send[*kmsg.ProduceResponse](w, version, req).Topics[0].Partitions[0]
}

func TestProduceAndFetch(t *testing.T) {
	w := newFixture(t)
	w.publish(topic("a"), partition("a", 0, self))
	for version := int16(3); version <= 13; version++ {
		p := w.produce(version, produceTo("a", 0, records("x", "y")))
		if p.ErrorCode != 0 || p.BaseOffset != int64(2*(version-3)) || p.LogAppendTime != -1 {
			t.Fatalf("v%d: %+v", version, p)
		}
	}
	for version := int16(4); version <= 18; version++ {
		res := send[*kmsg.FetchResponse](w, version, fetchOf("a", 5))
		p := res.Topics[0].Partitions[0]
		if p.ErrorCode != 0 || p.HighWatermark != 22 || p.LastStableOffset != 22 || p.AbortedTransactions != nil {
			t.Fatalf("v%d: %+v", version, p)
		}
		v, _, err := batch.Next(p.RecordBatches)
		if err != nil || v.BaseOffset() != 4 || v.Count() != 2 {
			t.Fatalf("v%d: unexpected first batch %v, error %v", version, v, err)
		}
		if version >= 5 && p.LogStartOffset != 0 {
			t.Errorf("v%d: got log start offset %d, want 0", version, p.LogStartOffset)
		}
	}
	committed := fetchOf("a", 0)
	committed.IsolationLevel = 1
	if p := send[*kmsg.FetchResponse](w, 12, committed).Topics[0].Partitions[0]; p.AbortedTransactions == nil {
		t.Errorf("read_committed fetch has a null list of aborted transactions")
	}
}

func fetchOf(topic string, offset int64) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.MaxBytes, req.SessionEpoch = 1<<20, -1
	p := kmsg.NewFetchRequestTopicPartition()
	p.FetchOffset, p.PartitionMaxBytes = offset, 1<<20
	req.Topics = []kmsg.FetchRequestTopic{{Topic: topic, TopicID: topicID(topic), Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	return req
}

func TestProduceErrors(t *testing.T) {
	w := newFixture(t)
	w.publish(topic("a"), partition("a", 0, self), topic("far"), partition("far", 0, other), topic("__consumer_offsets"),
		partition("__consumer_offsets", 0, self))
	w.transactions.code = errcode.TransactionAbortable
	corrupt := records("x")
	corrupt[len(corrupt)-1] ^= 1
	var txn batch.Builder
	txn.Reset()
	txn.Add(0, nil, []byte("x"))
	txn.SetProducer(1, 0, 0, true)
	for _, c := range []struct {
		name  string
		topic string
		data  []byte
		code  errcode.Code
	}{
		{"unknown topic", "none", records("x"), errcode.UnknownTopicOrPartition},
		{"not the leader", "far", records("x"), errcode.NotLeaderOrFollower},
		{"corrupt", "a", corrupt, errcode.CorruptMessage},
		{"two batches", "a", append(records("x"), records("y")...), errcode.InvalidRecord},
		{"no batch", "a", []byte{}, errcode.InvalidRecord},
		{"transactional", "a", txn.AppendTo(nil, 0, 0), errcode.InvalidTxnState},
		{"transactional, not the leader", "far", txn.AppendTo(nil, 0, 0), errcode.NotLeaderOrFollower},
		{"internal", "__consumer_offsets", records("x"), errcode.InvalidTopicException},
	} {
		t.Run(c.name, func(t *testing.T) {
			req, id := produceTo(c.topic, 0, c.data), "id"
			req.TransactionID = &id
			p := w.produce(9, req)
			if code(p.ErrorCode) != c.code || p.BaseOffset != -1 {
				t.Errorf("%v: %+v", code(p.ErrorCode), p)
			}
			req.Acks = 0
			if _, err := w.roundTrip("CLIENTS", "c", 9, req); !errors.Is(err, io.EOF) {
				t.Errorf("acks=0: got %v, want a closed connection", err)
			}
		})
	}
	if p := w.produce(13, produceTo("none", 0, records("x"))); code(p.ErrorCode) != errcode.UnknownTopicID {
		t.Errorf("%+v", p)
	}
	req := produceTo("a", 0, records("x"))
	req.Acks = 2
	if p := w.produce(9, req); code(p.ErrorCode) != errcode.InvalidRequiredAcks {
		t.Errorf("%+v", p)
	}
	if p := send[*kmsg.FetchResponse](w, 12, fetchOf("a", 0)).Topics[0].Partitions[0]; p.HighWatermark != 0 {
		t.Errorf("rejected records were appended: %+v", p)
	}
}

// From v10, the response contains the current leader and its endpoint.
func TestResponsesIncludeCurrentLeader(t *testing.T) {
	w := newFixture(t)
	w.publish(topic("far"), partition("far", 0, other))
	res := send[*kmsg.ProduceResponse](w, 10, produceTo("far", 0, records("x")))
	p := res.Topics[0].Partitions[0]
	if p.CurrentLeader.LeaderID != 2 || len(res.Brokers) != 1 || res.Brokers[0].Host != "b2" {
		t.Errorf("%+v %+v", p, res.Brokers)
	}
	fetch := send[*kmsg.FetchResponse](w, 16, fetchOf("far", 0))
	f := fetch.Topics[0].Partitions[0]
	if code(f.ErrorCode) != errcode.NotLeaderOrFollower || f.CurrentLeader.LeaderID != 2 || len(fetch.Brokers) != 1 {
		t.Errorf("%+v %+v", f, fetch.Brokers)
	}
}

func TestFranzGoReceivesALeaderHintThatItFollows(t *testing.T) {
	w := newFixture(t)
	followed, led := partition("followed", 0, other, self), partition("led", 0, self, other)
	followed.LeaderEpoch, led.LeaderEpoch = 1, 1
	w.publish(topic("followed"), followed, topic("led"), led)
	for _, c := range []struct {
		software, topic string
		want            errcode.Code
	}{{"kgo", "followed", errcode.NotLeaderOrFollower}, {"kgo", "led", errcode.FencedLeaderEpoch}, {"other", "followed", errcode.FencedLeaderEpoch}} {
		client, err := kgo.NewClient(kgo.SeedBrokers(w.listen("CLIENTS")), kgo.SoftwareNameAndVersion(c.software, "1"))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(client.Close)
		req := fetchOf(c.topic, 0)
		req.Topics[0].Partitions[0].CurrentLeaderEpoch = 0
		if resp, err := req.RequestWith(t.Context(), client.SeedBrokers()[0]); err != nil || code(resp.Topics[0].Partitions[0].ErrorCode) != c.want {
			t.Errorf("%+v: got %+v, %v", c, resp, err)
		}
	}
}

func TestListOffsets(t *testing.T) {
	w := newFixture(t)
	w.publish(topic("a"), partition("a", 0, self))
	w.produce(9, produceTo("a", 0, records("x", "y", "z")))
	for _, c := range []struct {
		version   int16
		timestamp int64
		offset    int64
		code      errcode.Code
	}{
		{1, -1, 3, errcode.None}, {1, -2, 0, errcode.None}, {11, -1, 3, errcode.None}, {11, -2, 0, errcode.None},
		{7, -3, 0, errcode.None}, {6, -3, -1, errcode.UnsupportedVersion}, {8, -4, 0, errcode.None}, {7, -4, -1, errcode.UnsupportedVersion},
		{9, -5, -1, errcode.None}, {8, -5, -1, errcode.UnsupportedVersion}, {11, -6, -1, errcode.None}, {10, -6, -1, errcode.UnsupportedVersion},
		{11, -7, -1, errcode.UnsupportedVersion}, {5, 1_700_000_000_000, 0, errcode.None}, {5, 1_700_000_000_001, -1, errcode.None},
	} {
		res := send[*kmsg.ListOffsetsResponse](w, c.version, listOf("a", c.timestamp))
		if p := res.Topics[0].Partitions[0]; code(p.ErrorCode) != c.code || p.Offset != c.offset {
			t.Errorf("v%d, timestamp %d: %+v", c.version, c.timestamp, p)
		}
	}
	twice := listOf("a", -1)
	twice.Topics = append(twice.Topics, twice.Topics[0])
	if res := send[*kmsg.ListOffsetsResponse](w, 5, twice); code(res.Topics[0].Partitions[0].ErrorCode) != errcode.InvalidRequest {
		t.Errorf("%+v", res)
	}
	if res := send[*kmsg.ListOffsetsResponse](w, 5, listOf("none", -1)).Topics[0]; code(res.Partitions[0].ErrorCode) !=
		errcode.UnknownTopicOrPartition {
		t.Errorf("%+v", res)
	}
}

func listOf(topic string, timestamp int64) *kmsg.ListOffsetsRequest {
	req := kmsg.NewPtrListOffsetsRequest()
	p := kmsg.NewListOffsetsRequestTopicPartition()
	p.Timestamp, p.CurrentLeaderEpoch = timestamp, -1
	req.ReplicaID = -1
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{p}}}
	return req
}

// A replica fetch advances the high watermark, so it requires CLUSTER_ACTION. Outside the inter-broker listener, the permission must be granted
// explicitly.
func TestUnauthorizedReplicaFetchIsRejected(t *testing.T) {
	for _, c := range []struct {
		listener   string
		authorizer Authorizer
		code       errcode.Code
		committed  kafka.Offset
	}{
		{"OUTSIDE", nil, errcode.TopicAuthorizationFailed, 0},
		{"OUTSIDE", openToAll{}, errcode.TopicAuthorizationFailed, 0},
		{"OUTSIDE", nodesOnly(), errcode.None, 1},
		{"INSIDE", denyAll{}, errcode.TopicAuthorizationFailed, 0},
		{"INSIDE", nil, errcode.None, 1},
	} {
		w := newFixture(t, func(cfg *Config) { cfg.Authorizer = c.authorizer })
		w.publish(topic("a"), partition("a", 0, self, other))
		p, err := w.replicas.Lookup(kafka.TopicPartition{Topic: "a"})
		if err != nil {
			t.Fatal(err)
		}
		o := replica.AppendOptions{LeaderEpoch: kafka.NoEpoch}
		o.NowMs = 1_700_000_000_000
		if _, err := p.Append(records("x"), o); err != nil {
			t.Fatal(err)
		}
		req := fetchOf("a", 1)
		req.ReplicaState.ID, req.ReplicaState.Epoch = int32(other), int64(epochOf(other))
		res := sendAs[*kmsg.FetchResponse](w, c.listener, "broker", 17, req)
		if got := code(res.Topics[0].Partitions[0].ErrorCode); got != c.code || p.HighWatermark() != c.committed {
			t.Errorf("%+v: got %v and high watermark %d", c, got, p.HighWatermark())
		}
	}
}

// An incremental fetch need not list its partitions, returns only changes, and can add and remove partitions.
func TestFetchSession(t *testing.T) {
	for _, version := range []int16{7, 12, 13, 18} {
		w := newFixture(t)
		w.publish(topic("a"), partition("a", 0, self), topic("b"), partition("b", 0, self))
		w.produce(9, produceTo("a", 0, records("x")))
		first := fetchOf("a", 1)
		first.SessionEpoch = 0
		res := send[*kmsg.FetchResponse](w, version, first)
		if res.SessionID == 0 || len(res.Topics) != 1 {
			t.Fatalf("v%d: %+v", version, res)
		}
		next := func(epoch int32, change ...func(*kmsg.FetchRequest)) *kmsg.FetchResponse {
			req := kmsg.NewPtrFetchRequest()
			req.MaxBytes, req.SessionID, req.SessionEpoch = 1<<20, res.SessionID, epoch
			for _, f := range change {
				f(req)
			}
			return send[*kmsg.FetchResponse](w, version, req)
		}
		if got := next(1); got.ErrorCode != 0 || len(got.Topics) != 0 || got.SessionID != res.SessionID {
			t.Fatalf("v%d: want an empty incremental response, got %+v", version, got)
		}
		w.produce(9, produceTo("a", 0, records("y")))
		if got := next(2); len(got.Topics) != 1 || len(got.Topics[0].Partitions[0].RecordBatches) == 0 {
			t.Fatalf("v%d: %+v", version, got)
		}
		got := next(3, func(r *kmsg.FetchRequest) { r.Topics = append(fetchOf("b", 0).Topics, fetchOf("a", 2).Topics...) })
		if len(got.Topics) != 1 || got.Topics[0].Topic != "b" && kafka.TopicID(got.Topics[0].TopicID) != topicID("b") {
			t.Fatalf("v%d: %+v", version, got)
		}
		if got := next(3); code(got.ErrorCode) != errcode.InvalidFetchSessionEpoch {
			t.Errorf("v%d: reused epoch: %+v", version, got)
		}
		if got := next(4, func(r *kmsg.FetchRequest) {
			r.ForgottenTopics = []kmsg.FetchRequestForgottenTopic{{Topic: "a", TopicID: topicID("a"), Partitions: []int32{0}}}
		}); got.ErrorCode != 0 {
			t.Fatalf("v%d: forgetting a partition failed: %+v", version, got)
		}
		w.produce(9, produceTo("a", 0, records("z")))
		if got := next(5); got.ErrorCode != 0 || len(got.Topics) != 0 {
			t.Errorf("v%d: forgotten partition was returned: %+v", version, got)
		}
		w.publish(&record.RemoveTopicRecord{TopicID: topicID("b")})
		want := errcode.UnknownTopicOrPartition
		if version >= 13 {
			want = errcode.UnknownTopicID
		}
		for epoch := int32(6); epoch < 8; epoch++ { // an error is repeated in every response
			if got := next(epoch); len(got.Topics) != 1 || code(got.Topics[0].Partitions[0].ErrorCode) != want {
				t.Errorf("v%d: deleted topic: %+v", version, got)
			}
		}
		if got := next(-1); got.SessionID != 0 || w.handlers.sessions.len() != 0 {
			t.Errorf("v%d: %+v", version, got)
		}
		if got := next(8); code(got.ErrorCode) != errcode.FetchSessionIDNotFound {
			t.Errorf("v%d: %+v", version, got)
		}
	}
}

func TestFetchSessionNamesOrIDs(t *testing.T) {
	w := newFixture(t)
	w.publish(topic("a"), partition("a", 0, self))
	first := fetchOf("a", 0)
	first.SessionEpoch = 0
	id := send[*kmsg.FetchResponse](w, 12, first).SessionID
	req := fetchOf("a", 0)
	req.SessionID, req.SessionEpoch = id, 1
	if res := send[*kmsg.FetchResponse](w, 13, req); code(res.ErrorCode) != errcode.FetchSessionTopicIDError {
		t.Errorf("%+v", res)
	}
}

// TestFullDiskErrorHasMessage checks that a full disk gets an error message, because KAFKA_STORAGE_ERROR alone suggests a failed disk.
func TestFullDiskErrorHasMessage(t *testing.T) {
	for _, c := range []struct {
		err  error
		want string
	}{{replica.ErrFull, replica.ErrFull.Message}, {errcode.KafkaStorageError.Err(), ""}} {
		var out kmsg.ProduceResponseTopicPartition
		(&produceOp{}).fail(&out, c.err)
		text := ""
		if out.ErrorMessage != nil {
			text = *out.ErrorMessage
		}
		if out.ErrorCode != int16(errcode.KafkaStorageError) || text != c.want {
			t.Errorf("%v is reported as code %d with message %q", c.err, out.ErrorCode, text)
		}
	}
}

// len returns the number of sessions.
func (s *sessions) len() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.byID)
}
