package handler

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	groupcore "kvorum/broker/coordinator/group/core"
	txncore "kvorum/broker/coordinator/txn/core"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/record"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// transactions is a fake coordinator that returns a fixed code and records its requests.
type transactions struct {
	mu        sync.Mutex
	requested []any
	code      errcode.Code
}

func (t *transactions) receive(q any) errcode.Code {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.requested = append(t.requested, q)
	return t.code
}

func (t *transactions) respond(q any) txncore.Result {
	if code := t.receive(q); code != errcode.None {
		return txncore.Result{Code: code, Producer: txncore.NoProducer}
	}
	return txncore.Result{Producer: txncore.Producer{ID: 7, Epoch: 3}}
}

func (t *transactions) InitProducerID(_ context.Context, q txncore.Init) txncore.Result {
	return t.respond(q)
}
func (t *transactions) EndTransaction(_ context.Context, q txncore.End) txncore.Result {
	return t.respond(q)
}
func (t *transactions) AddPartitions(_ context.Context, q txncore.Add) errcode.Code {
	return t.receive(q)
}
func (t *transactions) Join(ctx context.Context, q txncore.Add) []errcode.Code {
	return t.VerifyPartitions(ctx, q)
}
func (t *transactions) VerifyPartitions(_ context.Context, q txncore.Add) []errcode.Code {
	return slices.Repeat([]errcode.Code{t.receive(q)}, len(q.Partitions))
}

func (t *transactions) Inquire(ctx context.Context, q txncore.Inquiry) []txncore.InquiryResult {
	return t.Find(ctx, q)
}

func (t *transactions) Find(_ context.Context, q txncore.Inquiry) []txncore.InquiryResult {
	return slices.Repeat([]txncore.InquiryResult{{Code: t.receive(q)}}, len(q.Reports))
}

func (t *transactions) Resolve(_ context.Context, _ kafka.PartitionID, q txncore.Resolve) errcode.Code {
	return t.receive(q)
}

func (t *transactions) Describe(_ context.Context, id string) kmsg.DescribeTransactionsResponseTransactionState {
	return kmsg.DescribeTransactionsResponseTransactionState{
		TransactionalID: id, ErrorCode: int16(t.receive(id)), Topics: []kmsg.DescribeTransactionsResponseTransactionStateTopic{{Topic: "a"}, {Topic: "b"}},
	}
}

func (t *transactions) List(_ context.Context, f txncore.Filter) ([]kmsg.ListTransactionsResponseTransactionState, errcode.Code) {
	return []kmsg.ListTransactionsResponseTransactionState{{TransactionalID: "x"}, {TransactionalID: "y"}}, t.receive(f)
}

// takeRequests returns the requests received since the previous call.
func (t *transactions) takeRequests() []any {
	t.mu.Lock()
	defer t.mu.Unlock()
	requested := t.requested
	t.requested = nil
	return requested
}

// inTransaction returns a transactional batch from the given producer.
func inTransaction(id kafka.ProducerID, sequence int32) []byte {
	var b batch.Builder
	b.Reset()
	b.Add(1_700_000_000_000, nil, []byte("x"))
	b.SetProducer(id, 0, sequence, true)
	return b.AppendTo(nil, 0, kafka.NoEpoch)
}

// Only the first batch of a transaction in a partition is verified with the coordinator. From v12, the partition is also added to the transaction.
func TestProduceInTransactions(t *testing.T) {
	w := newFixture(t)
	w.publish(topic("a"), partition("a", 0, self), partition("a", 1, self), topic("far"), partition("far", 0, other))
	id := "x"
	var ends [2]kafka.Offset
	for version, protocol := range map[int16]int16{9: 0, 11: 0, 12: 2, 13: 2} {
		producer := kafka.ProducerID(version)
		req := produceTo("a", 0, inTransaction(producer, 0))
		req.TransactionID = &id
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, produceTo("a", 1, inTransaction(producer, 0)).Topics[0].Partitions[0])
		req.Topics = append(req.Topics, produceTo("far", 0, inTransaction(producer, 0)).Topics[0])
		res := send[*kmsg.ProduceResponse](w, version, req)
		ours, far := res.Topics[0].Partitions, res.Topics[1].Partitions
		codes := []errcode.Code{code(ours[0].ErrorCode), code(ours[1].ErrorCode), code(far[0].ErrorCode)}
		if !slices.Equal(codes, []errcode.Code{errcode.None, errcode.None, errcode.NotLeaderOrFollower}) {
			t.Errorf("v%d: %v", version, codes)
		}
		want := txncore.Add{TransactionalID: "x", Producer: txncore.Producer{ID: producer}, Version: protocol,
			Partitions: []kafka.TopicPartition{{Topic: "a"}, {Topic: "a", Partition: 1}}}
		if protocol < 2 {
			want.Starts = txncore.Starts{}
			for _, tp := range want.Partitions {
				start := txncore.Report{TopicPartition: tp, TopicID: topicID("a")}
				start.Epoch, start.First = -1, ends[tp.Partition]
				want.Starts[tp] = start
			}
		}
		ends[0] += 2
		ends[1]++
		if requested := w.transactions.takeRequests(); fmt.Sprint(requested) != fmt.Sprint([]any{want}) {
			t.Errorf("v%d: got coordinator requests %+v, want %+v", version, requested, want)
		}
		next := produceTo("a", 0, inTransaction(producer, 1))
		next.TransactionID = &id
		if p := w.produce(version, next); p.ErrorCode != 0 || len(w.transactions.takeRequests()) != 0 {
			t.Errorf("v%d: the next batch: %+v", version, p)
		}
	}
	two := produceTo("a", 0, inTransaction(1, 0))
	two.TransactionID = &id
	two.Topics[0].Partitions = append(two.Topics[0].Partitions, produceTo("a", 1, inTransaction(2, 0)).Topics[0].Partitions[0])
	if p := w.produce(9, two); code(p.ErrorCode) != errcode.InvalidProducerIDMapping {
		t.Errorf("batches from two producers: %+v", p)
	}
}

