package catalog

import (
	"errors"
	"fmt"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/config"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/replication"
)

var errNoLeader = errors.New("the metadata partition has no leader")

// TopicSettings holds the settings of a new metadata topic.
type TopicSettings struct {
	Partitions int32
	// ReplicationFactor is 0 if it is not configured. The controller then applies the default replication.
	ReplicationFactor int16
	// MinISR is 0 if it is not configured. It then defaults to 2, as in Apache Kafka, or to 1 if fewer than three replicas exist, so that one broker can
	// restart.
	MinISR      int32
	RetentionMs int64
}

// request returns the CreateTopics entry. It has Apache Kafka's configs, and overrides two broker defaults that would lose records.
func (s TopicSettings) request() kmsg.CreateTopicsRequestTopic {
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic, t.NumPartitions, t.ReplicationFactor = Topic, s.Partitions, s.ReplicationFactor
	minISR := strconv.Itoa(min(2, max(1, int(s.ReplicationFactor)-1)))
	if s.ReplicationFactor == 0 {
		t.ReplicationFactor = config.DefaultReplicas
		replication.RequestDefaultFactor(&t)
		minISR = config.StoredDefault(config.DefaultMinISR)
	}
	if s.MinISR > 0 {
		minISR = strconv.Itoa(int(s.MinISR))
	}
	for _, c := range [][2]string{
		{"cleanup.policy", "delete"}, {"retention.ms", strconv.FormatInt(s.RetentionMs, 10)}, {"remote.storage.enable", "false"},
		{"min.insync.replicas", minISR}, {"retention.bytes", "-1"}, {"unclean.leader.election.enable", "false"},
	} {
		t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: c[0], Value: &c[1]})
	}
	return t
}

// checkTopic returns an error if the topic that s was read from has been deleted or has another partition count. topic is nil if it does not exist.
func checkTopic(s source, topic *image.Topic) error {
	switch {
	case topic == nil:
		return fmt.Errorf("%w: topic %s with ID %s was deleted", ErrIncomplete, Topic, s.topicID)
	case topic.ID == s.topicID && topic.PartitionCount() != int(s.count):
		return fmt.Errorf("%w: the partition count of %s changed from %d to %d", ErrIncomplete, Topic, s.count, topic.PartitionCount())
	}
	return nil
}
