package kvorumtest_test

import (
	"fmt"
	"maps"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	txncore "kvorum/broker/coordinator/txn/core"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// TestMarkerEndsOnlyItsTransaction loses the tail of the coordinator's log or of a transaction's partitions, on a cluster that does not flush. Consumers
// must then receive the records and the group offsets of exactly the committed transactions that still have them.
func TestMarkerEndsOnlyItsTransaction(t *testing.T) {
	t.Parallel()
	for name, story := range map[string]func(*markerTest){
		"the coordinator loses an unfinished transaction": func(m *markerTest) {
			m.transact("first", true)
			tail := m.tailOf(coordinatorPartition)
			m.write("uncommitted")
			m.lose(tail)
			m.initialize()
			m.transact("next", true)
			m.wantCommitted("first", "next")
		},
		"the coordinator resumes a commit and has lost the next transaction": func(m *markerTest) {
			m.transact("first", true)
			tail := m.withoutLastBatch(m.tailOf(coordinatorPartition))
			m.write("uncommitted")
			m.lose(tail)
			m.wantCommitted("first")
		},
		"the coordinator resumes a commit whose markers are lost": func(m *markerTest) {
			m.transact("first", true)
			m.write("second")
			tail := m.tailOf(transactionPartitions...)
			m.end(true)
			maps.Copy(tail, m.withoutLastBatch(m.tailOf(coordinatorPartition)))
			m.lose(tail)
			m.wantCommitted("first", "second")
		},
		"the coordinator assigns the same epoch again": func(m *markerTest) {
			m.transact("first", true)
			tail := m.tailOf(coordinatorPartition)
			m.initialize()
			m.write("uncommitted")
			before := m.producer
			m.lose(tail)
			if m.initialize(); m.producer != before {
				m.t.Fatalf("got producer %v, want %v again", m.producer, before)
			}
			m.wantWrite("rejected", errcode.TransactionAbortable)
			m.end(false)
			m.wantCommitted("first")
		},
		"a commit marker is lost and the producer restarts": func(m *markerTest) {
			m.transact("first", true)
			m.write("second")
			tail := m.tailOf(transactionPartitions...)
			m.end(true)
			m.transact("lost", true)
			m.transact("lost and aborted", false)
			m.lose(tail)
			m.initialize()
			m.transact("aborted", false)
			m.wantCommitted("first", "second")
		},
		"a commit marker is lost and the producer continues": func(m *markerTest) {
			m.write("first")
			tail := m.tailOf(transactionPartitions...)
			m.end(true)
			m.lose(tail)
			m.transact("aborted", false)
			m.wantCommitted("first")
		},
		"an abort marker is lost and the producer continues": func(m *markerTest) {
			m.write("aborted")
			tail := m.tailOf(transactionPartitions...)
			m.end(false)
			m.lose(tail)
			m.transact("next", true)
			m.wantCommitted("next")
		},
		"an abort marker is lost with the records of the next transaction": func(m *markerTest) {
			m.write("aborted")
			tail := m.tailOf(transactionPartitions...)
			m.end(false)
			m.write("lost")
			m.lose(tail)
			m.end(true)
			m.wantCommitted()
		},
		"a commit marker is lost and the next marker fences the producer": func(m *markerTest) {
			m.write("first")
			tail := m.tailOf(transactionPartitions...)
			m.end(true)
			m.write("lost")
			m.lose(tail)
			m.wantCommitted("first")
		},
		"nothing is lost and a transaction continues under new leaders": func(m *markerTest) {
			m.write("before")
			m.lose(nil)
			m.transact("after", true)
			m.wantCommitted("before", "after")
		},
	} {
		for _, version := range []int16{0, 2} {
			t.Run(fmt.Sprintf("%s/version %d", name, version), func(t *testing.T) {
				t.Parallel()
				story(newMarkerTest(t, version))
			})
		}
	}
}

// TestDelayedMarkerEndsNothing delivers both requests of a commit marker again while the producer's next transaction is open in the same epoch.
func TestDelayedMarkerEndsNothing(t *testing.T) {
	t.Parallel()
	m := newMarkerTest(t, 0)
	mark := func(tp kafka.TopicPartition, confirmed ...txncore.Report) txncore.Report {
		t.Helper()
		marker := kmsg.WriteTxnMarkersRequestMarker{
			ProducerID: int64(m.producer.ID), ProducerEpoch: m.producer.Epoch, Committed: true, CoordinatorEpoch: m.partition(coordinatorPartition).LeaderEpoch,
			Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: tp.Topic, Partitions: []int32{int32(tp.Partition)}}},
		}
		txncore.SetReports(&marker.UnknownTags, confirmed)
		var reports map[kafka.TopicPartition]txncore.Report
		m.send(tp, &kmsg.WriteTxnMarkersRequest{Markers: []kmsg.WriteTxnMarkersRequestMarker{marker}}, errcode.ConcurrentTransactions, func(r kmsg.Response) int16 {
			out := &r.(*kmsg.WriteTxnMarkersResponse).Markers[0]
			var err error
			reports, err = txncore.ReadReports(&out.UnknownTags)
			m.check(err)
			return out.Topics[0].Partitions[0].ErrorCode
		})
		return reports[tp]
	}
	m.write("first")
	var confirmed []txncore.Report
	for _, tp := range transactionPartitions {
		r := mark(tp)
		r.Outcome = txncore.Committed
		confirmed = append(confirmed, r)
	}
	m.end(true)
	m.write("aborted")
	for _, r := range confirmed {
		mark(r.TopicPartition)
		mark(r.TopicPartition, r)
	}
	m.end(false)
	m.wantCommitted("first")
}
