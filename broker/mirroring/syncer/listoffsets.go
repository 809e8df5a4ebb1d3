package syncer

import (
	"context"
	"maps"
	"slices"
	"sync"

	"kvorum/broker/mirroring/syncer/core"
	"kvorum/internal/kafka"
	"kvorum/protocol/listoffsets"
	"kvorum/protocol/mirror"
)

// position selects the offset that ListOffsets returns.
type position struct {
	timestamp int64
	committed bool
}

var (
	logStart      = position{timestamp: listoffsets.Earliest}
	highWatermark = position{timestamp: listoffsets.Latest}
	lastStable    = position{timestamp: listoffsets.Latest, committed: true}
)

// byLeader holds partitions by the address of their leader.
type byLeader map[kafka.Endpoint][]kafka.TopicPartition

func sourceLeaders(topics []core.SourceTopic) byLeader {
	leaders := byLeader{}
	for _, t := range topics {
		for i, leader := range t.Leaders {
			if leader.Known() {
				leaders[leader] = append(leaders[leader], kafka.TopicPartition{Topic: t.Name, Partition: kafka.PartitionID(i)})
			}
		}
	}
	return leaders
}

// listOffsets sends one request to each leader. The result omits the partitions that failed, and the error comes from a leader that did not respond.
func (c *client) listOffsets(ctx context.Context, leaders byLeader, at position) (map[kafka.TopicPartition]kafka.Offset, error) {
	var mu sync.Mutex
	found := map[kafka.TopicPartition]kafka.Offset{}
	return found, forEach(maps.Keys(leaders), func(leader kafka.Endpoint) error {
		req := listoffsets.Request{ReadCommitted: at.committed}
		for _, tp := range leaders[leader] {
			req.Add(tp, kafka.NoEpoch, at.timestamp)
		}
		results, err := req.Send(ctx, c.sendTo(leader))
		mu.Lock()
		defer mu.Unlock()
		for tp, r := range results {
			if r.Found() {
				found[tp] = r.Offset
			}
		}
		return err
	})
}

func partition(topic string, number int32) kafka.TopicPartition {
	return kafka.TopicPartition{Topic: topic, Partition: kafka.PartitionID(number)}
}

// localEndpoint returns the address of an unfenced broker's inter-broker listener, in the form that FindCoordinator returns.
func (c *Config) localEndpoint(v view, id kafka.BrokerID) (kafka.Endpoint, bool) {
	b := v.image.Broker(id)
	at, ok := b.Endpoint(c.Listener)
	return kafka.Endpoint{Host: at.Host, Port: at.Port}, ok && !b.Fenced
}

func (c *Config) localBrokers(v view) (brokers []kafka.Endpoint) {
	for b := range v.image.Brokers() {
		if at, ok := c.localEndpoint(v, b.ID); ok {
			brokers = append(brokers, at)
		}
	}
	return brokers
}

// localOffsets returns the destination's offsets of the sorted partitions, as far as their leaders report them in time.
func (p *pass) localOffsets(ctx context.Context, partitions []kafka.TopicPartition, at position) map[kafka.TopicPartition]kafka.Offset {
	ends := make(map[kafka.TopicPartition]kafka.Offset, len(partitions))
	retry(ctx, p.retryBudget(), func() bool {
		v, leaders := p.syncer.view(), byLeader{}
		for _, tp := range partitions {
			if _, known := ends[tp]; known {
				continue
			}
			if state := v.partition(tp); state != nil {
				if leader, ok := p.cfg.localEndpoint(v, state.Leader); ok {
					leaders[leader] = append(leaders[leader], tp)
				}
			}
		}
		found, _ := p.local.listOffsets(ctx, leaders, at) // Each group reports the partitions that it lacks.
		maps.Copy(ends, found)
		return len(ends) == len(partitions)
	})
	return ends
}

// readEnds reads the source's end offsets. It reads the last stable offsets first, so that they never exceed the high watermarks.
func (p *pass) readEnds(ctx context.Context, names []string) error {
	topics, err := p.confirm(ctx, names)
	if err != nil {
		return err
	}
	leaders := sourceLeaders(topics)
	stable, _ := p.remote.listOffsets(ctx, leaders, lastStable) // The result omits the partitions of a leader that fails.
	ends, _ := p.remote.listOffsets(ctx, leaders, highWatermark)
	for _, tp := range slices.SortedFunc(maps.Keys(ends), kafka.TopicPartition.Compare) {
		if lso, ok := stable[tp]; ok {
			p.ends = append(p.ends, mirror.SourceEnd{Topic: tp.Topic, Partition: tp.Partition, HighWatermark: ends[tp], LastStableOffset: lso})
		}
	}
	return nil
}
