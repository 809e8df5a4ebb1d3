package group

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group/core"
	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/internal/backoff"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol/errcode"
)

// Leaders is the coordinator's access to the partitions that groups consume.
type Leaders interface {
	// Partition returns the state of a partition, or nil if it does not exist. flushed reports whether replicas flush each record before they
	// acknowledge it.
	Partition(tp kafka.TopicPartition, topic kafka.TopicID) (state *image.Partition, flushed bool)
	// Mirrored reports whether a mirror has written the partition in or since a leader epoch. A mirror copies lost records again.
	Mirrored(topic kafka.TopicID, partition kafka.PartitionID, since kafka.LeaderEpoch) bool
	// HighWatermarks returns the high watermark and the current leader epoch of each partition whose leader reports them before ctx is done.
	HighWatermarks(ctx context.Context, queries []LeaderQuery) map[LeaderQuery]kafka.EpochOffset
	// EpochEnds returns the OffsetForLeaderEpoch result of each query that succeeds before ctx is done.
	EpochEnds(ctx context.Context, queries []LeaderQuery) map[LeaderQuery]kafka.EpochOffset
}

// LeaderQuery is a query for the leader of one partition.
type LeaderQuery struct {
	kafka.TopicPartition
	Leader kafka.BrokerID
	// Current is the leader epoch that the leader must be in, and Wanted is the epoch whose end it returns. Only EpochEnds uses them.
	Current, Wanted kafka.LeaderEpoch
}

// SetLostTails gives evidence to the offsets that follow the given losses. It stores the evidence asynchronously.
func (g *Groups) SetLostTails(tails core.LostTails) {
	g.Configure(func(next *core.Config) {
		next.LostTails = tails
		next.LostTailsVersion++
	})
	g.Send(core.LostTailsChanged{})
}

// leaderTimeout limits how long a commit or an OffsetFetch request waits for partition leaders. A working leader responds from memory.
const leaderTimeout = time.Second

// leaderBackoff is short, because a new leader and the coordinator learn of an election within milliseconds of each other.
var leaderBackoff = backoff.Schedule{Initial: 10 * time.Millisecond, Max: 100 * time.Millisecond}

// highWatermarks queries the leaders of those partitions of a commit whose records may not be on the disk of every replica. For any other request,
// and for flushed partitions with a full ISR, it does nothing.
func (g *Groups) highWatermarks(ctx context.Context, q kmsg.Request) core.HighWatermarks {
	if g.leaders == nil {
		return nil
	}
	var queries []LeaderQuery
	add := func(topic string, id kafka.TopicID, partition int32) {
		tp := kafka.TopicPartition{Topic: topic, Partition: kafka.PartitionID(partition)}
		if p, flushed := g.leaders.Partition(tp, id); p != nil && (!flushed || len(p.ISR) < len(p.Replicas)) {
			queries = append(queries, LeaderQuery{TopicPartition: tp, Leader: p.Leader})
		}
	}
	switch q := q.(type) {
	case *kmsg.OffsetCommitRequest:
		for _, t := range q.Topics {
			for _, p := range t.Partitions {
				add(t.Topic, t.TopicID, p.Partition)
			}
		}
	case *kmsg.TxnOffsetCommitRequest:
		for _, t := range q.Topics {
			for _, p := range t.Partitions {
				add(t.Topic, t.TopicID, p.Partition)
			}
		}
	}
	if len(queries) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	reported, all := g.leaders.HighWatermarks(ctx, queries), make(core.HighWatermarks, len(queries))
	for _, query := range queries {
		hw, ok := reported[query]
		if !ok {
			hw = kafka.EpochOffset{Offset: kafka.NoOffset, Epoch: kafka.NoEpoch}
		}
		all[query.TopicPartition] = hw
	}
	return all
}

// checkFetched lowers the offsets in a response that follow lost records. It returns an error code if the request must fail as a whole.
//
// A consumer names its partitions, and must not start from an offset that may be too high. Such a request therefore gets a retriable error if the
// check of an unflushed partition or a suspect offset fails. A tool that lists all offsets gets the stored offset.
func (g *Groups) checkFetched(ctx context.Context, q *kmsg.OffsetFetchRequestGroup, stable bool, offsets []core.Unchecked) errcode.Code {
	if g.leaders == nil {
		return errcode.None
	}
	named := q.Topics != nil
	lost, unknown := g.findLost(ctx, offsets, named)
	if code := g.lower(ctx, q.Group, lost); code != errcode.None || !named {
		return code
	}
	for _, o := range unknown {
		if p, flushed := g.leaders.Partition(o.TopicPartition, o.TopicID); p == nil || flushed && !o.suspected {
			continue
		}
		if !stable {
			return errcode.CoordinatorLoadInProgress // Clients that do not require stable offsets retry only errors of the whole group.
		}
		*o.Response = kmsg.OffsetFetchResponseGroupTopicPartition{
			Partition: o.Response.Partition, Offset: -1, LeaderEpoch: -1, Metadata: new(""), ErrorCode: int16(errcode.UnstableOffsetCommit),
		}
	}
	return errcode.None
}

