// Package image represents the cluster's metadata as a value. An Image is the immutable fold of the metadata log's records, and a Delta builds the
// next image from the previous one.
//
// Controllers make decisions based on an image, and brokers act on one. Both build it with the same fold, so images at equal offsets are equal. The
// maps are copy-on-write B-trees: a delta's cost is proportional to what it changes, and any number of readers may hold any image without locking.
// The package is pure: it uses no clock, locks or I/O.
//
//kvorum:pure
package image

import (
	"cmp"
	"iter"
	"maps"
	"strings"

	"kvorum/internal/kafka"
)

// Position is the position in the metadata log up to which an image is built.
type Position struct {
	// Offset is the last offset that the image contains, or -1 for the empty image.
	Offset kafka.Offset
	// Epoch is the KRaft epoch of the batch that holds Offset.
	Epoch kafka.LeaderEpoch
	// TimestampMs is that batch's timestamp in Unix milliseconds.
	TimestampMs int64
}

// Image is the cluster's metadata at one position in the metadata log. It is immutable. The zero value is not valid; use Empty.
type Image struct {
	at Position

	features map[string]int16 // copied on change, since it has only a few entries
	zkState  int8
	hasZk    bool // whether a ZkMigrationStateRecord was replayed

	brokers     table[kafka.BrokerID, *Broker]
	controllers table[kafka.NodeID, *Controller]

	topics       table[kafka.TopicID, *Topic]
	topicsByName table[string, *Topic]
	partitions   int // total over all topics

	configs table[Resource, *ResourceConfig]
	quotas  table[QuotaEntity, *ClientQuota]
	acls    table[kafka.UUID, *ACL]
	scram   table[scramKey, *ScramCredential]
	tokens  table[string, *DelegationToken]

	producer       ProducerIDs
	hasProducerIDs bool // whether a ProducerIDsRecord was replayed
}

// Empty returns the image before the first record, at offset -1.
func Empty() *Image {
	return &Image{
		at:           Position{Offset: kafka.NoOffset, Epoch: kafka.NoEpoch, TimestampMs: -1},
		brokers:      newTable[kafka.BrokerID, *Broker](cmp.Compare[kafka.BrokerID]),
		controllers:  newTable[kafka.NodeID, *Controller](cmp.Compare[kafka.NodeID]),
		topics:       newTable[kafka.TopicID, *Topic](kafka.UUID.Compare),
		topicsByName: newTable[string, *Topic](strings.Compare),
		configs:      newTable[Resource, *ResourceConfig](compareResources),
		quotas:       newTable[QuotaEntity, *ClientQuota](compareEntities),
		acls:         newTable[kafka.UUID, *ACL](kafka.UUID.Compare),
		scram:        newTable[scramKey, *ScramCredential](compareScramKeys),
		tokens:       newTable[string, *DelegationToken](strings.Compare),
		producer:     ProducerIDs{BrokerID: -1, BrokerEpoch: kafka.NoBrokerEpoch},
	}
}

// At returns the image's position in the log.
func (im *Image) At() Position { return im.at }

// Broker returns a broker's registration, or nil if it is not registered.
func (im *Image) Broker(id kafka.BrokerID) *Broker { return im.brokers.get(id) }

// Brokers iterates over all broker registrations by ascending ID.
func (im *Image) Brokers() iter.Seq[*Broker] { return im.brokers.all() }

// BrokerCount returns the number of registered brokers, including fenced ones.
func (im *Image) BrokerCount() int { return im.brokers.len() }

// Controller returns a controller's registration, or nil if it is not registered.
func (im *Image) Controller(id kafka.NodeID) *Controller { return im.controllers.get(id) }

// Controllers iterates over all controller registrations by ascending ID.
func (im *Image) Controllers() iter.Seq[*Controller] { return im.controllers.all() }

// TopicByName returns the topic with the given name, or nil if it does not exist.
func (im *Image) TopicByName(name string) *Topic { return im.topicsByName.get(name) }

// Topic returns the topic with the given ID, or nil if it does not exist.
func (im *Image) Topic(id kafka.TopicID) *Topic { return im.topics.get(id) }

// Topics iterates over all topics by ascending ID, so equal images iterate in the same order.
func (im *Image) Topics() iter.Seq[*Topic] { return im.topics.all() }

// TopicsByName iterates over topics by ascending name, starting with the first name that is at least start.
func (im *Image) TopicsByName(start string) iter.Seq[*Topic] { return im.topicsByName.from(start) }

// TopicCount returns the number of topics.
func (im *Image) TopicCount() int { return im.topics.len() }

// PartitionCount returns the total number of partitions in all topics.
func (im *Image) PartitionCount() int { return im.partitions }

