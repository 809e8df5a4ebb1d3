package transactions

import (
	logcore "kvorum/broker/coordinator/statelog/core"
	txncore "kvorum/broker/coordinator/txn/core"
	"kvorum/broker/storage"
	"kvorum/broker/storage/producer"
	"kvorum/integration/sim/internal/cluster"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// join obtains the verification guard for a transactional write and then performs the write, like the Produce and TxnOffsetCommit handlers. If the
// transaction is already open in the log, no verification is needed. Otherwise the transaction coordinator must confirm it, and its response can be
// delayed indefinitely.
func (w *Workload) join(p *cluster.Replica, id string, first producer.GuardRequest, write func(kafka.Guard), reject func(error)) {
	if p.Leader == nil {
		reject(errcode.New(errcode.NotLeaderOrFollower, "not the leader"))
		return
	}
	guard, err := p.Log.Producers().Guard(first, p.Broker.WallClock())
	if err != nil {
		reject(err)
		return
	}
	if guard == kafka.OpenTransaction {
		write(guard)
		return
	}
	leader, _ := p.Broker.LeaderOf(cluster.TransactionsPartition)
	if leader == kafka.NoLeader {
		reject(errcode.New(errcode.NotEnoughReplicas, "no transaction coordinator"))
		return
	}
	add := txncore.Add{
		TransactionalID: id, Producer: txncore.Producer{ID: first.Producer, Epoch: first.Epoch}, Version: first.Version,
		Partitions: []kafka.TopicPartition{p.Name},
	}
	instance := p.Broker.Starts
	q := &txnRequest{from: p.Broker.Node(), about: &p.Name, over: func() bool { return false }, onResponse: func(a txncore.Result) {
		switch {
		case p.Broker.Starts != instance:
		case a.Code != errcode.None:
			reject(errcode.New(a.Code, "rejected by the transaction coordinator"))
		default:
			write(guard)
		}
	}}
	if first.Version < 2 {
		w.Event("partition of a transaction verified")
		q.read = func(s logcore.State) any { return txncore.Result{Code: txncore.Verify(s, add)[0]} }
	} else {
		q.event = func(kafka.ProducerID) logcore.Event { return add }
	}
	w.callTxnCoordinator(w.brokers[leader], q)
}

// produceIn appends a transactional batch.
func (w *Workload) produceIn(p *cluster.Replica, id string, first producer.GuardRequest, records []byte, respond func(kafka.Offset, error)) {
	w.join(p, id, first, func(guard kafka.Guard) {
		p.Write(records, storage.AppendOptions{Origin: producer.Client, NowMs: p.Broker.WallClock(), Guard: guard}, respond)
	}, func(err error) { respond(0, err) })
}

// commitIn has the group coordinator write an offset that takes effect when the transaction commits.
func (w *Workload) commitIn(p *cluster.Replica, id string, first producer.GuardRequest, offset int64, respond func(kafka.Offset, error)) {
	done := func(err error) { respond(0, err) }
	w.join(p, id, first, func(guard kafka.Guard) {
		w.groups.CommitOffset(p.Broker.ID, id, first, guard, offset, done)
	}, done)
}
