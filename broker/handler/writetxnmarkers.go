package handler

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"kvorum/broker/coordinator/group"
	txncore "kvorum/broker/coordinator/txn/core"
	"kvorum/broker/mirroring"
	"kvorum/broker/replica"
	"kvorum/broker/storage"
	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
	"kvorum/listener"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// markerCommitTimeout limits the wait for markers to be replicated. request.timeout.ms also limits it. The markers are already appended by then. If a
// follower stalls, the coordinator resends the affected markers, and the other transactions in the request are not delayed further.
const markerCommitTimeout = 5 * time.Second

// coordinatorClientID matches the client IDs of kvorum's and Apache Kafka's transaction coordinators. They send markers for every transaction, and
// nothing else in a request distinguishes them from an operator who aborts a transaction.
var coordinatorClientID = regexp.MustCompile(`^broker-\d+-(transactions|txn-marker-sender)$`)

// writeTxnMarkers handles WriteTxnMarkers (key 27, versions 1 to 2; KafkaApis.handleWriteTxnMarkersRequest).
//
// It ends transactions in partitions that this broker leads, regardless of which broker coordinates them. It appends the marker to each partition as
// a control batch and responds once the batch is committed. The marker also commits or discards the group offsets in the transaction. v2 adds the
// transaction protocol version. A kvorum coordinator sets a tagged field, and may then be asked to confirm the transaction that its marker would end.
//
// Transactions never write records to __transaction_state. A marker for a partition of that topic instead specifies the outcome of a transaction
// whose state the partition has lost.
func (h *Handlers) writeTxnMarkers(ctx context.Context, c *call) (listener.Response, error) {
	req := c.Body.(*kmsg.WriteTxnMarkersRequest)
	c.Exempt() // sent by coordinators
	fromCoordinator := coordinatorClientID.MatchString(c.clientID()) && c.mayCluster(kmsg.ACLOperationClusterAction)
	if fromCoordinator {
		c.AuditOnlyIfDenied()
	}
	ctx, cancel := context.WithTimeout(ctx, min(markerCommitTimeout, h.cfg.Broker.MarkerTimeout))
	defer cancel()
	writer := markers{Handlers: h, ctx: ctx, fromCoordinator: fromCoordinator}
	writer.offsets.SetLimit(maxConcurrentTransactions)
	res := req.ResponseKind().(*kmsg.WriteTxnMarkersResponse)
	res.Markers = make([]kmsg.WriteTxnMarkersResponseMarker, len(req.Markers))
	for i := range req.Markers {
		writer.writeAll(&req.Markers[i], &res.Markers[i])
	}
	writer.wait()
	return listener.Reply(res), nil
}

// markers writes the markers of one request. It appends all of them before it waits for the first.
type markers struct {
	*Handlers
	ctx             context.Context
	fromCoordinator bool
	waits           []markerWait
	// offsets runs the markers for __consumer_offsets, which the group coordinator appends and waits for.
	offsets errgroup.Group
}

// markerWait is a marker that has been appended but is not yet known to be committed.
type markerWait struct {
	partition *replica.Partition
	upTo      kafka.Offset
	epoch     kafka.LeaderEpoch
	code      *int16
}

// writeAll appends a marker to each of its partitions. out holds the results after wait returns.
func (w *markers) writeAll(m *kmsg.WriteTxnMarkersRequestMarker, out *kmsg.WriteTxnMarkersResponseMarker) {
	confirmed, badReports := txncore.ReadReports(&m.UnknownTags)
	starts, badStarts := txncore.ReadStarts(&m.UnknownTags)
	var reports []txncore.Report
	out.ProducerID, out.Topics = m.ProducerID, make([]kmsg.WriteTxnMarkersResponseMarkerTopic, len(m.Topics))
	for j := range m.Topics {
		t := &out.Topics[j]
		t.Topic, t.Partitions = m.Topics[j].Topic, make([]kmsg.WriteTxnMarkersResponseMarkerTopicPartition, len(m.Topics[j].Partitions))
		for k, id := range m.Topics[j].Partitions {
			t.Partitions[k].Partition = id
			tp, code := kafka.TopicPartition{Topic: t.Topic, Partition: kafka.PartitionID(id)}, &t.Partitions[k].ErrorCode
			switch {
			case badReports != nil, badStarts != nil:
				*code = int16(errcode.InvalidRequest)
			case confirmed == nil: // The sender cannot confirm: it is an operator, Apache Kafka or release 0.10.0.
				w.write(m, tp, m.Committed, nil, code)
			default:
				reports = append(reports, w.writeConfirmed(m, tp, confirmed[tp], starts[tp], code)...)
			}
		}
	}
	if confirmed != nil {
		txncore.SetReports(&out.UnknownTags, reports)
	}
}

