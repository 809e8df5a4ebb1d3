package transactions

import (
	logcore "kvorum/broker/coordinator/statelog/core"
	txncore "kvorum/broker/coordinator/txn/core"
	"kvorum/broker/storage"
	"kvorum/broker/storage/producer"
	"kvorum/integration/sim/internal/cluster"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// join obtains the verification guard for a transactional write and then performs the write, like the Produce and TxnOffsetCommit handlers. If the
// write continues an open transaction, no verification is needed. Otherwise the transaction coordinator must confirm it, and its response can be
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
	v := &verification{w: w, p: p, instance: p.Broker.Starts, write: func() { write(guard) }, reject: reject, add: txncore.Add{
		TransactionalID: id, Producer: txncore.Producer{ID: first.Producer, Epoch: first.Epoch}, Version: first.Version,
		Partitions: []kafka.TopicPartition{p.Name},
	}}
	if open := findTransaction(p, first.Producer); open.Open() && open.Epoch == first.Epoch {
		v.inquire(open)
	} else {
		v.join()
	}
}

// verification is a transactional write that waits for the transaction coordinator.
type verification struct {
	w        *Workload
	p        *cluster.Replica
	instance int
	add      txncore.Add
	write    func()
	reject   func(error)
}

// call sends a request to the coordinator, and passes the error code of the response to then.
func (v *verification) call(q *txnRequest, then func(errcode.Code)) {
	leader, _ := v.p.Broker.LeaderOf(cluster.TransactionsPartition)
	if leader == kafka.NoLeader {
		v.reject(errcode.New(errcode.NotEnoughReplicas, "no transaction coordinator"))
		return
	}
	q.from, q.about = v.p.Broker.Node(), &v.p.Name
	q.over = func() bool { return false }
	q.onResponse = func(a txncore.Result) {
		switch {
		case v.p.Broker.Starts != v.instance:
		case v.p.Leader == nil:
			v.reject(errcode.New(errcode.NotLeaderOrFollower, "not the leader"))
		default:
			then(a.Code)
		}
	}
	v.w.callTxnCoordinator(v.w.brokers[leader], q)
}

// join verifies or adds the partition, and then looks for a transaction of an earlier epoch.
func (v *verification) join() {
	q := &txnRequest{event: func(kafka.ProducerID) logcore.Event { return v.add }}
	if v.add.Version < 2 {
		v.w.Event("partition of a transaction verified")
		v.add.Starts = txncore.Starts{v.p.Name: {TopicPartition: v.p.Name, TopicID: v.p.TopicID, Transaction: v.p.Log.Producers().NextStart()}}
		q.read = func(s logcore.State) any { return txncore.Result{Code: txncore.Verify(s, v.add)[0]} }
		q.onDeposed = func() { v.w.verifiedByDeposed[v.add.Producer] = true }
	}
	v.call(q, func(code errcode.Code) {
		switch open := findTransaction(v.p, v.add.Producer.ID); {
		case code != errcode.None:
			v.reject(errcode.New(code, "rejected by the transaction coordinator"))
		case open.Open() && open.Epoch < v.add.Producer.Epoch:
			v.inquire(open)
		default:
			v.write()
		}
	})
}

// inquire asks about an open transaction, and ends it if it is over. The producer then retries its write.
func (v *verification) inquire(open txncore.Report) {
	v.w.Event("open transaction verified")
	by := v.add.Producer
	var finding txncore.InquiryResult
	v.call(&txnRequest{read: func(s logcore.State) any {
		finding = txncore.Find(s, txncore.Inquiry{TransactionalID: v.add.TransactionalID, Producer: by, Reports: []txncore.Report{open}})[0]
		return txncore.Result{Code: finding.Code}
	}}, func(code errcode.Code) {
		finding.Code = code
		switch outcome := finding.Settle(open, by.Epoch); {
		case findTransaction(v.p, by.ID) != open:
			v.reject(errcode.ConcurrentTransactions.Err())
		case outcome != txncore.Undecided:
			end := batch.EndTxn{
				ProducerID: by.ID, ProducerEpoch: open.Epoch, Commit: outcome == txncore.Committed, CoordinatorEpoch: v.p.Log.Producers().CoordinatorEpoch(by.ID),
			}
			v.w.appendMarker(v.p, marker{EndTxn: end}, open, func(error) { v.reject(errcode.ConcurrentTransactions.Err()) })
		case code == errcode.TransactionAbortable && (v.p.Deposed() || v.w.verifiedByDeposed[by]):
			// A stale view makes the producer abort. Like the errors of a deposed coordinator, that is safe, and is not counted as spurious fencing.
			v.reject(errcode.ConcurrentTransactions.Err())
		case code != errcode.None:
			v.reject(errcode.New(code, "rejected by the transaction coordinator"))
		default:
			v.write()
		}
	})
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
