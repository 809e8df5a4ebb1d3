package image

import (
	"maps"
	"slices"
	"strconv"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/record"
)

// Endpoint is a listener endpoint of a node.
type Endpoint = record.Endpoint

// FeatureRange is a range of feature levels that a node supports.
type FeatureRange = record.FeatureRange

// Broker is the registration of a broker. It is immutable.
type Broker struct {
	ID                   kafka.BrokerID
	Epoch                kafka.BrokerEpoch
	IncarnationID        kafka.UUID
	Endpoints            []Endpoint
	Features             []FeatureRange
	Rack                 *string
	Fenced               bool
	InControlledShutdown bool
	IsMigratingZkBroker  bool
	// Directories are the broker's online log directories.
	Directories []kafka.DirectoryID
	// CordonedDirectories is nil until the broker has reported its cordoned directories (KIP-1066).
	CordonedDirectories []kafka.DirectoryID
	// RegisteredAt is the offset of the latest RegisterBrokerRecord. A broker is caught up once it has applied that record. It may differ from Epoch,
	// except after a snapshot load, which sets it to the broker epoch.
	RegisteredAt kafka.Offset
}

// Active reports whether the broker may be a leader or ISR member: it is registered, unfenced and not in controlled shutdown (BrokerRegistrations
// "isActive").
func (b *Broker) Active() bool { return b != nil && !b.Fenced && !b.InControlledShutdown }

// Endpoint returns the broker's advertised endpoint for the named listener. It returns false if the broker has no such listener or b is nil.
func (b *Broker) Endpoint(listener string) (kafka.Endpoint, bool) {
	if b == nil {
		return kafka.Endpoint{}, false
	}
	for i := range b.Endpoints {
		if e := &b.Endpoints[i]; e.Name == listener {
			return e.At(), true
		}
	}
	return kafka.Endpoint{}, false
}

// HasDirectory reports whether a replica in dir is online on this broker
// (DirectoryId.isOnline).
func (b *Broker) HasDirectory(dir kafka.DirectoryID) bool {
	switch dir {
	case kafka.DirectoryUnassigned, kafka.DirectoryMigrating:
		return true
	case kafka.DirectoryLost:
		return false
	}
	return len(b.Directories) == 0 || slices.Contains(b.Directories, dir)
}

// Controller is the registration of a controller (KIP-919). It is immutable.
type Controller struct {
	ID               kafka.NodeID
	IncarnationID    kafka.UUID
	ZkMigrationReady bool
	Endpoints        []Endpoint
	Features         []FeatureRange
}

// RecoveryState is a partition's leader recovery state (KIP-704).
type RecoveryState int8

// The recovery states. RecoveryNoChange appears only in change records.
const (
	Recovered        RecoveryState = 0
	Recovering       RecoveryState = 1
	RecoveryNoChange RecoveryState = -1
)

// Partition is the state of one partition. It is immutable; its slices may be shared with other partitions and must not be modified.
type Partition struct {
	Replicas []kafka.BrokerID
	// Directories is parallel to Replicas. nil means DirectoryMigrating for every replica.
	Directories    []kafka.DirectoryID
	ISR            []kafka.BrokerID
	ELR            []kafka.BrokerID
	LastKnownELR   []kafka.BrokerID
	Adding         []kafka.BrokerID
	Removing       []kafka.BrokerID
	Leader         kafka.BrokerID // kafka.NoLeader if none
	LeaderEpoch    kafka.LeaderEpoch
	PartitionEpoch kafka.PartitionEpoch
	Recovery       RecoveryState
}

// Directory returns the directory of the broker's replica, or DirectoryMigrating if the broker is not a replica.
func (p *Partition) Directory(broker kafka.BrokerID) kafka.DirectoryID {
	if i := slices.Index(p.Replicas, broker); i >= 0 && i < len(p.Directories) {
		return p.Directories[i]
	}
	return kafka.DirectoryMigrating
}

// Reassigning reports whether a reassignment is in progress.
func (p *Partition) Reassigning() bool { return len(p.Adding) > 0 || len(p.Removing) > 0 }

// ResourceType is the type of a configured resource (ConfigResource.Type).
type ResourceType int8

