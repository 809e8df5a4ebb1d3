// Package mirrorstate stores mirrors in the metadata log, and decodes them from an image. The format is described in docs/internals/formats/mirrors.md.
//
//kvorum:pure
package mirrorstate

import (
	"hash/fnv"
	"slices"
	"strconv"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/statetable"
	"kvorum/protocol/mirror"
)

// The tables.
var (
	Mirrors    = statetable.New[string, mirror.Mirror]("mirrors", func(k string) string { return k }, func(k string) (string, error) { return k, nil })
	Topics     = statetable.New[kafka.TopicID, mirror.Topic]("mirror.topics", kafka.UUID.String, kafka.ParseUUID)
	Partitions = statetable.New[statetable.Partition, mirror.Partition]("mirror.partitions", statetable.FormatPartition, statetable.ParsePartition)
)

// State holds the decoded mirrors and mirror topics of an image. It is immutable, and the zero value is empty.
type State struct {
	Mirrors map[string]mirror.Mirror
	Topics  map[kafka.TopicID]mirror.Topic
	// Invalid lists the entries that cannot be decoded.
	Invalid []statetable.Invalid

	mirrors statetable.Contents[string, mirror.Mirror]
	topics  statetable.Contents[kafka.TopicID, mirror.Topic]
}

// Read returns the state of an image, and whether it differs from previous. It takes constant time if the tables have not changed.
func Read(im *image.Image, previous State) (next State, changed bool) {
	next = previous
	var mirrorsChanged, topicsChanged bool
	next.mirrors, mirrorsChanged = Mirrors.Read(im, previous.mirrors)
	next.topics, topicsChanged = Topics.Read(im, previous.topics)
	if !mirrorsChanged && !topicsChanged {
		return next, false
	}
	next.Mirrors, next.Topics = next.mirrors.Map(), next.topics.Map()
	next.Invalid = slices.Concat(next.mirrors.Invalid, next.topics.Invalid)
	for _, invalid := range next.topics.Invalid { // A topic whose entry cannot be decoded stays read-only.
		if id, err := kafka.ParseUUID(invalid.Name); err == nil {
			next.Topics[id] = mirror.Topic{}
		}
	}
	return next, true
}

// Coordinator returns the broker that synchronizes a mirror, or kafka.NoLeader if no broker is active. Rendezvous hashing changes the result only if that
// broker leaves, or another joins.
func Coordinator(im *image.Image, name string) kafka.BrokerID {
	best, highest := kafka.NoLeader, uint64(0)
	for b := range im.Brokers() {
		h := fnv.New64a()
		h.Write([]byte(strconv.Itoa(int(b.ID)) + "/" + name))
		if score := h.Sum64(); b.Active() && (best == kafka.NoLeader || score > highest) {
			best, highest = b.ID, score
		}
	}
	return best
}
