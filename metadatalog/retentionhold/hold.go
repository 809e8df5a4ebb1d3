// Package retentionhold stores which topics have their retention and compaction suspended. Metadata that comes from a backup or another old copy can have a
// shorter retention, or another cleanup policy, than a topic has had since. Every user topic in such metadata is therefore held until an operator releases
// it (docs/internals/design/0011-lost-majority.md).
//
// A hold is keyed by the topic ID, so a later topic with the same name is not held. It outlives the deletion of its topic, because an undeleted topic returns
// with the same outdated configs.
//
//kvorum:pure
package retentionhold

import (
	"iter"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/statetable"
)

// Cause is the operation that placed a hold. The values are stored and must not change.
type Cause string

// The causes of a hold.
const (
	QuorumRecovery Cause = "quorum-recovery"
	ClusterRestore Cause = "cluster-restore"
	ConfigRestore  Cause = "config-restore" // cluster-wide retention configs were restored into a running cluster
)

// Hold is the stored entry of a held topic.
type Hold struct {
	// Topic is the topic's name when the hold was placed. It only makes the metadata history readable.
	Topic string `json:"topic"`
	Cause Cause  `json:"cause"`
}

var table = statetable.New[kafka.TopicID, Hold]("retention.holds", kafka.TopicID.String, kafka.ParseUUID)

// Resource returns the config resource that stores the holds.
func Resource() image.Resource { return table.Resource() }

// Applies reports whether a topic can be held. The brokers' own topics cannot: their owners decide what is obsolete, and they would grow without limit.
func Applies(topic string) bool {
	return !kafka.InternalTopic(topic) && topic != kafka.RemoteMetadataTopic
}

// IsHeld reports whether the topic with a name is held. An entry that cannot be decoded counts as a hold.
func IsHeld(im *image.Image, topic string) bool {
	if im.Config(Resource()) == nil {
		return false
	}
	t := im.TopicByName(topic)
	return t != nil && table.Has(im, t.ID)
}

// CauseOf returns the cause of a topic's hold. It returns "" if the topic is not held or its entry cannot be decoded.
func CauseOf(im *image.Image, id kafka.TopicID) Cause {
	h, _ := table.Get(im, id)
	return h.Cause
}

// Topics yields the held topics in the order of their names, starting at the name from.
func Topics(im *image.Image, from string) iter.Seq[*image.Topic] {
	return func(yield func(*image.Topic) bool) {
		if im.Config(Resource()) == nil {
			return
		}
		for t := range im.TopicsByName(from) {
			if table.Has(im, t.ID) && !yield(t) {
				return
			}
		}
	}
}

// Place returns the record that holds a topic.
func Place(id kafka.TopicID, name string, cause Cause) record.Message {
	return table.Put(id, Hold{name, cause})
}

// PlaceAll returns the records that hold every user topic of an image.
func PlaceAll(im *image.Image, cause Cause) (records []record.Message) {
	for t := range im.TopicsByName("") {
		if Applies(t.Name) {
			records = append(records, Place(t.ID, t.Name, cause))
		}
	}
	return records
}

// WithAllHeld returns an image at the same position in which every user topic is held.
func WithAllHeld(im *image.Image, cause Cause) (*image.Image, error) {
	d := image.NewDelta(im)
	for _, m := range PlaceAll(im, cause) {
		if err := d.Replay(m.Record); err != nil {
			return nil, err
		}
	}
	return d.Apply(im.At()), nil
}

// Release returns the records that release a topic. There are none if it is not held.
func Release(im *image.Image, id kafka.TopicID) []record.Message {
	if !table.Has(im, id) {
		return nil
	}
	return []record.Message{table.Delete(id)}
}
