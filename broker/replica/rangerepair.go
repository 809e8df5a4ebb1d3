package replica

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/repair"
	"kvorum/broker/replica/core"
	"kvorum/broker/replica/follower"
	"kvorum/broker/storage"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// This file connects package repair to the partitions, their other replicas and the bucket.

// peerTimeout limits how long another replica may stay silent, so that a hung broker delays other repairs only briefly.
const peerTimeout = 5 * time.Second

// Repairs returns the repairer of corrupt ranges.
func (ps *Partitions) Repairs() *repair.Repairer { return ps.repairer }

// Repair implements repair.Repairer.Resolve for a coordinator, which needs every record of its partition.
func (p *Partition) Repair(ctx context.Context, corrupt kafka.Offset) (next kafka.Offset, err error) {
	return p.owner.repairer.Resolve(ctx, p.Log(), corrupt)
}

// ServeRangeRead responds to a request for which repair.IsRangeRead is true. The caller must have authorized the sender as a replica.
func (ps *Partitions) ServeRangeRead(req *kmsg.FetchRequest) *kmsg.FetchResponse {
	t, out := &req.Topics[0], kmsg.NewFetchResponseTopicPartition()
	reply, err := ps.readRange(t.TopicID, &t.Partitions[0])
	if out.Partition, out.ErrorCode = t.Partitions[0].Partition, int16(errcode.CodeOf(err)); err == nil {
		reply.Encode(&out)
	}
	res := req.ResponseKind().(*kmsg.FetchResponse)
	res.Topics = []kmsg.FetchResponseTopic{{Topic: t.Topic, TopicID: t.TopicID, Partitions: []kmsg.FetchResponseTopicPartition{out}}}
	return res
}

func (ps *Partitions) readRange(id kafka.TopicID, in *kmsg.FetchRequestTopicPartition) (repair.Reply, error) {
	topic := ps.image.Load().Topic(id)
	if topic == nil {
		return repair.Reply{}, errcode.UnknownTopicID.Err()
	}
	p, err := ps.find(kafka.TopicPartition{Topic: topic.Name, Partition: kafka.PartitionID(in.Partition)}, id)
	if err != nil {
		return repair.Reply{}, err
	}
	p.role.RLock()
	defer p.role.RUnlock()
	if p.fault() != nil || p.Log() == nil {
		return repair.Reply{}, errcode.ReplicaNotAvailable.Err()
	}
	reply, err := ps.repairer.Serve(p.Log(), kafka.Offset(in.FetchOffset), int(in.PartitionMaxBytes))
	if err != nil { // Other codes would tell the sender that this replica lacks the range.
		return reply, errcode.ReplicaNotAvailable.Err()
	}
	return reply, nil
}

// awaitsRepair reports whether a consumer's read has failed on corruption that may still be repaired, or may have been since the revision at which the read
// began. Clients report CORRUPT_MESSAGE to the application. Any range can be the cause, because transactions and timestamps depend on other offsets.
func (p *Partition) awaitsRepair(err error, began storage.Revision) bool {
	if errcode.CodeOf(err) != errcode.CorruptMessage {
		return false
	}
	l := p.Log()
	_, pending := p.owner.repairer.Find(l, func(d repair.Damage) bool { return d.State != repair.Unrecoverable })
	return pending || l.Corruptions().First() == nil && l.Tiering().NeedsSnapshot() || l.Corruptions().Revision() != began
}

// repairHost implements repair.Replicas.
type repairHost struct{ ps *Partitions }

func (h repairHost) Logs() (logs []*storage.Log) {
	for _, p := range h.ps.Hosted() {
		if l := p.Log(); l != nil && l.Err() == nil {
			logs = append(logs, l)
		}
	}
	return logs
}

func (h repairHost) LeaderLog(tp kafka.TopicPartition) (*storage.Log, error) {
	p, err := h.ps.Lookup(tp)
	if err != nil {
		return nil, err
	}
	if _, leads := p.LeaderEpoch(); !leads {
		return nil, p.notLeaderError()
	}
	if p.mayBeStaleLeader() {
		return nil, p.staleLeaderError()
	}
	return p.Log(), nil
}

func (h repairHost) SetAside(t storage.Tail) error {
	return h.ps.truncationGuard.PreserveTail(t, core.Committed)
}

func (h repairHost) Sources(l *storage.Log) (sources []repair.Source, closeAll func(), err error) {
	ps, links := h.ps, map[kafka.BrokerID]follower.Link{}
	p, state := ps.known(l.Partition()), ps.image.Load().Partition(l.TopicID(), l.Partition().Partition)
	if p == nil || state == nil {
		return nil, nil, ps.absent(l.Partition())
	}
	lagging := slices.DeleteFunc(slices.Clone(state.Replicas), func(id kafka.BrokerID) bool { return slices.Contains(state.ISR, id) })
	for i, id := range slices.Concat(state.ISR, lagging) {
		read := func(ctx context.Context, from kafka.Offset, maxBytes int) (repair.Reply, error) {
			reply, err := p.readPeer(ctx, links, id, from, maxBytes)
			ps.rebuilder.Pace(ctx, len(reply.Records))
			return reply, err
		}
		if id != ps.self {
			sources = append(sources, repair.Source{Name: fmt.Sprintf("broker %d", id), InSync: i < len(state.ISR), Read: read})
		}
	}
	if p.tiered(l) {
		sources = append(sources, p.tier.RepairSource())
	}
	return sources, func() {
		for _, link := range links {
			link.Close()
		}
		if l.Deletions().Note().Overcompacted() { // An idle follower must compare a loss that it has inherited with its leader's.
			ps.fetchers.Wake(p)
		}
	}, nil
}

// readPeer sends a range read to another replica. It adds a new connection to links.
func (p *Partition) readPeer(
	ctx context.Context, links map[kafka.BrokerID]follower.Link, id kafka.BrokerID, from kafka.Offset, maxBytes int,
) (repair.Reply, error) {
	ctx, cancel := clock.WithIdleTimeout(ctx, peerTimeout)
	defer cancel()
	if links[id] == nil {
		link, err := p.owner.client.Dial(ctx, id)
		if err != nil {
			return repair.Reply{}, err
		}
		links[id] = link
	}
	resp, err := links[id].Do(ctx, repair.NewRangeRead(p.topicID, p.name, from, maxBytes))
	if err != nil {
		return repair.Reply{}, err
	}
	partition, err := follower.OnlyPartition(resp)
	if err != nil {
		return repair.Reply{}, err
	}
	return repair.ReplyIn(partition, from)
}
