package migrate

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/internal/kafka"
	"kvorum/migration"
	"kvorum/migration/topicid"
	"kvorum/migration/znode"
)

// queryReplicas compares the topics in ZooKeeper with the replicas of the running brokers.
func (m *Migration) queryReplicas(ctx context.Context, access Access, s *znode.Snapshot) (f migration.ReplicaFacts) {
	client, err := kgo.NewClient(access.Options(kgo.RequestTimeoutOverhead(access.Timeout))...)
	if err != nil {
		return migration.ReplicaFacts{Err: err}
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, 3*access.Timeout)
	defer cancel()
	served, err := kadm.NewClient(client).ListTopicsWithInternal(ctx)
	if err != nil {
		return migration.ReplicaFacts{Err: err}
	}
	f.Unassigned, f.Err = m.unassigned(ctx, served, s)
	results := make(chan []migration.UnconfirmedReplica)
	for _, b := range s.Brokers {
		go func() { results <- topicid.Check(ctx, s, b.ID, client.Broker(int(b.ID)).Request) }()
	}
	for range s.Brokers {
		f.Unconfirmed = append(f.Unconfirmed, <-results...)
	}
	slices.SortStableFunc(f.Unconfirmed, func(a, b migration.UnconfirmedReplica) int { return int(a.Broker - b.Broker) })
	return f
}

// unassigned returns the served partitions that no topic znode contains. It reads the znodes again, because a partition may be newer than s.
func (m *Migration) unassigned(ctx context.Context, served kadm.TopicDetails, s *znode.Snapshot) (partitions []string, _ error) {
	var paths []string
	for _, name := range served.Names() {
		if !slices.Contains(s.Deletions, name) {
			paths = append(paths, znode.TopicPath(name))
		}
	}
	z, err := m.openZooKeeper(ctx)
	if err != nil {
		return nil, err
	}
	defer z.Close()
	nodes, err := z.GetAll(ctx, paths)
	if err != nil {
		return nil, err
	}
	for _, path := range paths {
		name := znode.Base(path)
		topic, _ := znode.DecodeTopic(name, nodes[path].Data) // A missing or invalid znode assigns no partitions.
		for _, p := range served[name].Partitions.Sorted() {
			if _, ok := topic.Partitions[kafka.PartitionID(p.Partition)]; !ok {
				partitions = append(partitions, fmt.Sprint(name, "-", p.Partition))
			}
		}
	}
	return partitions, nil
}
