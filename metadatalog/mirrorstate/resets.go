package mirrorstate

import (
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/statetable"
	"kvorum/protocol/mirror"
)

// Resets holds the latest producer reset of each promoted partition. An entry belongs to the topic, and outlives the mirror.
var Resets = statetable.New[statetable.Partition, kafka.ProducerReset]("producer.resets", statetable.FormatPartition, statetable.ParsePartition)

// ResetOf returns the producer reset of a partition, or the zero value if it has none.
func ResetOf(im *image.Image, topic kafka.TopicID, id kafka.PartitionID) (reset kafka.ProducerReset) {
	if im.Config(Resets.Resource()) != nil {
		reset, _ = Resets.Get(im, statetable.Partition{Topic: topic, Partition: id})
	}
	return reset
}

// TopicWithReset returns the name of a topic that has a producer reset or is about to get one, or "" if there is no such topic.
func (s State) TopicWithReset(im *image.Image) string {
	for _, e := range s.topics.Entries {
		if topic := im.Topic(e.Key); topic != nil && e.Value.Phase == mirror.Sealing && e.Value.ResetProducers {
			return topic.Name
		}
	}
	if stored := im.Config(Resets.Resource()); stored != nil {
		for _, name := range stored.Keys() {
			if key, err := statetable.ParsePartition(name); err == nil && im.Topic(key.Topic) != nil {
				return im.Topic(key.Topic).Name
			}
		}
	}
	return ""
}
