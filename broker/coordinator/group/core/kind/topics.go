package kind

import (
	"encoding/binary"
	"iter"
	"slices"
	"strconv"
	"strings"
	"unicode/utf16"

	"github.com/zeebo/xxh3"

	"kvorum/broker/coordinator/group/core/assignor"
	"kvorum/broker/quorumrecovery"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
)

// Topics is an immutable view of the cluster metadata for groups. A nil Topics is a cluster without topics.
type Topics struct {
	image *image.Image
	// Changed is the offset of the last image in which a topic was created or deleted, or its partitions, replicas or racks changed. Created is the
	// offset of the last image in which a topic was created.
	Changed, Created kafka.Offset
	hashes           Tree[uint64]  // by topic name
	changes          []topicChange // most recent changes, oldest first
}

// topicChange describes a metadata change for users. topic is empty if the change affects all topics.
type topicChange struct {
	at          kafka.Offset
	topic, what string
}

const (
	// maxChanges limits the number of remembered changes, and maxDescribedChanges limits the number in one description.
	maxChanges          = 100
	maxDescribedChanges = 3
)

// DescribeChanges describes the changes to the selected topics since a metadata offset. It returns "" if they are unknown.
func (t *Topics) DescribeChanges(since kafka.Offset, of func(topic string) bool) string {
	var descriptions []string
	for _, n := range t.changes {
		if since < 0 || n.at <= since || n.topic != "" && !of(n.topic) {
			continue
		}
		if len(descriptions) == maxDescribedChanges {
			return strings.Join(descriptions, ", ") + " and more"
		}
		descriptions = append(descriptions, strings.TrimSpace(n.topic+" "+n.what))
	}
	return strings.Join(descriptions, ", ")
}

// recordChange records a change.
func (t *Topics) recordChange(topic, what string) {
	t.changes = append(t.changes[max(len(t.changes)+1-maxChanges, 0):], topicChange{t.image.At().Offset, topic, what})
}

// Next returns the view after a metadata change.
func (t *Topics) Next(c *image.Changes) *Topics {
	next := &Topics{image: c.New, Changed: kafka.NoOffset, Created: kafka.NoOffset, hashes: NewTree[uint64]()}
	all := true
	if t != nil && t.image == c.Old {
		next.changes = slices.Clip(t.changes)
		if all = movedRacks(c); all {
			next.recordChange("", "broker racks changed")
		} else {
			next.Changed, next.Created, next.hashes = t.Changed, t.Created, t.hashes.Copied()
		}
	}
	if all {
		c = image.Diff(image.Empty(), c.New)
	}
	for topic := range c.Topics() {
		if topic.Old != nil && topic.New != nil && !replicasChanged(topic) {
			continue
		}
		if !all {
			next.describeChange(topic)
		}
		switch {
		case topic.New != nil:
			next.hashes.Set(topic.New.Name, topicHash(c.New, topic.New))
		case c.New.TopicByName(topic.Old.Name) == nil: // otherwise the topic was recreated with the same name
			next.hashes.Delete(topic.Old.Name)
		}
		next.Changed = c.New.At().Offset
		if topic.Old == nil {
			next.Created = next.Changed
		}
	}
	return next
}

// describeChange records a description of a change to a topic or its replica assignment.
func (t *Topics) describeChange(c image.TopicChange) {
	switch {
	case c.New == nil:
		t.recordChange(c.Old.Name, "was deleted")
	case c.Old == nil:
		t.recordChange(c.New.Name, "was created")
	case c.Old.PartitionCount() != c.New.PartitionCount():
		t.recordChange(c.New.Name, "now has "+strconv.Itoa(c.New.PartitionCount())+" partitions")
	default:
		t.recordChange(c.New.Name, "was reassigned")
	}
}

// movedRacks reports whether any broker's rack has changed.
func movedRacks(c *image.Changes) bool {
	for b := range c.Brokers() {
		if rackOf(b.Old) != rackOf(b.New) {
			return true
		}
	}
	return false
}

func rackOf(b *image.Broker) string {
	if b == nil {
		return ""
	}
	return Text(b.Rack)
}

// replicasChanged reports whether a topic's partitions or replica assignments have changed. Leader and ISR changes do not count.
func replicasChanged(t image.TopicChange) bool {
	for p := range t.Partitions() {
		if p.Old == nil || p.New == nil || !slices.Equal(p.Old.Replicas, p.New.Replicas) {
			return true
		}
	}
	return false
}

