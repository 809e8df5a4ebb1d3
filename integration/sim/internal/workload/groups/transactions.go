package groups

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group"
	groupcore "kvorum/broker/coordinator/group/core"
	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/broker/storage/producer"
	"kvorum/integration/sim/internal/cluster"
	"kvorum/integration/sim/internal/coordinator"
	"kvorum/integration/sim/internal/network"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// CommitOffset has a broker's group coordinator write an offset in a transaction (TxnOffsetCommit). id is both the transactional ID and the group ID.
func (w *Workload) CommitOffset(on kafka.BrokerID, id string, by producer.GuardRequest, guard kafka.Guard, offset int64, respond func(error)) {
	g := w.brokers[on].coordinator
	if g == nil {
		respond(errcode.New(errcode.NotCoordinator, "not the group coordinator"))
		return
	}
	q := kmsg.NewPtrTxnOffsetCommitRequest()
	q.Version, q.TransactionalID, q.Group, q.Generation = 3, id, id, -1
	q.ProducerID, q.ProducerEpoch = int64(by.Producer), by.Epoch
	at := kmsg.NewTxnOffsetCommitRequestTopicPartition()
	at.Partition, at.Offset, at.LeaderEpoch = rising, offset, epochOf(offset)
	q.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: cluster.SteadyTopic, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{at}}}
	g.direct = append(g.direct, &logcore.Request{
		Event: groupcore.ClientRequest{Client: groupcore.Client{ID: id, Host: "/127.0.0.1"}, Body: q, Guard: guard},
		From: coordinator.Caller(func(response any, code errcode.Code) {
			a := group.Response(q, response, code).(*kmsg.TxnOffsetCommitResponse)
			respond(errcode.Code(a.Topics[0].Partitions[0].ErrorCode).Err())
		}),
	})
	g.commitAsFormerMember(q, guard)
}

// commitAsFormerMember repeats a TxnOffsetCommit on behalf of a consumer that a rebalance has removed from the group. The coordinator rejects it, and
// the ordinary commits that share its batch must stay outside of the transaction (LiveMatchesReplay).
func (g *groupCoordinator) commitAsFormerMember(q *kmsg.TxnOffsetCommitRequest, guard kafka.Guard) {
	stale := *q
	stale.MemberID, stale.Generation = "former-member", 1
	g.direct = append(g.direct, &logcore.Request{Event: groupcore.ClientRequest{Body: &stale, Guard: guard}, From: coordinator.Caller(func(any, errcode.Code) {})})
}

// WriteMarker passes a transaction marker to a broker's group coordinator.
func (w *Workload) WriteMarker(on kafka.BrokerID, m logcore.Marker, respond func(error)) {
	g := w.brokers[on].coordinator
	if g == nil {
		respond(errcode.New(errcode.NotCoordinator, "not the group coordinator"))
		return
	}
	g.direct = append(g.direct, &logcore.Request{Marker: &m, From: coordinator.Caller(func(_ any, code errcode.Code) { respond(code.Err()) })})
}

// FetchOffset sends a client's request for a group's stable offset. If the request succeeds, check is called when the coordinator produces the response.
func (w *Workload) FetchOffset(client *network.Call, id string, check func(offset int64, from coordinator.Log)) {
	to := w.findCoordinator()
	if to == nil {
		return
	}
	q := kmsg.NewPtrOffsetFetchRequest()
	q.Version, q.RequireStable = 8, true
	q.Groups = []kmsg.OffsetFetchRequestGroup{{
		Group: id, Topics: []kmsg.OffsetFetchRequestGroupTopic{{Topic: cluster.SteadyTopic, Partitions: []int32{rising}}},
	}}
	w.callGroupCoordinator(client, id, to, q, func(from *groupCoordinator, r kmsg.Response) func() {
		if g := r.(*kmsg.OffsetFetchResponse).Groups[0]; g.ErrorCode == 0 && g.Topics[0].Partitions[0].ErrorCode == 0 {
			check(g.Topics[0].Partitions[0].Offset, from.log)
		}
		return func() {}
	})
}
