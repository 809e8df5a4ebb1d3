package scrub

import (
	"context"
	"fmt"
	"net"
	"strconv"

	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
	"kvorum/protocol"
	"kvorum/protocol/scrubbing"
)

// Skip makes the leader of a partition give up the corrupt offsets in a range of which no intact copy exists, and returns those offsets. It requires ALTER on
// the cluster and DELETE on the topic.
func Skip(ctx context.Context, c connection.Cluster, topic string, q scrubbing.Skip) (skipped []scrubbing.Range, _ error) {
	if err := conn.Of(c).CheckTopics(ctx, []string{topic}); err != nil {
		return nil, err
	}
	m, err := conn.Of(c).Metadata(ctx, topic)
	if err != nil {
		return nil, err
	}
	p, exists := m.Topics[topic].Partitions[int32(q.Partition)]
	if !exists {
		return nil, fmt.Errorf("topic %s has no partition %d", topic, q.Partition)
	}
	for _, b := range m.Brokers {
		if b.NodeID == p.Leader {
			address := net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
			if err := request(ctx, conn.Of(c).Access, address, protocol.KeySkipCorruptRecords, topic, q, &skipped); err != nil {
				return nil, fmt.Errorf("broker %d: %w", b.NodeID, err)
			}
			return skipped, nil
		}
	}
	return nil, fmt.Errorf("partition %s-%d has no leader: start one of its replicas", topic, q.Partition)
}