// Partition returns a partition, or nil if the topic or partition does not exist.
func (im *Image) Partition(topic kafka.TopicID, id kafka.PartitionID) *Partition {
	if t := im.Topic(topic); t != nil {
		return t.Partition(id)
	}
	return nil
}

// Config returns the dynamic configs of a resource, or nil if it has none.
func (im *Image) Config(r Resource) *ResourceConfig { return im.configs.get(r) }

// ConfigValue returns one dynamic config of a resource.
func (im *Image) ConfigValue(r Resource, key string) (string, bool) {
	c := im.Config(r)
	if c == nil {
		return "", false
	}
	return c.Get(key)
}

// Configs iterates over the dynamic configs of all resources, ordered by type and name.
func (im *Image) Configs() iter.Seq[*ResourceConfig] { return im.configs.all() }

// HasTieredTopic reports whether any topic has remote.storage.enable=true. It takes time proportional to the number of resources with configs.
func (im *Image) HasTieredTopic() bool {
	for range im.TieredTopics() {
		return true
	}
	return false
}

// TieredTopics iterates over the names of the topics that have remote.storage.enable=true.
func (im *Image) TieredTopics() iter.Seq[string] {
	return func(yield func(string) bool) {
		for c := range im.Configs() {
			value, _ := c.Get(kafka.TieringConfig)
			if c.Resource.Type == ResourceTopic && kafka.EnablesTiering(value) && !yield(c.Resource.Name) {
				return
			}
		}
	}
}

// ClientQuotas iterates over all stored quotas, ordered by entity.
func (im *Image) ClientQuotas() iter.Seq[*ClientQuota] { return im.quotas.all() }

// ClientQuota returns the quotas of one entity, or nil if it has none.
func (im *Image) ClientQuota(e QuotaEntity) *ClientQuota { return im.quotas.get(e) }

// ACL returns the ACL with the given ID, or nil if it does not exist.
func (im *Image) ACL(id kafka.UUID) *ACL { return im.acls.get(id) }

// ACLs iterates over all ACLs by ascending ID.
func (im *Image) ACLs() iter.Seq[*ACL] { return im.acls.all() }

// ACLCount returns the number of ACLs.
func (im *Image) ACLCount() int { return im.acls.len() }

// ScramCredential returns a user's credential, or nil if it does not exist.
func (im *Image) ScramCredential(user string, m ScramMechanism) *ScramCredential {
	return im.scram.get(scramKey{m, user})
}

// ScramCredentials iterates over all credentials by mechanism, then user.
func (im *Image) ScramCredentials() iter.Seq[*ScramCredential] { return im.scram.all() }

// DelegationToken returns the token with the given ID, or nil if it does not exist.
func (im *Image) DelegationToken(id string) *DelegationToken { return im.tokens.get(id) }

// DelegationTokens iterates over all tokens by ascending ID.
func (im *Image) DelegationTokens() iter.Seq[*DelegationToken] { return im.tokens.all() }

// ProducerIDs returns the state of producer ID allocation.
func (im *Image) ProducerIDs() ProducerIDs { return im.producer }

// FeatureLevel returns the finalized level of a feature, or 0 if it is not finalized.
func (im *Image) FeatureLevel(name string) int16 { return im.features[name] }

// Features returns a copy of all finalized levels above 0, including metadata.version.
func (im *Image) Features() map[string]int16 {
	out := make(map[string]int16, len(im.features))
	maps.Copy(out, im.features)
	return out
}

// MetadataVersion returns the finalized metadata.version, or 0 before the bootstrap records have been replayed.
func (im *Image) MetadataVersion() MetadataVersion {
	return MetadataVersion(im.features[FeatureMetadataVersion])
}

// The states of a migration from ZooKeeper (ZkMigrationState, KIP-866).
const (
	ZkNone          int8 = 0 // the cluster has never used ZooKeeper
	ZkMigration     int8 = 1 // ZooKeeper's metadata has been copied, and changes are dual-written
	ZkPreMigration  int8 = 2 // ZooKeeper's metadata has yet to be copied; no other changes are allowed
	ZkPostMigration int8 = 3 // the migration is finalized, and ZooKeeper is no longer used
)

// ZkMigrationState returns the state in the last ZkMigrationStateRecord, or ZkNone if there was none.
func (im *Image) ZkMigrationState() int8 { return im.zkState }

// SameBrokers reports, in constant time, whether the two images share their broker registrations. If it returns false, the registrations may still be
// equal.
func (im *Image) SameBrokers(other *Image) bool { return im.brokers == other.brokers }

// SameACLs is like SameBrokers for ACLs. It is part of the released Go API.
func (im *Image) SameACLs(other *Image) bool { return im.acls == other.acls }

// SameClientQuotas is like SameBrokers for client quotas.
func (im *Image) SameClientQuotas(other *Image) bool { return im.quotas == other.quotas }