// Coordinator errors are translated to codes that the client's request version supports.
func TestCoordinatorErrorTranslation(t *testing.T) {
	const replicas, loading = errcode.NotEnoughReplicas, errcode.CoordinatorLoadInProgress
	for _, c := range []struct {
		returned errcode.Code
		produce  map[int16]errcode.Code
		offsets  map[int16]errcode.Code
		requests map[int16]errcode.Code // AddPartitionsToTxn from a producer
	}{
		{errcode.ConcurrentTransactions, map[int16]errcode.Code{3: replicas, 11: replicas, 12: errcode.ConcurrentTransactions},
			map[int16]errcode.Code{1: errcode.CoordinatorNotAvailable, 2: loading, 4: loading, 5: errcode.ConcurrentTransactions},
			map[int16]errcode.Code{0: errcode.ConcurrentTransactions}},
		{errcode.TransactionAbortable, map[int16]errcode.Code{10: errcode.InvalidTxnState, 11: errcode.TransactionAbortable},
			map[int16]errcode.Code{3: errcode.InvalidTxnState, 4: errcode.TransactionAbortable}, nil},
		{errcode.ProducerFenced, map[int16]errcode.Code{13: errcode.InvalidProducerEpoch}, map[int16]errcode.Code{5: errcode.InvalidProducerEpoch},
			map[int16]errcode.Code{1: errcode.InvalidProducerEpoch, 2: errcode.ProducerFenced}},
		{errcode.NetworkException, map[int16]errcode.Code{12: replicas}, map[int16]errcode.Code{5: loading}, nil},
		{errcode.NotCoordinator, map[int16]errcode.Code{12: replicas}, map[int16]errcode.Code{5: errcode.NotCoordinator}, nil},
		{errcode.OperationNotAttempted, map[int16]errcode.Code{12: replicas}, nil, nil},
		{errcode.InvalidProducerIDMapping, map[int16]errcode.Code{12: errcode.InvalidProducerIDMapping}, nil, nil},
	} {
		w := newFixture(t, func(cfg *Config) { cfg.Groups = new(guardedGroups) })
		w.publish(topic("a"), partition("a", 0, self), topic(kafka.OffsetsTopic), partition(kafka.OffsetsTopic, 0, self))
		w.transactions.code = c.returned
		id := "x"
		for version, want := range c.produce {
			req := produceTo("a", 0, inTransaction(1, 0))
			req.TransactionID = &id
			if p := w.produce(version, req); code(p.ErrorCode) != want {
				t.Errorf("%v: Produce v%d got %v, want %v", c.returned, version, code(p.ErrorCode), want)
			}
		}
		for version, want := range c.offsets {
			res := send[*kmsg.TxnOffsetCommitResponse](w, version, offsetsOfBoth())
			if got := code(res.Topics[0].Partitions[0].ErrorCode); got != want || code(res.Topics[1].Partitions[0].ErrorCode) != errcode.UnknownTopicOrPartition {
				t.Errorf("%v: TxnOffsetCommit v%d got %+v, want %v", c.returned, version, res, want)
			}
		}
		for version, want := range c.requests {
			req := &kmsg.AddPartitionsToTxnRequest{TransactionalID: "x", Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "a", Partitions: []int32{0}}}}
			if res := send[*kmsg.AddPartitionsToTxnResponse](w, version, req); code(res.Topics[0].Partitions[0].ErrorCode) != want {
				t.Errorf("%v: AddPartitionsToTxn v%d got %+v, want %v", c.returned, version, res, want)
			}
		}
	}
}

