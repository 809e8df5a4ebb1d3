package handler

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	txncore "kvorum/broker/coordinator/txn/core"
	"kvorum/broker/replica"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/record"
	"kvorum/protocol/errcode"
)

// interrupted is a coordinator that runs a function while a leader waits for its findings.
type interrupted struct {
	transactions
	during func()
}

func (i *interrupted) Inquire(ctx context.Context, q txncore.Inquiry) []txncore.Finding {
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
