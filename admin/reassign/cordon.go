package reassign

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/cluster"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/topicpart"
)

// cordonedBrokers returns the brokers among ids whose online log directories are all cordoned (KIP-1066). A broker that does not report its
// directories counts as not cordoned, because the controller checks each reassignment anyway.
func cordonedBrokers(ctx context.Context, c *conn.Cluster, ids []int32) (cordoned []int32) {
	for i, dirs := range describeLogDirs(ctx, c, ids, []kmsg.DescribeLogDirsRequestTopic{}) {
		if allCordoned(dirs) {
			cordoned = append(cordoned, ids[i])
		}
	}
	return cordoned
}

// describeLogDirs returns the log directories of each broker, with the given partitions or, if topics is nil, with all. A broker that does not respond
// in time has none.
func describeLogDirs(ctx context.Context, c *conn.Cluster, ids []int32, topics []kmsg.DescribeLogDirsRequestTopic) [][]kmsg.DescribeLogDirsResponseDir {
	ctx, cancel := context.WithTimeout(ctx, min(c.Access.Timeout, sizesTimeout))
	defer cancel()
	brokers, dirs := make([]cluster.BrokerInfo, len(ids)), make([][]kmsg.DescribeLogDirsResponseDir, len(ids))
	for i, id := range ids {
		brokers[i].ID = id
	}
	conn.EachBroker(brokers, func(i int, b *cluster.BrokerInfo) {
		req := kmsg.NewPtrDescribeLogDirsRequest()
		req.Topics = topics
		if resp, err := req.RequestWith(ctx, c.Client.Broker(int(b.ID))); err == nil {
			dirs[i] = resp.Dirs
		}
	})
	return dirs
}

func allCordoned(dirs []kmsg.DescribeLogDirsResponseDir) (cordoned bool) {
	for _, d := range dirs {
		if d.ErrorCode == 0 && !d.IsCordoned {
			return false
		}
		cordoned = cordoned || d.IsCordoned
	}
	return cordoned
}

// checkNotCordoned returns an error if a move adds a replica to a cordoned broker. The controller would reject that move but start the others.
func checkNotCordoned(ctx context.Context, c *conn.Cluster, moves []Move, inProgress map[topicpart.Key]Move) error {
	var receivers []int32
	for _, m := range moves {
		added := topicpart.Without(m.New(), inProgress[topicpart.Key{Topic: m.Topic, Partition: m.Partition}].To)
		receivers = append(receivers, topicpart.Without(added, receivers)...)
	}
	slices.Sort(receivers)
	if cordoned := cordonedBrokers(ctx, c, receivers); len(cordoned) > 0 {
		return cordonedError(cordoned)
	}
	return nil
}

func cordonedError(brokers []int32) error {
	return fmt.Errorf("cannot add replicas to broker %s because all its log directories are cordoned: use another broker, or delete its cordoned.log.dirs config",
		topicpart.IDList(brokers))
}
