package cluster

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/topicpart"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
	"kvorum/protocol/listoffsets"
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
type recordCounts map[kafka.TopicPartition]int64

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
func recentRequest(topics []kmsg.MetadataResponseTopic, leader int32, wanted map[int32]*BrokerActivity, since time.Time) *listoffsets.Request {
	req := new(listoffsets.Request)
	for i := range topics {
		for j := range topics[i].Partitions {
			p := &topics[i].Partitions[j]
			if p.Leader == leader && slices.ContainsFunc(p.Replicas, func(id int32) bool { return wanted[id] != nil }) {
				req.Add(topicpart.Typed(conn.OrEmpty(topics[i].Topic), p.Partition), kafka.NoEpoch, since.UnixMilli())
			}
		}
	}
	return req
}

// countRecords sends a recentRequest to a leader, and then fetches the end offsets of only those partitions that have a recent record.
func countRecords(ctx context.Context, c *conn.Cluster, leader int32, recent *listoffsets.Request) recordCounts {
	counts, ends := recordCounts{}, new(listoffsets.Request)
	latest := time.Now().Add(maxClockSkew).UnixMilli()
	first := succeeded(ctx, c, leader, recent)
	for tp, r := range first {
		if !r.Found() {
			counts[tp] = 0
		} else if r.TimestampMs <= latest {
			ends.Add(tp, kafka.NoEpoch, listoffsets.Latest)
		}
	}
	for tp, r := range succeeded(ctx, c, leader, ends) {
		counts[tp] = int64(max(r.Offset-first[tp].Offset, 0))
	}
	return counts
}

// succeeded sends a request to a leader, and returns the results that have no error. The other partitions remain unmeasured.
func succeeded(ctx context.Context, c *conn.Cluster, leader int32, req *listoffsets.Request) listoffsets.Results {
	if req.Empty() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, conn.ResponseTimeout)
	defer cancel()
	results, _ := req.Send(ctx, c.Client.Broker(int(leader)).Request)
	maps.DeleteFunc(results, func(_ kafka.TopicPartition, r listoffsets.Result) bool { return r.Code != errcode.None })
	return results
}

// addTopic adds the replicas of a topic to the brokers that host them.
func addTopic(brokers map[int32]*BrokerActivity, t *kmsg.MetadataResponseTopic, byLeader map[int32]recordCounts) {
	name := conn.OrEmpty(t.Topic)
	for i := range t.Partitions {
		p := &t.Partitions[i]
		records, measured := byLeader[p.Leader][topicpart.Typed(name, p.Partition)]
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