// offsetCheck is the state of the check of one committed offset.
type offsetCheck struct {
	core.Unchecked
	// suspected is true once a recorded loss or a leader shows that records before the offset may be missing. end is the end of that leader's records.
	suspected bool
	end       kafka.Offset
}

// findLost compares offsets with the leaders' logs. With retry, it repeats a failed query until leaderTimeout, unless the partition has no leader.
func (g *Groups) findLost(ctx context.Context, unchecked []core.Unchecked, retry bool) (lost, unknown []offsetCheck) {
	offsets := make([]offsetCheck, len(unchecked))
	for i := range unchecked {
		offsets[i] = offsetCheck{Unchecked: unchecked[i], suspected: unchecked[i].Evidence.Suspect}
	}
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	for attempt := 1; ; attempt++ {
		round := g.queryLeaders(ctx, offsets)
		lost = append(lost, round.lost...)
		unknown = append(unknown, round.leaderless...)
		offsets = round.failed
		if len(offsets) == 0 || !retry || !clock.Sleep(ctx, leaderBackoff.Jittered(attempt, rand.Float64())) {
			return lost, append(unknown, offsets...)
		}
	}
}

// queryRound is the result of one attempt to check offsets. It omits the offsets that are valid.
type queryRound struct {
	lost, leaderless, failed []offsetCheck
}

func (g *Groups) queryLeaders(ctx context.Context, offsets []offsetCheck) (round queryRound) {
	var queried []offsetCheck
	var queries []LeaderQuery
	for _, o := range offsets {
		switch p, flushed := g.leaders.Partition(o.TopicPartition, o.TopicID); {
		case p == nil, flushed && !o.suspected && p.LeaderEpoch <= o.Evidence.Epoch, g.leaders.Mirrored(o.TopicID, o.Partition, o.Evidence.Epoch):
		case p.Leader == kafka.NoLeader:
			round.leaderless = append(round.leaderless, o)
		case p.LeaderEpoch < o.Evidence.Epoch: // This broker's metadata is stale.
			round.failed = append(round.failed, o)
		default:
			queried = append(queried, o)
			queries = append(queries, LeaderQuery{TopicPartition: o.TopicPartition, Leader: p.Leader, Current: p.LeaderEpoch, Wanted: o.Evidence.Epoch})
		}
	}
	ends := g.leaders.EpochEnds(ctx, queries)
	var suspected []offsetCheck
	var probes []LeaderQuery
	for i, query := range queries {
		switch end, ok := ends[query]; {
		case ok && !queried[i].IsLost(end.Offset):
		case !ok, query.Current == query.Wanted: // The surviving end is final only when a later epoch has started.
			round.failed = append(round.failed, queried[i])
		default:
			// A leader that no controller has confirmed rejects a query for a future epoch. Other replicas may have the records that it lacks.
			query.Wanted = query.Current + 1
			probes = append(probes, query)
			suspected = append(suspected, offsetCheck{Unchecked: queried[i].Unchecked, suspected: true, end: end.Offset})
		}
	}
	confirmed := g.leaders.EpochEnds(ctx, probes)
	for i, probe := range probes {
		if _, ok := confirmed[probe]; ok {
			round.lost = append(round.lost, suspected[i])
		} else {
			round.failed = append(round.failed, suspected[i])
		}
	}
	return round
}

// lower commits the lowered offsets, and puts them into the response.
func (g *Groups) lower(ctx context.Context, id string, lost []offsetCheck) errcode.Code {
	if len(lost) == 0 {
		return errcode.None
	}
	var event core.LowerOffsets
	for _, o := range lost {
		event = append(event, core.Lowering{Group: id, TopicPartition: o.TopicPartition, From: o.Committed, To: o.end})
		o.Response.Offset = int64(o.end)
		o.Response.LeaderEpoch = int32(kafka.NoEpoch)
	}
	_, code := g.submit(ctx, id, logcore.Request{Event: event})
	return code
}
