package cluster

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/rawoffsets"
	"kvorum/admin/internal/topicpart"
)

// BrokerActivity is a broker with its replica counts and its recent traffic.
type BrokerActivity struct {
	BrokerInfo
	// OutOfSync counts the broker's replicas that are not in the ISR.
	OutOfSync int `json:"out_of_sync"`
	// Topics lists the topics with recent records, sorted by name.
	Topics []TopicActivity `json:"topics"`
	// Unmeasured counts the replicas that Topics omits, because the partition's leader did not respond or its record timestamps are in the future.
	Unmeasured int `json:"unmeasured"`
}

// TopicActivity counts the recent records in one broker's replicas of a topic.
type TopicActivity struct {
	Topic string `json:"topic"`
	// Produced counts the records in the partitions that the broker leads, and Replicated those in the partitions where it is an in-sync follower.
	Produced   int64 `json:"produced"`
	Replicated int64 `json:"replicated"`
}

// maxClockSkew is how far in the future the first recent record of a partition may be. A record with a later timestamp could have been written at any time.
const maxClockSkew = time.Minute

// recordCounts holds the number of recent records of each partition that could be measured.
type recordCounts map[topicpart.Key]int64

// Activity returns the wanted brokers, or all registered brokers if wanted is empty, with the records written to their replicas since a time.
//
// The Kafka protocol has no traffic statistics, so Activity counts the offsets from the first record with a timestamp of at least since to the end of each
// partition. The count includes transaction markers, and can omit records that a producer sent with an earlier timestamp. It covers only the topics that
// the principal may describe.
func Activity(ctx context.Context, cl connection.Cluster, since time.Time, wanted ...int32) ([]BrokerActivity, error) {
	c := conn.Of(cl)
	brokers, err := Brokers(ctx, c)
	if err != nil {
		return nil, err
	}
	all, byID := make([]BrokerActivity, 0, len(brokers)), map[int32]*BrokerActivity{}
	for _, b := range brokers {
		if len(wanted) == 0 || slices.Contains(wanted, b.ID) {
			all = append(all, BrokerActivity{BrokerInfo: b, Topics: []TopicActivity{}})
			byID[b.ID] = &all[len(all)-1]
		}
	}
	for _, id := range wanted {
		if byID[id] == nil {
			return nil, noBroker(id)
		}
	}
	ctx, cancel := c.Within(ctx)
	defer cancel()
	m, err := c.AllTopics(ctx)
	if err != nil {
		return nil, err
	}
	counts := make([]recordCounts, len(brokers))
	conn.EachBroker(brokers, func(i int, b *BrokerInfo) {
		if b.State == BrokerUp {
			counts[i] = countRecords(ctx, c, b.ID, recentRequest(m.Topics, b.ID, byID, since))
		}
	})
	byLeader := map[int32]recordCounts{}
	for i := range brokers {
		byLeader[brokers[i].ID] = counts[i]
	}
	for i := range m.Topics {
		addTopic(byID, &m.Topics[i], byLeader)
	}
	for i := range all {
		slices.SortFunc(all[i].Topics, func(a, b TopicActivity) int { return strings.Compare(a.Topic, b.Topic) })
	}
	return all, nil
}

// recentRequest looks up the first recent record of the partitions that have the given leader and a replica on one of the wanted brokers.
func recentRequest(topics []kmsg.MetadataResponseTopic, leader int32, wanted map[int32]*BrokerActivity, since time.Time) *kmsg.ListOffsetsRequest {
	req := kmsg.NewPtrListOffsetsRequest()
	for i := range topics {
		for j := range topics[i].Partitions {
			p := &topics[i].Partitions[j]
			if p.Leader == leader && slices.ContainsFunc(p.Replicas, func(id int32) bool { return wanted[id] != nil }) {
				addLookup(req, conn.OrEmpty(topics[i].Topic), p.Partition, since.UnixMilli())
			}
		}
	}
	return req
}

// addLookup adds a partition to a request. The partitions of a topic must be added consecutively.
func addLookup(req *kmsg.ListOffsetsRequest, topic string, partition int32, timestamp int64) {
	if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != topic {
		req.Topics = append(req.Topics, kmsg.ListOffsetsRequestTopic{Topic: topic})
	}
	p, last := kmsg.NewListOffsetsRequestTopicPartition(), &req.Topics[len(req.Topics)-1]
	p.Partition, p.Timestamp = partition, timestamp
	last.Partitions = append(last.Partitions, p)
}

// countRecords sends a recentRequest to a leader, and then fetches the end offsets of only those partitions that have a recent record.
func countRecords(ctx context.Context, c *conn.Cluster, leader int32, recent *kmsg.ListOffsetsRequest) recordCounts {
	counts, first, ends := recordCounts{}, map[topicpart.Key]int64{}, kmsg.NewPtrListOffsetsRequest()
	latest := time.Now().Add(maxClockSkew).UnixMilli()
	eachOffset(ctx, c, leader, recent, func(at topicpart.Key, p *kmsg.ListOffsetsResponseTopicPartition) {
		if p.Offset < 0 {
			counts[at] = 0
		} else if p.Timestamp <= latest {
			first[at] = p.Offset
			addLookup(ends, at.Topic, at.Partition, rawoffsets.LatestTimestamp)
		}
	})
	eachOffset(ctx, c, leader, ends, func(at topicpart.Key, p *kmsg.ListOffsetsResponseTopicPartition) {
		counts[at] = max(p.Offset-first[at], 0)
	})
	return counts
}

// eachOffset sends a request to a leader, and calls do for each partition that succeeded. The other partitions remain unmeasured.
func eachOffset(
	ctx context.Context, c *conn.Cluster, leader int32, req *kmsg.ListOffsetsRequest, do func(topicpart.Key, *kmsg.ListOffsetsResponseTopicPartition),
) {
	if len(req.Topics) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, conn.ResponseTimeout)
	defer cancel()
	resp, err := req.RequestWith(ctx, c.Client.Broker(int(leader)))
	if err != nil {
		return
	}
	for _, t := range resp.Topics {
		for i := range t.Partitions {
			if p := &t.Partitions[i]; p.ErrorCode == 0 {
				do(topicpart.Key{Topic: t.Topic, Partition: p.Partition}, p)
			}
		}
	}
}

// addTopic adds the replicas of a topic to the brokers that host them.
func addTopic(brokers map[int32]*BrokerActivity, t *kmsg.MetadataResponseTopic, byLeader map[int32]recordCounts) {
	name := conn.OrEmpty(t.Topic)
	for i := range t.Partitions {
		p := &t.Partitions[i]
		records, measured := byLeader[p.Leader][topicpart.Key{Topic: name, Partition: p.Partition}]
		for _, id := range p.Replicas {
			if b := brokers[id]; b != nil {
				b.addReplica(name, p, records, measured)
			}
		}
	}
}

func (b *BrokerActivity) addReplica(topic string, p *kmsg.MetadataResponseTopicPartition, records int64, measured bool) {
	b.Replicas++
	if p.Leader == b.ID {
		b.Leaders++
	}
	switch {
	case !slices.Contains(p.ISR, b.ID):
		b.OutOfSync++
	case !measured:
		b.Unmeasured++
	case records > 0:
		if n := len(b.Topics); n == 0 || b.Topics[n-1].Topic != topic {
			b.Topics = append(b.Topics, TopicActivity{Topic: topic})
		}
		if last := &b.Topics[len(b.Topics)-1]; p.Leader == b.ID {
			last.Produced += records
		} else {
			last.Replicated += records
		}
	}
}
