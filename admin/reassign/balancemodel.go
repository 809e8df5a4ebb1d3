package reassign

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/topicpart"
	"kvorum/admin/topics"
	"kvorum/config"
	"kvorum/internal/balance"
	"kvorum/internal/kafka"
	"kvorum/protocol"
)

// fullDisk is the disk usage above which PlanBalance warns, and which PlanDrain exceeds only as a last resort. It is higher than the balancer's
// threshold, because the operator reviews the plan.
const fullDisk = 0.9

// clusterModel describes the live brokers and the given topics (all if empty) to the planner. Rates are unknown, because Kafka's protocol does not
// report them. So are the sizes and disks of a broker that does not respond in time. The partitions are sorted.
func clusterModel(ctx context.Context, c *conn.Cluster, m kadm.Metadata, names []string, moving []Moving) (model balance.Cluster) {
	targets := map[topicpart.Key][]int32{}
	for _, one := range moving {
		targets[topicpart.Key{Topic: one.Topic, Partition: one.Partition}] = one.Move().To
	}
	var selected []kmsg.DescribeLogDirsRequestTopic // nil requests all partitions
	for _, t := range m.Topics.Sorted() {
		if len(names) > 0 {
			if !slices.Contains(names, t.Topic) {
				continue
			}
			selected = append(selected, kmsg.DescribeLogDirsRequestTopic{Topic: t.Topic, Partitions: t.Partitions.Numbers()})
		}
		for _, p := range t.Partitions.Sorted() {
			target, frozen := targets[topicpart.Key{Topic: t.Topic, Partition: p.Partition}]
			model.Partitions = append(model.Partitions, balance.Partition{
				Topic: t.Topic, Index: p.Partition, Replicas: p.Replicas, ISR: p.ISR, Leader: p.Leader, Frozen: frozen, Target: target,
				Dirs: slices.Repeat([]int{balance.Unknown}, len(p.Replicas)), Bytes: balance.Unknown, ProduceRate: balance.Unknown, FetchRate: balance.Unknown,
			})
		}
	}
	ids := make([]int32, len(m.Brokers))
	for i, b := range m.Brokers {
		ids[i], model.Brokers = b.NodeID, append(model.Brokers, balance.Broker{ID: b.NodeID, Rack: conn.OrEmpty(b.Rack)})
	}
	addLogDirs(model, describeLogDirs(ctx, c, ids, selected), func(i int) bool {
		address := kafka.HostPort(m.Brokers[i].Host, uint16(m.Brokers[i].Port))
		serves, _ := c.Access.ServesOwn(ctx, address, conn.ResponseTimeout, protocol.KeyDescribeLoad) // After an error, the broker may be Apache Kafka.
		return serves
	})
	return model
}

// addFencedBrokers adds the registered brokers that the model lacks as down, because their racks matter. Apache Kafka before 4.0 does not list them.
func addFencedBrokers(ctx context.Context, c *conn.Cluster, model *balance.Cluster) error {
	described, err := c.Describe(ctx)
	if err != nil {
		return err
	}
	for _, b := range described.Brokers {
		if !slices.ContainsFunc(model.Brokers, func(known balance.Broker) bool { return known.ID == b.NodeID }) {
			model.Brokers = append(model.Brokers, balance.Broker{ID: b.NodeID, Rack: conn.OrEmpty(b.Rack), State: balance.Down})
		}
	}
	return nil
}

// addLogDirs fills in the disks and sizes. dirs has an entry for each broker of the model, and isKvorum takes such an index. A partition has the size of
// its largest replica.
func addLogDirs(model balance.Cluster, dirs [][]kmsg.DescribeLogDirsResponseDir, isKvorum func(int) bool) {
	partitions := make(map[topicpart.Key]*balance.Partition, len(model.Partitions))
	for i, p := range model.Partitions {
		partitions[topicpart.Key{Topic: p.Topic, Partition: p.Index}] = &model.Partitions[i]
	}
	for i := range model.Brokers {
		b := &model.Brokers[i]
		b.Cordoned = allCordoned(dirs[i])
		for _, d := range dirs[i] {
			if d.ErrorCode != 0 {
				// The broker could get a partition that is still on the failed disk. Apache Kafka fails to start with both copies once that disk returns.
				b.Cordoned = b.Cordoned || !isKvorum(i)
				continue
			}
			for _, t := range d.Topics {
				for _, replica := range t.Partitions {
					p := partitions[topicpart.Key{Topic: t.Topic, Partition: replica.Partition}]
					if p == nil || replica.IsFuture {
						continue
					}
					p.Bytes = max(p.Bytes, replica.Size)
					if at := slices.Index(p.Replicas, b.ID); at >= 0 {
						p.Dirs[at] = len(b.Dirs)
					}
				}
			}
			dir := balance.Dir{Path: d.Dir, Cordoned: d.IsCordoned}
			if d.TotalBytes > 0 && d.UsableBytes >= 0 {
				dir.Capacity, dir.Used = d.TotalBytes, d.TotalBytes-d.UsableBytes
			}
			b.Dirs = append(b.Dirs, dir)
		}
	}
}

// poolDirs replaces each broker's directories with one that is as full as the fullest, and as many times larger as there are directories. The planner
// assumes that all new replicas end up in one directory, which suits the balancer's successive plans but would reject a single large plan.
func poolDirs(brokers []balance.Broker) {
	usage := func(d balance.Dir) float64 { return float64(d.Used) / float64(d.Capacity) }
	for i, b := range brokers {
		var fullest balance.Dir
		var n int64
		for _, d := range b.Dirs {
			if d.Capacity <= 0 || d.Cordoned {
				continue
			}
			if n++; n == 1 || usage(d) > usage(fullest) {
				fullest = d
			}
		}
		brokers[i].Dirs = []balance.Dir{{Path: fullest.Path, Capacity: n * fullest.Capacity, Used: n * fullest.Used}}
	}
}

// addTopicConfigs fills in the topics' opt-outs and leader racks. A topic whose configs the principal may not describe has neither.
func addTopicConfigs(ctx context.Context, c *conn.Cluster, partitions []balance.Partition) error {
	var names []string
	for _, p := range partitions {
		names = append(names, p.Topic)
	}
	values, err := topics.ConfigValues(ctx, c, slices.Compact(names), config.BalancerExclude, config.BalancerLeaderRacks)
	if err != nil {
		return err
	}
	var configs config.BalancerTopic
	for i, p := range partitions {
		if i == 0 || p.Topic != partitions[i-1].Topic {
			configs = config.BalancerTopicOf(values[p.Topic])
		}
		partitions[i].Excluded, partitions[i].LeaderRacks = configs.Exclude, configs.LeaderRacks
	}
	return nil
}
