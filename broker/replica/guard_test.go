package replica

import (
	"context"
	"testing"

	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// The first batch of a transaction needs a verification guard from the leader. Later batches do not.
func TestGuardedProduce(t *testing.T) {
	w := newWorld(t)
	w.createLocalTopic("orders", 1)
	w.publish(topic("far"), partition("far", 0, other))
	produce := func(g kafka.Guard, sequence int32) errcode.Code {
		b := batch.NewBuilder(batch.Compression{})
		b.SetProducer(7, 0, sequence, true)
		b.Add(1000, nil, []byte("value"))
		in := ProducePartition{TopicPartition: tp("orders", 0), Records: b.AppendTo(nil, 0, 0), Guard: g}
		return errcode.CodeOf(w.ps.Produce(context.Background(), ProduceOptions{Acks: 1, NowMs: 1000}, []ProducePartition{in}, nil)[0].Err)
	}
	guard := func(sequence int32) kafka.Guard {
		g, err := w.ps.Guard(tp("orders", 0), topicID("orders"), producer.GuardRequest{Producer: 7, Sequence: sequence})
		if err != nil {
			t.Fatal(err)
		}
		return g
	}
	if code := produce(kafka.OpenTransaction, 0); code != errcode.InvalidTxnState {
		t.Errorf("before the transaction is open: %v", code)
	}
	if code := produce(guard(0), 0); code != errcode.None {
		t.Errorf("with the guard: %v", code)
	}
	if g := guard(1); g != kafka.OpenTransaction || produce(g, 1) != errcode.None {
		t.Errorf("cannot continue the transaction with guard %d", g)
	}
	w.end("orders", 7, true)
	if code := produce(kafka.OpenTransaction, 2); code != errcode.InvalidTxnState {
		t.Errorf("after the transaction ended: %v", code)
	}
	_, err := w.ps.Guard(tp("far", 0), kafka.ZeroUUID, producer.GuardRequest{Producer: 7})
	wantCode(t, err, errcode.NotLeaderOrFollower)
	_, err = w.ps.Guard(tp("none", 0), kafka.ZeroUUID, producer.GuardRequest{Producer: 7})
	wantCode(t, err, errcode.UnknownTopicOrPartition)
}