// guardedGroups accepts transactional offsets and records their verification guard.
type guardedGroups struct {
	idleGroups
	guard kafka.Guard
}

func (g *guardedGroups) TxnOffsetCommit(_ context.Context, _ groupcore.Client, q *kmsg.TxnOffsetCommitRequest,
	guard kafka.Guard,
) *kmsg.TxnOffsetCommitResponse {
	g.guard = guard
	return &kmsg.TxnOffsetCommitResponse{Topics: []kmsg.TxnOffsetCommitResponseTopic{
		{Topic: q.Topics[0].Topic, Partitions: make([]kmsg.TxnOffsetCommitResponseTopicPartition, len(q.Topics[0].Partitions))},
	}}
}

// Transactional offsets are appended with the verification guard of the group's partition. From v5, the broker adds the partition to the transaction.
// From v6, topics are identified by ID.
func TestTxnOffsetCommit(t *testing.T) {
	groups := new(guardedGroups)
	w := newFixture(t, func(cfg *Config) { cfg.Groups = groups })
	w.publish(topic("a"), partition("a", 0, self), topic(kafka.OffsetsTopic), partition(kafka.OffsetsTopic, 0, self, other))
	for version := int16(0); version <= 6; version++ {
		missing := errcode.UnknownTopicOrPartition
		if version >= 6 {
			missing = errcode.UnknownTopicID
		}
		res := send[*kmsg.TxnOffsetCommitResponse](w, version, offsetsOfBoth())
		codes := []errcode.Code{code(res.Topics[0].Partitions[0].ErrorCode), code(res.Topics[1].Partitions[0].ErrorCode)}
		if !slices.Equal(codes, []errcode.Code{errcode.None, missing}) || groups.guard <= 0 {
			t.Errorf("v%d: got codes %v and guard %d", version, codes, groups.guard)
		}
		q := w.transactions.takeRequests()[0].(txncore.Add)
		if q.TransactionalID != "x" || q.Partitions[0].Topic != kafka.OffsetsTopic || q.Version != 2*(version/5) {
			t.Errorf("v%d: unexpected coordinator request %+v", version, q)
		}
	}
	w.publish(&record.PartitionChangeRecord{TopicID: topicID(kafka.OffsetsTopic), Leader: other, LeaderRecoveryState: -1})
	if res := send[*kmsg.TxnOffsetCommitResponse](w, 5, offsetsOfBoth()); code(res.Topics[0].Partitions[0].ErrorCode) != errcode.NotCoordinator {
		t.Errorf("another broker coordinates the group: %+v", res)
	}
}

// A producer's partitions are added atomically. Requests from brokers batch several transactions.
func TestAddPartitionsToTxn(t *testing.T) {
	w := newFixture(t)
	w.publish(topic("a"), partition("a", 0, self))
	both := []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "a", Partitions: []int32{0}}, {Topic: "none", Partitions: []int32{0}}}
	for version := int16(0); version <= 3; version++ {
		res := send[*kmsg.AddPartitionsToTxnResponse](w, version, &kmsg.AddPartitionsToTxnRequest{TransactionalID: "x", ProducerID: 7, Topics: both})
		if code(res.Topics[0].Partitions[0].ErrorCode) != errcode.OperationNotAttempted || len(w.transactions.takeRequests()) != 0 ||
			code(res.Topics[1].Partitions[0].ErrorCode) != errcode.UnknownTopicOrPartition {
			t.Errorf("v%d: with one unknown topic: %+v", version, res)
		}
		res = send[*kmsg.AddPartitionsToTxnResponse](w, version, &kmsg.AddPartitionsToTxnRequest{TransactionalID: "x", ProducerID: 7, Topics: both[:1]})
		q, ok := w.transactions.takeRequests()[0].(txncore.Add)
		if res.Topics[0].Partitions[0].ErrorCode != 0 || !ok || !q.MayHold || q.Version != 0 || q.Producer.ID != 7 {
			t.Errorf("v%d: got %+v, coordinator request %+v", version, res, q)
		}
	}
	topics := []kmsg.AddPartitionsToTxnRequestTransactionTopic{{Topic: "a", Partitions: []int32{0}}}
	req := &kmsg.AddPartitionsToTxnRequest{Transactions: []kmsg.AddPartitionsToTxnRequestTransaction{
		{TransactionalID: "x", Topics: topics}, {TransactionalID: "y", VerifyOnly: true, Topics: topics}, {TransactionalID: "", Topics: topics},
	}}
	for version := int16(4); version <= 5; version++ {
		res := send[*kmsg.AddPartitionsToTxnResponse](w, version, req)
		var codes []errcode.Code
		for _, x := range res.Transactions {
			codes = append(codes, code(x.Topics[0].Partitions[0].ErrorCode))
		}
		if !slices.Equal(codes, []errcode.Code{errcode.None, errcode.None, errcode.InvalidRequest}) || len(w.transactions.takeRequests()) != 2 {
			t.Errorf("v%d: %+v", version, res)
		}
	}
}