// writeConfirmed appends a marker if the transaction that it would end is known to be the right one. It returns the report for the coordinator, if
// there is such a transaction.
func (w *markers) writeConfirmed(m *kmsg.WriteTxnMarkersRequestMarker, tp kafka.TopicPartition, confirmed, start txncore.Report, code *int16) []txncore.Report {
	found, err := w.findTransaction(tp, kafka.ProducerID(m.ProducerID))
	if err != nil {
		*code = w.errorCode(err)
		return nil
	}
	outcome := txncore.Marker{Epoch: m.ProducerEpoch, Version: int16(m.TransactionVersion), Commit: m.Committed}.Admit(found, confirmed)
	if outcome == txncore.Undecided {
		*code = int16(errcode.ConcurrentTransactions)
		p, err := w.cfg.Replicas.Lookup(tp)
		if err == nil && start.TopicID == found.TopicID && p.Log().Producers().FollowsAnother(kafka.ProducerID(m.ProducerID), start.Transaction, found.Transaction) {
			found.Outcome = txncore.Aborted
		}
		return []txncore.Report{found}
	}
	w.write(m, tp, outcome == txncore.Committed, &found.Transaction, code)
	if !found.Open() {
		return nil
	}
	if found.Transaction == confirmed.Transaction {
		found.Outcome = outcome
	}
	return []txncore.Report{found}
}

// write appends one marker, which may end only the given transaction unless that is nil. code holds the result after wait returns.
func (w *markers) write(m *kmsg.WriteTxnMarkersRequestMarker, tp kafka.TopicPartition, commit bool, ends *producer.Transaction, code *int16) {
	end := batch.EndTxn{ProducerID: kafka.ProducerID(m.ProducerID), ProducerEpoch: m.ProducerEpoch, Commit: commit, CoordinatorEpoch: m.CoordinatorEpoch}
	if tp.Topic == group.Topic {
		w.offsets.Go(func() error {
			*code = w.errorCode(w.cfg.Groups.EndTransaction(w.ctx, tp.Partition, end, int16(m.TransactionVersion), ends))
			return nil
		})
		return
	}
	if tp.Topic == kafka.TransactionsTopic {
		producer := txncore.Producer{ID: end.ProducerID, Epoch: end.ProducerEpoch}
		*code = w.errorCode(w.cfg.Transactions.Resolve(w.ctx, tp.Partition, txncore.Resolve{Producer: producer, Commit: end.Commit}).Err())
		return
	}
	wait, err := w.append(tp, end, int16(m.TransactionVersion), ends)
	if err != nil {
		*code = w.errorCode(err)
		return
	}
	wait.code = code
	w.waits = append(w.waits, wait)
}

// errorCode translates err to a code that transaction coordinators handle correctly. Apache Kafka's coordinator retries a marker only after errors
// that Produce can return, and never resends it after other errors (TransactionMarkerRequestCompletionHandler).
func (w *markers) errorCode(err error) int16 {
	code := errcode.CodeOf(err)
	switch {
	case code == errcode.None:
	case w.ctx.Err() != nil:
		code = errcode.RequestTimedOut
	case code == errcode.CoordinatorLoadInProgress, code == errcode.CoordinatorNotAvailable, code == errcode.NotCoordinator,
		code == errcode.FencedLeaderEpoch, code == errcode.UnknownLeaderEpoch:
		code = errcode.NotLeaderOrFollower
	}
	return int16(code)
}

func (w *markers) append(tp kafka.TopicPartition, end batch.EndTxn, version int16, ends *producer.Transaction) (markerWait, error) {
	p, err := w.cfg.Replicas.Lookup(tp)
	if err != nil {
		return markerWait{}, err
	}
	epoch, _ := p.LeaderEpoch()
	nowMs := w.cfg.Clock.Now().UnixMilli()
	marker, options := batch.AppendEndTxn(nil, 0, epoch, nowMs, end), replica.AppendOptions{
		AppendOptions: storage.AppendOptions{Origin: producer.Coordinator, NowMs: nowMs, TransactionVersion: version, Ends: ends},
		Acks:          -1, LeaderEpoch: epoch, FlushLater: true,
	}
	done, err := p.Append(marker, options)
	// A marker would make a mirror partition diverge from its source, which decides how its transactions end. An error would make the coordinator retry
	// forever.
	if readOnly, ok := errors.AsType[*mirroring.ReadOnlyError](err); ok && w.fromCoordinator {
		if err := p.Log().Producers().Check(); err != nil && readOnly.Draining {
			return markerWait{partition: p, epoch: epoch}, err
		}
		if !readOnly.Draining || !slices.ContainsFunc(p.Log().Producers().Open(), func(e producer.Entry) bool { return e.ID == end.ProducerID }) {
			return markerWait{partition: p, epoch: epoch}, nil
		}
		options.EvenIfReadOnly = true
		done, err = p.Append(marker, options)
	}
	return markerWait{partition: p, upTo: done.Last + 1, epoch: epoch}, err
}

// wait waits until all appended markers are committed.
func (w *markers) wait() {
	partitions := make([]*replica.Partition, len(w.waits))
	for i, m := range w.waits {
		partitions[i] = m.partition
	}
	failed := replica.FlushAll(partitions) // Every partition is flushed before the first wait for followers, which can take long.
	for _, m := range w.waits {
		*m.code = w.errorCode(failed[m.partition])
	}
	for _, m := range w.waits {
		if errcode.Code(*m.code) == errcode.None {
			*m.code = w.errorCode(m.partition.WaitCommitted(w.ctx, m.upTo, m.epoch))
		}
	}
	_ = w.offsets.Wait() // the goroutines never return an error
}
