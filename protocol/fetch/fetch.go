// Package fetch builds Fetch requests, with a [Session] or without one. The caller owns the connection and the loop, because what to fetch next and how
// to react to an error differ between a follower, a mirror and a consumer.
//
//kvorum:pure
package fetch

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
)

// Key identifies a partition in a Fetch request. The request carries the topic's name up to version 12 and its ID from version 13 on (KIP-516), so a
// caller may omit one of the two only if it restricts the version.
type Key struct {
	kafka.TopicPartition
	TopicID kafka.TopicID
}

// MetadataLog is the key of the cluster metadata log.
var MetadataLog = Key{TopicPartition: kafka.TopicPartition{Topic: kafka.MetadataTopic}, TopicID: kafka.MetadataTopicID}

// Add appends a partition to a request that uses no session, and returns the entry for the caller to complete. The pointer is valid until the next
// call. Partitions of the same topic must be added consecutively.
func Add(req *kmsg.FetchRequest, key Key) *kmsg.FetchRequestTopicPartition {
	if n := len(req.Topics); n == 0 || req.Topics[n-1].TopicID != key.TopicID || req.Topics[n-1].Topic != key.Topic {
		req.Topics = append(req.Topics, kmsg.FetchRequestTopic{Topic: key.Topic, TopicID: key.TopicID})
	}
	return addPartition(&req.Topics[len(req.Topics)-1], key.Partition)
}

func addPartition(t *kmsg.FetchRequestTopic, id kafka.PartitionID) *kmsg.FetchRequestTopicPartition {
	t.Partitions = append(t.Partitions, kmsg.FetchRequestTopicPartition{})
	p := &t.Partitions[len(t.Partitions)-1]
	p.Default()
	p.Partition = int32(id)
	return p
}
