package replication

import (
	"fmt"
	"iter"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/statetable"
	"kvorum/protocol"
	"kvorum/protocol/owntag"
)

// RequestDefaultFactor makes a broker's request for an internal topic use the default replication factor. Controllers that run Apache Kafka or kvorum
// 0.10.0 ignore this, and use the replication factor in the request. A factor of -1 would make them create the topic with one replica.
func RequestDefaultFactor(t *kmsg.CreateTopicsRequestTopic) {
	t.UnknownTags.Set(owntag.DefaultFactor, nil)
}

// RequestsDefaultFactor reports whether RequestDefaultFactor was applied to a request.
func RequestsDefaultFactor(t *kmsg.CreateTopicsRequestTopic) bool {
	_, found := protocol.Tagged(&t.UnknownTags, owntag.DefaultFactor)
	return found
}

// raise is the entry of a topic whose replication factor the controller raises when brokers join.
type raise struct {
	// Topic is the topic's name. It only makes the metadata history readable.
	Topic string `json:"topic"`
}

const raisePrefix = "replication.raises."

// raises is divided by the last byte of the topic ID. The image copies a resource on each change, and on a single broker every topic has an entry.
var raises = func() (all [256]statetable.Table[kafka.TopicID, raise]) {
	for i := range all {
		all[i] = statetable.New[kafka.TopicID, raise](fmt.Sprintf("%s%02x", raisePrefix, i), kafka.TopicID.String, kafka.ParseUUID)
	}
	return all
}()

func raisesOf(id kafka.TopicID) statetable.Table[kafka.TopicID, raise] { return raises[id[len(id)-1]] }

// IsResource reports whether a config resource of the controller belongs to this package.
func IsResource(name string) bool {
	return strings.HasPrefix(name, raisePrefix) || name == explicit.Resource().Name || name == suspended.Resource().Name
}

// AwaitRaise returns the record that makes the controller raise a topic's replication factor when brokers join.
func AwaitRaise(id kafka.TopicID, name string) record.Message {
	return raisesOf(id).Put(id, raise{name})
}

// AwaitsRaise reports whether the controller is to raise a topic's replication factor.
func AwaitsRaise(im *image.Image, id kafka.TopicID) bool { return raisesOf(id).Has(im, id) }

// EndRaise returns the records that undo AwaitRaise. There are none if the topic does not await a raise.
func EndRaise(im *image.Image, id kafka.TopicID) []record.Message {
	if !AwaitsRaise(im, id) {
		return nil
	}
	return []record.Message{raisesOf(id).Delete(id)}
}

// AwaitingRaise yields the IDs of the topics that await a raise, in a fixed order. A controller of an earlier release may have deleted such a topic.
func AwaitingRaise(im *image.Image) iter.Seq[kafka.TopicID] {
	return func(yield func(kafka.TopicID) bool) {
		for i := range raises {
			stored := im.Config(raises[i].Resource())
			if stored == nil {
				continue
			}
			for _, key := range stored.Keys() {
				if id, err := kafka.ParseUUID(key); err == nil && !yield(id) {
					return
				}
			}
		}
	}
}
