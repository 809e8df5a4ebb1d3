package sim

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group"
	groupcore "kvorum/broker/coordinator/group/core"
	logcore "kvorum/broker/coordinator/statelog/core"
	txncore "kvorum/broker/coordinator/txn/core"
	"kvorum/broker/storage"
	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// join obtains the verification guard for a transactional write and then performs the write, like the Produce and TxnOffsetCommit handlers. If the
// transaction is already open in the log, no verification is needed. Otherwise the transaction coordinator must confirm it, and its response can be
// delayed indefinitely.
func (p *partition) join(id string, first producer.GuardRequest, write func(kafka.Guard), reject func(error)) {
	w := p.b.w
	if p.leader == nil {
		reject(errcode.New(errcode.NotLeaderOrFollower, "not the leader"))
		return
	}
	guard, err := p.log.Guard(first, p.b.wallClock())
	if err != nil {
		reject(err)
		return
	}
	if guard == kafka.OpenTransaction {
		write(guard)
		return
	}
	leader, _ := w.leaderBy(p.b, transactionsPartition)
	if leader == kafka.NoLeader {
		reject(errcode.New(errcode.NotEnoughReplicas, "no transaction coordinator"))
		return
	}
	add := txncore.Add{
		TransactionalID: id, Producer: txncore.Producer{ID: first.Producer, Epoch: first.Epoch}, Version: first.Version,
		Partitions: []kafka.TopicPartition{p.name},
	}
	instance := p.b.starts
	q := &txnRequest{from: p.b.node(), about: &p.name, over: func() bool { return false }, onResponse: func(a txncore.Result) {
		switch {
		case p.b.starts != instance:
		case a.Code != errcode.None:
			reject(errcode.New(a.Code, "rejected by the transaction coordinator"))
		default:
			write(guard)
		}
	}}
	if first.Version < 2 {
		w.event("partition of a transaction verified")
		q.read = func(s logcore.State) any { return txncore.Result{Code: txncore.Verify(s, add)[0]} }
	} else {
		q.event = func(kafka.ProducerID) logcore.Event { return add }
	}
	w.callTxnCoordinator(w.brokers[leader], q)
}

// produceIn appends a transactional batch.
func (p *partition) produceIn(id string, first producer.GuardRequest, records []byte, respond func(kafka.Offset, error)) {
	p.join(id, first, func(guard kafka.Guard) {
		p.write(records, storage.AppendOptions{Origin: producer.Client, NowMs: p.b.wallClock(), Guard: guard}, respond)
	}, func(err error) { respond(0, err) })
}

// commitIn has the group coordinator write an offset that takes effect when the transaction commits.
func (p *partition) commitIn(id string, first producer.GuardRequest, offset int64, respond func(kafka.Offset, error)) {
	reject := func(err error) { respond(0, err) }
	p.join(id, first, func(guard kafka.Guard) {
		g := p.b.groupCoordinator
		if g == nil {
			reject(errcode.New(errcode.NotCoordinator, "not the group coordinator"))
			return
		}
		q := kmsg.NewPtrTxnOffsetCommitRequest()
		q.Version, q.TransactionalID, q.Group, q.Generation = 3, id, id, -1
		q.ProducerID, q.ProducerEpoch = int64(first.Producer), first.Epoch
		at := kmsg.NewTxnOffsetCommitRequestTopicPartition()
		at.Partition, at.Offset, at.LeaderEpoch = rising, offset, epochOf(offset)
		q.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: topics[0], Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{at}}}
		g.direct = append(g.direct, &logcore.Request{
			Event: groupcore.ClientRequest{Client: groupcore.Client{ID: id, Host: "/127.0.0.1"}, Body: q, Guard: guard},
			From: caller(func(response any, code errcode.Code) {
				a := group.Response(q, response, code).(*kmsg.TxnOffsetCommitResponse)
				respond(0, errcode.Code(a.Topics[0].Partitions[0].ErrorCode).Err())
			}),
		})
		g.commitAsFormerMember(q, guard)
	}, reject)
}
