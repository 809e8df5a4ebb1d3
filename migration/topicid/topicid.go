// Package topicid compares the topic IDs in ZooKeeper with the IDs of the brokers' logs. The first control request of a KRaft controller makes a broker
// replace every log that has another ID with an empty log. The plan runs this check, and the active controller repeats it before it claims ZooKeeper.
//
// No API returns the ID in partition.metadata, and Metadata only repeats the controller's ID. However, a leader or follower compares the ID in a Fetch
// request with its log before it compares the leader epoch. A Fetch with an impossible epoch therefore tests the ID, and reads and changes nothing.
package topicid

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/migration"
	"kvorum/migration/zk"
	"kvorum/migration/znode"
	"kvorum/protocol/errcode"
	"kvorum/protocol/fetch"
)

const (
	fetchVersion     = 15 // the first version with ReplicaState (Kafka 3.5)
	replicasPerFetch = 2000
	// A broker receives a new topic shortly after ZooKeeper does, so unconfirmed replicas are checked again.
	attempts = 4
	backoff  = 300 * time.Millisecond
)

// A Fetch requires CLUSTER_ACTION from a follower, and READ from a consumer. The check accepts either permission.
const (
	asFollower = math.MaxInt32
	asConsumer = -1
)

// Send sends a request to one broker.
type Send func(context.Context, kmsg.Request) (kmsg.Response, error)

// Check returns the replicas of a broker for which the broker does not confirm the topic ID in s. A failed request leaves its replicas unconfirmed.
func Check(ctx context.Context, s *znode.Snapshot, broker kafka.BrokerID, send Send) []migration.UnconfirmedReplica {
	var left []migration.UnconfirmedReplica
	for i := range s.Topics {
		t := &s.Topics[i]
		for _, id := range t.IDs() {
			if slices.Contains(t.Partitions[id].Replicas, broker) {
				left = append(left, migration.UnconfirmedReplica{Topic: t.Name, TopicID: t.ID, Partition: id, Broker: broker})
			}
		}
	}
	replicaID := int32(asFollower)
	var err error
	for attempt := 1; ; attempt++ {
		denied := false
		for batch := range slices.Chunk(left, replicasPerFetch) {
			var codes map[partition]errcode.Code
			if err == nil { // A failed request can leave the connection unusable.
				codes, err = fetchCodes(ctx, send, replicaID, batch)
			}
			for i := range batch {
				r := &batch[i]
				code, answered := codes[partition{r.TopicID, r.Partition}]
				r.Differs = code == errcode.InconsistentTopicID || code == errcode.UnknownTopicID
				denied = denied || code == errcode.TopicAuthorizationFailed
				switch {
				case err != nil:
					r.Err = err
				case !answered || code == errcode.None:
					r.Err = fmt.Errorf("broker %d did not validate the partition", broker)
				case code == errcode.UnknownLeaderEpoch:
					r.Err = nil
				default:
					r.Err = code.Err()
				}
			}
		}
		if denied {
			replicaID = asConsumer
		}
		left = slices.DeleteFunc(left, func(r migration.UnconfirmedReplica) bool { return r.Err == nil })
		if len(left) == 0 || err != nil || attempt == attempts || !clock.Sleep(ctx, backoff) {
			return left
		}
	}
}

// WithoutDeleted removes the replicas of the topics that have been deleted, or marked for deletion, since the snapshot was read.
func WithoutDeleted(ctx context.Context, z *zk.Client, replicas []migration.UnconfirmedReplica) ([]migration.UnconfirmedReplica, error) {
	deleted := map[string]bool{}
	for _, r := range replicas {
		if _, known := deleted[r.Topic]; known {
			continue
		}
		_, marked, markErr := z.Get(ctx, znode.DeleteTopicsPath+"/"+r.Topic) // The controller deletes the mark last.
		_, exists, err := z.Get(ctx, znode.TopicPath(r.Topic))
		if err := cmp.Or(markErr, err); err != nil {
			return replicas, err
		}
		deleted[r.Topic] = marked || !exists
	}
	return slices.DeleteFunc(replicas, func(r migration.UnconfirmedReplica) bool { return deleted[r.Topic] }), nil
}

type partition struct {
	topic kafka.TopicID
	id    kafka.PartitionID
}

// fetchCodes sends one Fetch request and returns the error code of each partition.
func fetchCodes(ctx context.Context, send Send, replicaID int32, replicas []migration.UnconfirmedReplica) (map[partition]errcode.Code, error) {
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.ReplicaID, req.ReplicaState.ID, req.SessionEpoch = fetchVersion, replicaID, replicaID, -1
	for _, r := range replicas {
		tp := kafka.TopicPartition{Topic: r.Topic, Partition: r.Partition}
		fetch.Add(req, fetch.Key{TopicPartition: tp, TopicID: r.TopicID}).CurrentLeaderEpoch = math.MaxInt32
	}
	response, err := send(ctx, req)
	if err != nil {
		return nil, err
	}
	resp := response.(*kmsg.FetchResponse)
	if code := errcode.Code(resp.ErrorCode); code != errcode.None {
		return nil, code.Err()
	}
	codes := map[partition]errcode.Code{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			codes[partition{t.TopicID, kafka.PartitionID(p.Partition)}] = errcode.Code(p.ErrorCode)
		}
	}
	return codes, nil
}
