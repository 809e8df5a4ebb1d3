package image

import (
	"fmt"
	"iter"
	"maps"
	"slices"

	"kvorum/internal/kafka"
)

// Changes describes the differences between two metadata images. It gives publishers the same view of log replay and of snapshot loads. After log
// records it is built from the keys that the records touched (Delta.Changes); after a snapshot load it is built by comparing the images (Diff).
//
// All iterators are ordered by key, can be used repeatedly, and are safe for concurrent use.
type Changes struct {
	// Old and New are the images before and after.
	Old, New *Image

	all         bool // the touched keys are unknown, so compare everything
	brokers     map[kafka.BrokerID]struct{}
	controllers map[kafka.NodeID]struct{}
	topics      map[kafka.TopicID]struct{}
	configs     map[Resource]struct{}
	quotas      map[QuotaEntity]struct{}
	acls        map[kafka.UUID]struct{}
	scram       map[scramKey]struct{}
	tokens      map[string]struct{}
}

// Change holds a value before and after. Old is nil if the value was created, and New is nil if it was removed.
type Change[V any] struct {
	Old, New *V
}

// Either returns the new value, or the old value if it was removed.
func (c Change[V]) Either() *V {
	if c.New != nil {
		return c.New
	}
	return c.Old
}

// TopicChange holds a topic before and after. A topic that was deleted and recreated with the same name appears as two changes with different IDs.
type TopicChange struct {
	Change[Topic]
}

// PartitionChange is a partition before and after.
type PartitionChange struct {
	ID kafka.PartitionID
	Change[Partition]
}

// FeatureChange holds a feature's finalized level before and after. 0 means that the feature is not finalized.
type FeatureChange struct {
	Name     string
	Old, New int16
}

// Changes returns the changes between the delta's base and next, which must be the image that Apply returned.
func (d *Delta) Changes(next *Image) *Changes {
	return &Changes{
		Old:         d.base,
		New:         next,
		brokers:     d.brokers.touched,
		controllers: d.controllers.touched,
		topics:      d.topics.touched,
		configs:     d.configs.touched,
		quotas:      d.quotas.touched,
		acls:        d.acls.touched,
		scram:       d.scram.touched,
		tokens:      d.tokens.touched,
	}
}

// Extend extends c with later, which must start where c ends. The cost is proportional to the keys that later touched. A Changes that has been handed
// to readers must not be extended.
func (c *Changes) Extend(later *Changes) {
	if c.New != later.Old {
		panic(fmt.Sprintf("image: cannot extend changes that end at offset %d with changes that start after offset %d", c.New.at.Offset, later.Old.at.Offset))
	}
	c.New = later.New
	c.all = c.all || later.all
	union(&c.brokers, later.brokers)
	union(&c.controllers, later.controllers)
	union(&c.topics, later.topics)
	union(&c.configs, later.configs)
	union(&c.quotas, later.quotas)
	union(&c.acls, later.acls)
	union(&c.scram, later.scram)
	union(&c.tokens, later.tokens)
}

func union[K comparable](into *map[K]struct{}, more map[K]struct{}) {
	if *into == nil {
		*into = maps.Clone(more)
		return
	}
	maps.Copy(*into, more)
}

// Diff returns the differences between two images, which may be unrelated. Iterating over them takes time proportional to the size of the images.
func Diff(old, next *Image) *Changes { return &Changes{Old: old, New: next, all: true} }

// Brokers yields the broker registrations that were added, changed or removed.
func (c *Changes) Brokers() iter.Seq[Change[Broker]] {
	return changed(c, c.Old.brokers, c.New.brokers, c.brokers, sameBroker)
}

// Controllers yields the controller registrations that were added, changed or removed.
func (c *Changes) Controllers() iter.Seq[Change[Controller]] {
	return changed(c, c.Old.controllers, c.New.controllers, c.controllers, sameController)
}

// Topics yields the topics that were created or deleted, or whose partitions changed.
func (c *Changes) Topics() iter.Seq[TopicChange] {
	return func(yield func(TopicChange) bool) {
		for t := range changed(c, c.Old.topics, c.New.topics, c.topics, sameTopic) {
			if !yield(TopicChange{t}) {
				return
			}
		}
	}
}

// Configs yields the resources whose configs were written. After log records, this includes a config that was set to its existing value, which makes
// Apache Kafka brokers reload their key stores.
func (c *Changes) Configs() iter.Seq[Change[ResourceConfig]] {
	return changed(c, c.Old.configs, c.New.configs, c.configs, sameConfig)
}

// ClientQuotas yields the entities whose quotas changed.
func (c *Changes) ClientQuotas() iter.Seq[Change[ClientQuota]] {
	return changed(c, c.Old.quotas, c.New.quotas, c.quotas, sameQuota)
}

// ACLs yields the ACLs that were created or removed.
func (c *Changes) ACLs() iter.Seq[Change[ACL]] {
	return changed(c, c.Old.acls, c.New.acls, c.acls, sameValue[ACL])
}

