package handler

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	txncore "kvorum/broker/coordinator/txn/core"
	"kvorum/broker/replica"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/record"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// interrupted is a coordinator that runs a function while a leader waits for its findings.
type interrupted struct {
	transactions
	during func()
}

func (i *interrupted) Inquire(ctx context.Context, q txncore.Inquiry) []txncore.InquiryResult {
	i.during()
	return i.transactions.Inquire(ctx, q)
}

// A leader change during a transaction must not make its producer abort, as some clients do after CONCURRENT_TRANSACTIONS from TxnOffsetCommit.
func TestOffsetsAreRetriedIfTheLeaderChangesDuringAnInquiry(t *testing.T) {
	coordinator := new(interrupted)
	w := newFixture(t, func(cfg *Config) { cfg.Groups, cfg.Transactions = new(guardedGroups), coordinator })
	w.publish(topic("a"), partition("a", 0, self), topic(kafka.OffsetsTopic), partition(kafka.OffsetsTopic, 0, self, other))
	open := []replica.ProducePartition{{TopicPartition: kafka.TopicPartition{Topic: kafka.OffsetsTopic}, Records: inTransaction(7, 0)}}
	if r := w.replicas.Produce(t.Context(), replica.ProduceOptions{Acks: 1, InternalTopics: true, NowMs: 1_700_000_000_000}, open, nil)[0]; r.Err != nil {
		t.Fatal(r.Err)
	}
	coordinator.during = func() {
		w.publish(&record.PartitionChangeRecord{TopicID: topicID(kafka.OffsetsTopic), Leader: other, LeaderRecoveryState: -1})
	}
	req := offsetsOfBoth()
	req.ProducerID, req.ProducerEpoch = 7, 0
	for _, want := range []errcode.Code{errcode.CoordinatorLoadInProgress, errcode.NotCoordinator} {
		if got := code(send[*kmsg.TxnOffsetCommitResponse](w, 5, req).Topics[0].Partitions[0].ErrorCode); got != want {
			t.Errorf("got %v, want %v", got, want)
		}
	}
}

// answering is a coordinator with a fixed finding.
type answering struct {
	transactions
	finding txncore.InquiryResult
}

func (a *answering) Inquire(context.Context, txncore.Inquiry) []txncore.InquiryResult {
	return []txncore.InquiryResult{a.finding}
}

// Apache Kafka's coordinator may have committed a transaction without sending its marker, so only a coordinator that stores outcomes causes an abort.
func TestHigherEpochAbortsOnlyIfTheCoordinatorHasNoDecision(t *testing.T) {
	for unknown, wantFirst := range map[bool]kafka.Offset{true: 0, false: 2} {
		w := newFixture(t, func(cfg *Config) { cfg.Transactions = &answering{finding: txncore.InquiryResult{Unknown: unknown}} })
		w.publish(topic("a"), partition("a", 0, self))
		for epoch := range int16(2) {
			b := batch.NewBuilder(batch.Compression{})
			b.SetProducer(7, epoch, 0, true)
			b.Add(1_700_000_000_000, nil, []byte("x"))
			req := produceTo("a", 0, b.AppendTo(nil, 0, kafka.NoEpoch))
			req.TransactionID = kmsg.StringPtr("x")
			if p := w.produce(12, req); p.ErrorCode != 0 {
				t.Fatalf("unknown=%t: the batch of epoch %d failed with %v", unknown, epoch, code(p.ErrorCode))
			}
		}
		open, err := w.handlers.findTransaction(kafka.TopicPartition{Topic: "a"}, 7)
		if err != nil || open.Epoch != 1 || open.First != wantFirst {
			t.Errorf("unknown=%t: got the open transaction %+v and error %v, want epoch 1 from offset %d", unknown, open, err, wantFirst)
		}
	}
}