// Offset returns the metadata offset of this view.
func (t *Topics) Offset() kafka.Offset {
	if t == nil {
		return kafka.NoOffset
	}
	return t.image.At().Offset
}

// ChangedSince reports whether any topic has changed since a metadata offset.
func (t *Topics) ChangedSince(offset kafka.Offset) bool { return t != nil && t.Changed > offset }

// CreatedSince reports whether any topic has been created since a metadata offset.
func (t *Topics) CreatedSince(offset kafka.Offset) bool { return t != nil && t.Created > offset }

// Named returns the topic with the given name, or nil.
func (t *Topics) Named(name string) *image.Topic {
	if t == nil {
		return nil
	}
	return t.image.TopicByName(name)
}

// Topic returns the topic with the given ID, or nil.
func (t *Topics) Topic(id kafka.TopicID) *image.Topic {
	if t == nil {
		return nil
	}
	return t.image.Topic(id)
}

// IDs returns the IDs of the named topics that exist, in the order in which Apache Kafka's assignors see them.
func (t *Topics) IDs(names []string) []kafka.TopicID {
	ids := make([]kafka.TopicID, 0, len(names))
	for _, name := range assignor.Names(names) {
		if topic := t.Named(name); topic != nil {
			ids = append(ids, topic.ID)
		}
	}
	return ids
}

// Names returns the names of all topics in sorted order.
func (t *Topics) Names() iter.Seq[string] {
	return func(yield func(string) bool) {
		if t == nil {
			return
		}
		for topic := range t.image.TopicsByName("") {
			if !yield(topic.Name) {
				return
			}
		}
	}
}

// Config returns a dynamic config of a resource.
func (t *Topics) Config(r image.Resource, key string) (string, bool) {
	if t == nil {
		return "", false
	}
	return t.image.ConfigValue(r, key)
}

// Hash returns the metadata hash of the named topics, skipping those that do not exist (Utils.computeGroupHash). Groups store the hash in the log, so
// that a coordinator of either implementation can detect topic changes. names must be sorted.
func (t *Topics) Hash(names []string) int64 {
	var hashes []byte
	for _, name := range names {
		if t == nil {
			break
		}
		if h, ok := t.hashes.Get(name); ok {
			hashes = binary.LittleEndian.AppendUint64(hashes, h)
		}
	}
	if len(hashes) == 0 {
		return 0
	}
	return int64(xxh3.Hash(hashes))
}

// topicHash implements Utils.computeTopicHash. It hashes the topic ID, the name, and each partition with the racks of its replicas.
func topicHash(im *image.Image, t *image.Topic) uint64 {
	b := []byte{0}
	b = binary.LittleEndian.AppendUint64(b, binary.BigEndian.Uint64(t.ID[:8]))
	b = binary.LittleEndian.AppendUint64(b, binary.BigEndian.Uint64(t.ID[8:]))
	b = appendText(b, t.Name)
	b = binary.LittleEndian.AppendUint32(b, uint32(t.PartitionCount()))
	var racks []string
	encoded := map[string][]byte{} // by rack
	for id, p := range t.Partitions() {
		b = binary.LittleEndian.AppendUint32(b, uint32(id))
		racks = racks[:0]
		for _, replica := range p.Replicas {
			if broker := im.Broker(replica); broker != nil && broker.Rack != nil {
				racks = append(racks, *broker.Rack)
			}
		}
		slices.Sort(racks)
		for _, rack := range racks {
			if encoded[rack] == nil {
				encoded[rack] = appendText(binary.LittleEndian.AppendUint32(nil, uint32(len(utf16.Encode([]rune(rack))))), rack)
			}
			b = append(b, encoded[rack]...)
		}
	}
	return xxh3.Hash(b)
}

// appendText appends a string as hash4j does: its UTF-16 code units, followed by their count.
func appendText(b []byte, s string) []byte {
	units := utf16.Encode([]rune(s))
	for _, u := range units {
		b = binary.LittleEndian.AppendUint16(b, u)
	}
	return binary.LittleEndian.AppendUint32(b, uint32(len(units)))
}

// MayLackTopics reports whether an absent topic may have been lost in a quorum recovery instead of being deleted.
func (t *Topics) MayLackTopics() bool {
	return t != nil && t.image != nil && quorumrecovery.Recovered(t.image)
}
