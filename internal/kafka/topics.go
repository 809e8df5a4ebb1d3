package kafka

import (
	"regexp"
	"strings"
)

// The internal topics in which brokers store their own state (org.apache.kafka.common.internals.Topic).
const (
	OffsetsTopic      = "__consumer_offsets"
	TransactionsTopic = "__transaction_state"
	ShareStateTopic   = "__share_group_state"
)

// RemoteMetadataTopic holds the catalog of remote segments. Apache Kafka does not treat it as an internal topic.
const RemoteMetadataTopic = "__remote_log_metadata"

// TieringConfig is the topic config that enables tiered storage.
const TieringConfig = "remote.storage.enable"

// EnablesTiering reports whether a value of TieringConfig is true. Like Apache Kafka, it ignores case, and the characters that Java's String.trim removes.
func EnablesTiering(value string) bool {
	return strings.EqualFold(strings.TrimFunc(value, func(r rune) bool { return r <= ' ' }), "true")
}

// InternalTopic reports whether name is an internal topic, which clients may only read (Topic.isInternal).
func InternalTopic(name string) bool {
	return name == OffsetsTopic || name == TransactionsTopic || name == ShareStateTopic
}

// StreamsTopic matches the name suffixes of Kafka Streams internal topics.
var StreamsTopic = regexp.MustCompile(`-(changelog|repartition|subscription-registration-topic|subscription-response-topic|` +
	`KTABLE-FK-JOIN-SUBSCRIPTION-(REGISTRATION|RESPONSE)-\d+-topic)$`)

// MaxTopicName is the maximum length of a topic name in bytes. "name-partition" must be a valid directory name.
const MaxTopicName = 249

// MaxClusterID is the maximum length of a cluster ID in bytes. Apache Kafka generates 22-byte IDs, but any string is valid.
const MaxClusterID = 64