// ScramCredentials yields the credentials that were set or removed.
func (c *Changes) ScramCredentials() iter.Seq[Change[ScramCredential]] {
	return changed(c, c.Old.scram, c.New.scram, c.scram, sameScram)
}

// DelegationTokens yields the tokens that were created, renewed or removed.
func (c *Changes) DelegationTokens() iter.Seq[Change[DelegationToken]] {
	return changed(c, c.Old.tokens, c.New.tokens, c.tokens, sameToken)
}

// Features yields the features whose level changed, ordered by name.
func (c *Changes) Features() iter.Seq[FeatureChange] {
	return func(yield func(FeatureChange) bool) {
		names := c.Old.Features()
		maps.Copy(names, c.New.features)
		for _, name := range slices.Sorted(maps.Keys(names)) {
			f := FeatureChange{name, c.Old.features[name], c.New.features[name]}
			if f.Old != f.New && !yield(f) {
				return
			}
		}
	}
}

// ProducerIDs reports whether a block of producer IDs was allocated.
func (c *Changes) ProducerIDs() bool { return c.Old.producer.Next != c.New.producer.Next }

// ZkMigrationState reports whether the state of the ZooKeeper migration changed.
func (c *Changes) ZkMigrationState() bool { return c.Old.zkState != c.New.zkState }

// Empty reports whether nothing changed except the log position.
func (c *Changes) Empty() bool {
	return none(c.Brokers()) && none(c.Controllers()) && none(c.Topics()) && none(c.Configs()) &&
		none(c.ClientQuotas()) && none(c.ACLs()) && none(c.ScramCredentials()) && none(c.DelegationTokens()) &&
		none(c.Features()) && !c.ProducerIDs() && !c.ZkMigrationState()
}

func none[T any](seq iter.Seq[T]) bool {
	for range seq {
		return false
	}
	return true
}

// Partitions yields the topic's partitions that were created, changed or deleted, ordered by number. It takes time proportional to the changes.
func (t TopicChange) Partitions() iter.Seq[PartitionChange] {
	return partitionChanges(t.Old, t.New)
}

// changed iterates over the changes of one table.
func changed[K comparable, V any](c *Changes, old, next table[K, *V], touched map[K]struct{}, same func(a, b *V) bool) iter.Seq[Change[V]] {
	switch {
	case old == next:
		return func(func(Change[V]) bool) {}
	case c.all:
		return difference(old, next, same)
	}
	return func(yield func(Change[V]) bool) {
		for _, key := range sorted(next, touched) {
			if a, b := old.get(key), next.get(key); a != b && !yield(Change[V]{a, b}) {
				return
			}
		}
	}
}

// difference yields a change for every key whose values differ.
func difference[K, V any](old, next table[K, *V], same func(a, b *V) bool) iter.Seq[Change[V]] {
	return func(yield func(Change[V]) bool) {
		for a, b := range old.zip(next) {
			if (a == nil || b == nil || a != b && !same(a, b)) && !yield(Change[V]{a, b}) {
				return
			}
		}
	}
}

// partitionChanges compares the chunks of two topics, either of which may be nil, and skips the chunks that they share.
func partitionChanges(old, next *Topic) iter.Seq[PartitionChange] {
	return func(yield func(PartitionChange) bool) {
		a, b := chunksOf(old), chunksOf(next)
		for len(a) > 0 || len(b) > 0 {
			if len(a) > 0 && len(b) > 0 && a[0] == b[0] { // reading a shared chunk would cost a cache miss
				a, b = a[1:], b[1:]
				continue
			}
			var before, after *chunk
			if len(b) == 0 || len(a) > 0 && a[0].first <= b[0].first {
				before = a[0]
			}
			if len(a) == 0 || len(b) > 0 && b[0].first <= a[0].first {
				after = b[0]
			}
			if before != nil {
				a = a[1:]
			}
			if after != nil {
				b = b[1:]
			}
			if !chunkChanges(before, after, yield) {
				return
			}
		}
	}
}

func chunksOf(t *Topic) []*chunk {
	if t == nil {
		return nil
	}
	return t.chunks
}

// chunkChanges compares two chunks that cover the same partition numbers. One of them may be nil.
func chunkChanges(before, after *chunk, yield func(PartitionChange) bool) bool {
	var a, b []*Partition
	var first kafka.PartitionID
	if before != nil {
		a, first = before.partitions, before.first
	}
	if after != nil {
		b, first = after.partitions, after.first
	}
	for i := range max(len(a), len(b)) {
		ch := PartitionChange{ID: first + kafka.PartitionID(i)}
		if i < len(a) {
			ch.Old = a[i]
		}
		if i < len(b) {
			ch.New = b[i]
		}
		if ch.Old == ch.New || ch.Old != nil && ch.New != nil && samePartition(ch.Old, ch.New) {
			continue
		}
		if !yield(ch) {
			return false
		}
	}
	return true
}
