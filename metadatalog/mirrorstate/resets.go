package mirrorstate

import (
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/statetable"
	"kvorum/protocol/mirror"
)

// maxResets is the number of producer resets above which the deletion of a mirror removes the resets of deleted topics.
const maxResets = 2 * mirror.MaxPartitions

// Resets holds the latest producer reset of each promoted partition. An entry outlives the mirror. It also outlives the topic, which can be restored or
// adopted under the same ID.
var Resets = statetable.New[statetable.Partition, kafka.ProducerReset]("producer.resets", statetable.FormatPartition, statetable.ParsePartition)

// ResetOf returns the producer reset of a partition, or the zero value if it has none.
func ResetOf(im *image.Image, topic kafka.TopicID, id kafka.PartitionID) (reset kafka.ProducerReset) {
	if im.Config(Resets.Resource()) != nil {
		reset, _ = Resets.Get(im, statetable.Partition{Topic: topic, Partition: id})
	}
	return reset
}

// EverMirrored reports whether a partition belongs to a mirror, or has records from one that was deleted.
func EverMirrored(im *image.Image, topic kafka.TopicID, id kafka.PartitionID) bool {
	return Topics.Has(im, topic) || Resets.Has(im, statetable.Partition{Topic: topic, Partition: id})
}