func TestInitProducerIDOfTransactions(t *testing.T) {
	w := newFixture(t)
	id := "x"
	for version := int16(0); version <= 5; version++ {
		req := initProducer(&id)
		req.TransactionTimeoutMillis = 60_000
		want := txncore.NoProducer
		if version >= 3 {
			req.ProducerID, req.ProducerEpoch = 5, 1
			want = txncore.Producer{ID: 5, Epoch: 1}
		}
		res := send[*kmsg.InitProducerIDResponse](w, version, req)
		if q := w.transactions.takeRequests()[0].(txncore.Init); res.ProducerID != 7 || res.ProducerEpoch != 3 || q.TimeoutMs != 60_000 || q.Expected != want {
			t.Errorf("v%d: got %+v, coordinator request %+v", version, res, q)
		}
		for _, timeout := range []int32{-1, 0, 60_001} {
			req.TransactionTimeoutMillis = timeout
			if res := send[*kmsg.InitProducerIDResponse](w, version, req); code(res.ErrorCode) != errcode.InvalidTransactionTimeout || res.ProducerID != -1 {
				t.Errorf("v%d, timeout %d ms: %+v", version, timeout, res)
			}
		}
	}
	w.transactions.code = errcode.ProducerFenced
	for version, want := range map[int16]errcode.Code{3: errcode.InvalidProducerEpoch, 4: errcode.ProducerFenced} {
		req := initProducer(&id)
		req.TransactionTimeoutMillis = 1
		if res := send[*kmsg.InitProducerIDResponse](w, version, req); code(res.ErrorCode) != want {
			t.Errorf("v%d: %+v", version, res)
		}
	}
}

func TestEndTxn(t *testing.T) {
	w := newFixture(t)
	for version := int16(0); version <= 5; version++ {
		res := send[*kmsg.EndTxnResponse](w, version, &kmsg.EndTxnRequest{TransactionalID: "x", ProducerID: 7, ProducerEpoch: 2, Commit: true})
		want := txncore.End{TransactionalID: "x", Producer: txncore.Producer{ID: 7, Epoch: 2}, Commit: true, Version: 2 * (version / 5)}
		if q := w.transactions.takeRequests()[0]; res.ErrorCode != 0 || q != want || version == 5 && (res.ProducerID != 7 || res.ProducerEpoch != 3) {
			t.Errorf("v%d: got %+v, coordinator request %+v", version, res, q)
		}
	}
	if res := send[*kmsg.EndTxnResponse](w, 5, &kmsg.EndTxnRequest{}); code(res.ErrorCode) != errcode.InvalidRequest || res.ProducerID != -1 {
		t.Errorf("without a transactional ID: %+v", res)
	}
}

func TestDescribeAndListTransactions(t *testing.T) {
	allowed := new(rights)
	allowed.set("DESCRIBE TRANSACTIONAL_ID x", "DESCRIBE TOPIC b")
	w := newFixture(t, func(cfg *Config) { cfg.Authorizer = allowed })
	described := send[*kmsg.DescribeTransactionsResponse](w, 0, &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{"x", "y"}}).TransactionStates
	if len(described[0].Topics) != 1 || described[0].Topics[0].Topic != "b" || code(described[1].ErrorCode) != errcode.TransactionalIDAuthorizationFailed {
		t.Errorf("%+v", described)
	}
	w.transactions.takeRequests()
	pattern := "x|y"
	req := &kmsg.ListTransactionsRequest{StateFilters: []string{"Ongoing", "gone"}, DurationFilterMillis: 5, TransactionalIDPattern: &pattern}
	for version, longer := range []int64{-1, 5, 5} {
		res := send[*kmsg.ListTransactionsResponse](w, int16(version), req)
		f := w.transactions.takeRequests()[0].(txncore.Filter)
		if len(res.TransactionStates) != 1 || !slices.Equal(res.UnknownStateFilters, []string{"gone"}) || f.LongerThanMs != longer {
			t.Errorf("v%d: got %+v, coordinator request %+v", version, res, f)
		}
	}
	for text, want := range map[string]errcode.Code{
		"y": errcode.None, "z?": errcode.None, "(": errcode.InvalidRegularExpression, strings.Repeat("a{1000}", 3300): errcode.InvalidRegularExpression,
	} {
		pattern = text
		if res := send[*kmsg.ListTransactionsResponse](w, 2, req); code(res.ErrorCode) != want || len(res.TransactionStates) > 0 {
			t.Errorf("%.20s: %+v", text, res)
		}
	}
}
