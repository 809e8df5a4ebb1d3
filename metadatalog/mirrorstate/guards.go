package mirrorstate

import (
	"slices"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/statetable"
	"kvorum/protocol/errcode"
	"kvorum/protocol/mirror"
)

// CheckDeletion rejects the deletion of a mirror topic that is not promoted, because the mirror would create the topic again. A topic that is being
// sealed is protected as well, unless a partition has no leader, because the sealing never completes if all its replicas are lost. A topic whose entry
// is invalid can be deleted.
func CheckDeletion(im *image.Image, topic *image.Topic) *errcode.Error {
	switch entry, _ := topicEntry(im, topic.ID); {
	case !isValid(entry) || entry.Phase == mirror.Promoted || entry.Phase == mirror.Sealing && hasOfflinePartition(topic):
		return nil
	case entry.Phase == mirror.Sealing:
		return errcode.New(errcode.PolicyViolation, "Cannot delete topic %s while mirror %s promotes it. Retry when the promotion has completed.",
			topic.Name, entry.Mirror)
	default:
		return errcode.New(errcode.PolicyViolation, "Cannot delete topic %s, because mirror %s copies it from another cluster. Promote or fail over the "+
			"topic first, and exclude it from the mirror so that it is not created again.", topic.Name, entry.Mirror)
	}
}

func hasOfflinePartition(topic *image.Topic) bool {
	for _, p := range topic.Partitions() {
		if p.Leader == kafka.NoLeader {
			return true
		}
	}
	return false
}

// WithoutReserved removes the names that a mirror may still create. A broker must not create such a topic automatically, because a client that starts
// early would then keep the source's topic from being mirrored. It modifies names, as slices.DeleteFunc does.
func WithoutReserved(im *image.Image, names []string) []string {
	if len(names) == 0 {
		return names
	}
	stored, _ := Mirrors.Read(im, statetable.Contents[string, mirror.Mirror]{})
	for _, e := range stored.Entries {
		if m := e.Value; !m.Ended {
			selects := TopicSelector(m)
			names = slices.DeleteFunc(names, func(name string) bool { return !kafka.InternalTopic(name) && selects(name) })
		}
	}
	return names
}

// CheckNewPartitions rejects a client's request to add partitions to a mirror topic that is not promoted. topic may be nil.
func CheckNewPartitions(im *image.Image, topic *image.Topic) *errcode.Error {
	if topic == nil || !IsReadOnly(im, topic) {
		return nil
	}
	return errcode.New(errcode.PolicyViolation, "Cannot add partitions to topic %s, because it is a mirror topic and follows the partition count of its "+
		"source. Add the partitions in the source cluster, or promote the topic first.", topic.Name)
}

// IsReadOnly reports whether a topic belongs to a mirror and is not promoted. Such a topic is also read-only if its entry is invalid.
func IsReadOnly(im *image.Image, topic *image.Topic) bool {
	entry, found := topicEntry(im, topic.ID)
	return found && entry.Phase != mirror.Promoted
}

// forget returns the records that remove the entries of a topic and of its partitions, except for the producer resets.
func forget(im *image.Image, topic *image.Topic) []record.Message {
	if !Topics.Has(im, topic.ID) {
		return nil
	}
	return append(forgetPartitions(im, topic), Topics.Delete(topic.ID))
}

// ReadOnlyTopic returns the first name among the topics that are not promoted, or "" if there is no such topic.
func (s State) ReadOnlyTopic(im *image.Image) (name string) {
	for id, entry := range s.Topics {
		if topic := im.Topic(id); topic != nil && entry.Phase != mirror.Promoted && (name == "" || topic.Name < name) {
			name = topic.Name
		}
	}
	return name
}
