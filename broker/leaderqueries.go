package broker

import (
	"context"
	"maps"
	"sync"

	"kvorum/broker/batcher"
	"kvorum/broker/coordinator/group"
	"kvorum/broker/internal/rpc"
	"kvorum/broker/replica"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/mirrorstate"
	"kvorum/protocol/listoffsets"
)

// leaderQueries implements group.Leaders. It reads the partitions that this broker leads directly. Concurrent queries for another broker share a
// request, and identical queries share an entry in it.
type leaderQueries struct {
	broker                    *Broker
	highWatermarks, epochEnds *batcher.Batcher[*leaderCall]
}

type leaderResults = map[group.LeaderQuery]kafka.EpochOffset

// leaderCall holds the queries of one client request for one broker, and the results of the queries that succeeded.
type leaderCall struct {
	queries []group.LeaderQuery
	results leaderResults
}

// sendQueries sends one request with at most one query for each partition, and adds the successful results to results.
type sendQueries func(ctx context.Context, conn batcher.Link, queries map[kafka.TopicPartition]group.LeaderQuery, results leaderResults) error

func newLeaderQueries(b *Broker, purpose string) *leaderQueries {
	open := func(send sendQueries) *batcher.Batcher[*leaderCall] {
		return batcher.New(batcher.Options[*leaderCall]{
			Dial: b.toBrokersAs(purpose), Key: func(c *leaderCall) any { return c }, MaxInFlight: 2, Timeout: b.cfg.Node.Broker.Group.CommitTimeout,
			SendBatch: func(ctx context.Context, conn batcher.Link, calls []*leaderCall) error {
				return sendLeaderCalls(ctx, conn, calls, send)
			},
		})
	}
	return &leaderQueries{broker: b, highWatermarks: open(sendHighWatermarks), epochEnds: open(sendEpochEnds)}
}

func (l *leaderQueries) close() {
	l.highWatermarks.Close()
	l.epochEnds.Close()
}

// Partition implements group.Leaders.
func (l *leaderQueries) Partition(tp kafka.TopicPartition, topic kafka.TopicID) (state *image.Partition, flushed bool) {
	if state = l.broker.visible.Load().Partition(topic, tp.Partition); state == nil {
		return nil, false
	}
	return state, l.broker.replicas.TopicConfig(tp.Topic).FlushMessages == 1
}

// Mirrored implements group.Leaders.
func (l *leaderQueries) Mirrored(topic kafka.TopicID, partition kafka.PartitionID, since kafka.LeaderEpoch) bool {
	im := l.broker.visible.Load()
	t := im.Topic(topic)
	return t != nil && (mirrorstate.IsReadOnly(im, t) || since < mirrorstate.ResetOf(im, topic, partition).LeaderEpoch)
}

// HighWatermarks implements group.Leaders.
func (l *leaderQueries) HighWatermarks(ctx context.Context, queries []group.LeaderQuery) leaderResults {
	return l.query(ctx, l.highWatermarks, queries, func(p *replica.Partition, _ group.LeaderQuery) (kafka.EpochOffset, error) {
		found, err := p.ListOffset(ctx, replica.OffsetQuery{TimestampMs: replica.Latest, Consumer: true, LeaderEpoch: kafka.NoEpoch})
		return kafka.EpochOffset{Offset: found.Offset, Epoch: found.Epoch}, err
	})
}

// EpochEnds implements group.Leaders.
func (l *leaderQueries) EpochEnds(ctx context.Context, queries []group.LeaderQuery) leaderResults {
	return l.query(ctx, l.epochEnds, queries, func(p *replica.Partition, q group.LeaderQuery) (kafka.EpochOffset, error) {
		return p.EpochEnd(q.Current, q.Wanted)
	})
}

func (l *leaderQueries) query(
	ctx context.Context, remote *batcher.Batcher[*leaderCall], queries []group.LeaderQuery,
	local func(*replica.Partition, group.LeaderQuery) (kafka.EpochOffset, error),
) leaderResults {
	results, byLeader := leaderResults{}, map[kafka.BrokerID][]group.LeaderQuery{}
	for _, q := range queries {
		switch q.Leader {
		case kafka.NoLeader:
		case kafka.BrokerID(l.broker.cfg.Node.ID):
			p, err := l.broker.replicas.Lookup(q.TopicPartition)
			if err != nil {
				continue
			}
			if found, err := local(p, q); err == nil {
				results[q] = found
			}
		default:
			byLeader[q.Leader] = append(byLeader[q.Leader], q)
		}
	}
	var mu sync.Mutex
	var sending sync.WaitGroup
	for leader, queries := range byLeader {
		sending.Go(func() {
			if call := (&leaderCall{queries: queries}); remote.Send(ctx, leader, call) == nil {
				mu.Lock()
				defer mu.Unlock()
				maps.Copy(results, call.results)
			}
		})
	}
	sending.Wait()
	return results
}

// sendLeaderCalls needs several requests only if the calls have different queries for the same partition.
func sendLeaderCalls(ctx context.Context, conn batcher.Link, calls []*leaderCall, send sendQueries) error {
	unsent, results := map[group.LeaderQuery]struct{}{}, leaderResults{}
	for _, c := range calls {
		for _, q := range c.queries {
			unsent[q] = struct{}{}
		}
	}
	for len(unsent) > 0 {
		request := map[kafka.TopicPartition]group.LeaderQuery{}
		for q := range unsent {
			if _, taken := request[q.TopicPartition]; !taken {
				request[q.TopicPartition] = q
				delete(unsent, q)
			}
		}
		if err := send(ctx, conn, request, results); err != nil {
			return err
		}
	}
	for _, c := range calls {
		c.results = make(leaderResults, len(c.queries))
		for _, q := range c.queries {
			if found, ok := results[q]; ok {
				c.results[q] = found
			}
		}
	}
	return nil
}

func sendHighWatermarks(ctx context.Context, conn batcher.Link, queries map[kafka.TopicPartition]group.LeaderQuery, results leaderResults) error {
	var req listoffsets.Request
	for tp := range queries {
		req.Add(tp, kafka.NoEpoch, listoffsets.Latest)
	}
	listed, err := req.Send(ctx, conn.Do)
	for tp, r := range listed {
		if r.Found() {
			results[queries[tp]] = kafka.EpochOffset{Offset: r.Offset, Epoch: r.LeaderEpoch}
		}
	}
	return err
}

func sendEpochEnds(ctx context.Context, conn batcher.Link, queries map[kafka.TopicPartition]group.LeaderQuery, results leaderResults) error {
	epochs := make(map[kafka.TopicPartition]rpc.EpochQuery, len(queries))
	for tp, q := range queries {
		epochs[tp] = rpc.EpochQuery{Current: q.Current, Wanted: q.Wanted}
	}
	ends, err := rpc.EpochEnds(ctx, conn.Do, replica.Consumer, epochs) // Only the leader responds to a consumer.
	for tp, end := range ends {
		if end.Err == nil {
			results[queries[tp]] = end.EpochOffset
		}
	}
	return err
}