// The resource types that the log stores.
const (
	// ResourceController holds the state of kvorum's controller features, such as the balancer and guardrails. It has the number of Kafka's UNKNOWN type,
	// so Apache Kafka brokers replay its records without acting on them, and no config API can read or change it.
	ResourceController    ResourceType = 0
	ResourceTopic         ResourceType = 2
	ResourceBroker        ResourceType = 4
	ResourceBrokerLogger  ResourceType = 8
	ResourceClientMetrics ResourceType = 16
	ResourceGroup         ResourceType = 32
)

// Name returns the name that Kafka's tools use for the type, or its number if it has no name.
func (t ResourceType) Name() string {
	switch t {
	case ResourceController:
		return "controller"
	case ResourceTopic:
		return "topic"
	case ResourceBroker:
		return "broker"
	case ResourceBrokerLogger:
		return "broker-logger"
	case ResourceClientMetrics:
		return "client-metrics"
	case ResourceGroup:
		return "group"
	}
	return strconv.Itoa(int(t))
}

// Resource identifies a config resource. The cluster-wide broker default has type ResourceBroker and an empty name.
type Resource struct {
	Type ResourceType
	Name string
}

// ResourceConfig holds the dynamic configs of one resource. It is immutable.
type ResourceConfig struct {
	Resource Resource
	values   map[string]string
	owner    *owner
}

// Get returns one stored value.
func (c *ResourceConfig) Get(key string) (string, bool) {
	v, ok := c.values[key]
	return v, ok
}

// Len returns the number of stored values, which is never 0 for a resource in an image.
func (c *ResourceConfig) Len() int { return len(c.values) }

// Values returns a copy of all stored values.
func (c *ResourceConfig) Values() map[string]string { return maps.Clone(c.values) }

// Keys returns the names of the stored values in ascending order.
func (c *ResourceConfig) Keys() []string { return slices.Sorted(maps.Keys(c.values)) }

// QuotaEntity is the entity to which quotas apply, such as a user, a user's client ID, or an IP address. A part that is not Set is absent, and a part
// with Default set is the default entity of its type.
type QuotaEntity struct {
	User, ClientID, IP QuotaName
}

// QuotaName is one part of a QuotaEntity.
type QuotaName struct {
	Set     bool   // this type is part of the entity
	Default bool   // the default entity of the type (a null name on the wire)
	Name    string // empty if Default
}

// ClientQuota holds the quotas of one entity. It is immutable.
type ClientQuota struct {
	Entity QuotaEntity
	values map[string]float64
	owner  *owner
}

// Get returns one quota.
func (q *ClientQuota) Get(key string) (float64, bool) {
	v, ok := q.values[key]
	return v, ok
}

// Values returns a copy of all quotas of the entity.
func (q *ClientQuota) Values() map[string]float64 { return maps.Clone(q.values) }

// Keys returns the quota names in ascending order.
func (q *ClientQuota) Keys() []string { return slices.Sorted(maps.Keys(q.values)) }

// ACL is one ACL binding. The numeric fields use Kafka's codes (AclOperation, AclPermissionType, ResourceType, PatternType). It is immutable.
type ACL struct {
	ID             kafka.UUID
	ResourceType   int8
	ResourceName   string
	PatternType    int8
	Principal      string
	Host           string
	Operation      int8
	PermissionType int8
}

// ScramMechanism is 1 for SCRAM-SHA-256 and 2 for SCRAM-SHA-512.
type ScramMechanism int8

// The SCRAM mechanisms.
const (
	ScramSHA256 ScramMechanism = 1
	ScramSHA512 ScramMechanism = 2
)

// ScramCredential is one SCRAM credential. It is immutable and contains secrets.
type ScramCredential struct {
	User       string
	Mechanism  ScramMechanism
	Salt       []byte
	StoredKey  []byte
	ServerKey  []byte
	Iterations int32
}

// DelegationToken is one delegation token; its HMAC is derived and not stored.
type DelegationToken struct {
	TokenID             string
	Owner               string
	Requester           string
	Renewers            []string
	IssueTimestamp      int64 // Unix milliseconds
	MaxTimestamp        int64
	ExpirationTimestamp int64
}

// ProducerIDs is the state of producer ID allocation.
type ProducerIDs struct {
	// Next is the first ID that has not been allocated, or 0 if no block has been allocated.
	Next kafka.ProducerID
	// BrokerID and BrokerEpoch identify the broker that received the last block. They are -1 after a snapshot load.
	BrokerID    kafka.BrokerID
	BrokerEpoch kafka.BrokerEpoch
}
