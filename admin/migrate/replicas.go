package migrate

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin/internal/conn"
	"kvorum/internal/kafka"
	"kvorum/migration"
	"kvorum/migration/topicid"
	"kvorum/migration/zk"
	"kvorum/migration/znode"
)

// queryReplicas compares the topics in ZooKeeper with the replicas of the running brokers.
func (m *Migration) queryReplicas(ctx context.Context, access conn.Access, s *znode.Snapshot) (f migration.ReplicaFacts) {
	client, err := kgo.NewClient(access.Options(kgo.RequestTimeoutOverhead(access.Timeout))...)
	if err != nil {
		return migration.ReplicaFacts{Err: err}
	}
	defer client.Close()
	z, err := m.openZooKeeper(ctx)
	if err != nil {
		return migration.ReplicaFacts{Err: err}
	}
	defer z.Close()
	results := make([]migration.ReplicaFacts, len(s.Brokers))
	var wg sync.WaitGroup
	for i, b := range s.Brokers {
		wg.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, 3*access.Timeout)
			defer cancel()
			r := &results[i]
			if r.Unassigned, r.Err = unassignedLogs(ctx, kadm.NewClient(client), z, s, b.ID); r.Err != nil {
				r.Err = fmt.Errorf("list the logs of broker %d: %w", b.ID, r.Err)
			}
			r.Unconfirmed = topicid.Check(ctx, s, b.ID, client.Broker(int(b.ID)).Request)
		})
	}
	wg.Wait()
	for _, r := range results {
		f.Unconfirmed, f.Unassigned, f.Err = append(f.Unconfirmed, r.Unconfirmed...), append(f.Unassigned, r.Unassigned...), cmp.Or(f.Err, r.Err)
	}
	f.Unconfirmed, err = topicid.WithoutDeleted(ctx, z, f.Unconfirmed)
	f.Err = cmp.Or(f.Err, err)
	return f
}

// unassignedLogs returns the logs on a broker's disks that ZooKeeper does not assign to the broker.
func unassignedLogs(ctx context.Context, adm *kadm.Client, z *zk.Client, s *znode.Snapshot, broker kafka.BrokerID) (logs []string, _ error) {
	dirs, err := adm.DescribeBrokerLogDirs(ctx, int32(broker), nil)
	if err := cmp.Or(err, dirs.Error()); err != nil {
		return nil, err
	}
	topics := map[string]znode.Topic{}
	for i := range s.Topics {
		topics[s.Topics[i].Name] = s.Topics[i].Topic
	}
	for _, log := range dirs.SortedPartitions() {
		assigned := func(t znode.Topic) bool {
			return slices.Contains(t.Partitions[kafka.PartitionID(log.Partition)].Replicas, broker)
		}
		if assigned(topics[log.Topic]) || slices.Contains(s.Deletions, log.Topic) {
			continue
		}
		n, _, err := z.Get(ctx, znode.TopicPath(log.Topic)) // The log may be newer than s.
		if err != nil {
			return nil, err
		}
		if topic, err := znode.DecodeTopic(log.Topic, n.Data); err != nil || !assigned(topic) {
			logs = append(logs, fmt.Sprintf("%s-%d on broker %d", log.Topic, log.Partition, broker))
		}
	}
	return logs, nil
}
