package image

import (
	"fmt"
	"maps"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/record"
)

// Delta builds the next metadata image by replaying records on top of a base image, which is not modified. Its cost is proportional to what the
// records change, not to the size of the base.
//
// A Delta is not safe for concurrent use. If Replay returns an error, the delta must be discarded; the base is unaffected. Any number of deltas may
// start from the same base, including concurrently.
type Delta struct {
	base  *Image
	owner *owner
	done  bool

	features       map[string]int16 // nil until the first change
	zkState        int8
	hasZk          bool
	producer       ProducerIDs
	hasProducerIDs bool
	partitions     int
	topicsByName   deltaTable[string, *Topic]

	brokers     deltaTable[kafka.BrokerID, *Broker]
	controllers deltaTable[kafka.NodeID, *Controller]
	topics      deltaTable[kafka.TopicID, *Topic]
	configs     deltaTable[Resource, *ResourceConfig]
	quotas      deltaTable[QuotaEntity, *ClientQuota]
	acls        deltaTable[kafka.UUID, *ACL]
	scram       deltaTable[scramKey, *ScramCredential]
	tokens      deltaTable[string, *DelegationToken]

	topic    *Topic // last topic written; a topic's records are usually consecutive
	interner interner
}

// NewDelta returns an empty delta on top of base.
func NewDelta(base *Image) *Delta {
	return &Delta{
		base:           base,
		owner:          new(owner),
		zkState:        base.zkState,
		hasZk:          base.hasZk,
		producer:       base.producer,
		hasProducerIDs: base.hasProducerIDs,
		partitions:     base.partitions,
		topicsByName:   deltaTable[string, *Topic]{now: base.topicsByName},
		brokers:        deltaTable[kafka.BrokerID, *Broker]{now: base.brokers},
		controllers:    deltaTable[kafka.NodeID, *Controller]{now: base.controllers},
		topics:         deltaTable[kafka.TopicID, *Topic]{now: base.topics},
		configs:        deltaTable[Resource, *ResourceConfig]{now: base.configs},
		quotas:         deltaTable[QuotaEntity, *ClientQuota]{now: base.quotas},
		acls:           deltaTable[kafka.UUID, *ACL]{now: base.acls},
		scram:          deltaTable[scramKey, *ScramCredential]{now: base.scram},
		tokens:         deltaTable[string, *DelegationToken]{now: base.tokens},
	}
}

// NewSnapshotDelta returns a delta on top of the empty image, for loading a snapshot, which replaces all state. Use Diff to compare the result with
// an older image.
func NewSnapshotDelta() *Delta { return NewDelta(Empty()) }

// Replay applies one record whose offset is unknown, as in a snapshot. A broker's registration offset is then taken to be its broker epoch. The delta
// retains slices and strings from rec, which must not be modified afterward. An error names the record and explains why it conflicts with the current
// state; Apache Kafka's controller treats such a conflict as fatal.
func (d *Delta) Replay(rec record.Record) error {
	return d.ReplayAt(kafka.NoOffset, rec)
}

// ReplayAt is like Replay for a log record with a known offset.
func (d *Delta) ReplayAt(offset kafka.Offset, rec record.Record) error {
	if d.done {
		panic(fmt.Sprintf("image: %s at offset %d was replayed on a delta that has already been applied", rec.RecordName(), offset))
	}
	err := d.replay(offset, rec)
	switch {
	case err == nil:
		return nil
	case offset < 0:
		return fmt.Errorf("replay %s: %w", rec.RecordName(), err)
	}
	return fmt.Errorf("replay %s at offset %d: %w", rec.RecordName(), offset, err)
}

func (d *Delta) replay(offset kafka.Offset, rec record.Record) error {
	switch r := rec.(type) {
	case *record.PartitionChangeRecord:
		return d.changePartition(r)
	case *record.PartitionRecord:
		return d.putPartition(r)
	case *record.TopicRecord:
		return d.addTopic(r)
	case *record.RemoveTopicRecord:
		return d.removeTopic(r.TopicID)
	case *record.ClearElrRecord:
		return d.clearELR(r.TopicName)
	case *record.RegisterBrokerRecord:
		return d.registerBroker(offset, r)
	case *record.UnregisterBrokerRecord:
		return d.unregisterBroker(r)
	case *record.BrokerRegistrationChangeRecord:
		return d.changeBroker(r)
	case *record.FenceBrokerRecord:
		return d.fenceBroker(r.ID, r.Epoch, true)
	case *record.UnfenceBrokerRecord:
		return d.fenceBroker(r.ID, r.Epoch, false)
	case *record.RegisterControllerRecord:
		d.registerController(r)
	case *record.UnregisterControllerRecord:
		return d.unregisterController(r.ControllerID)
	case *record.ConfigRecord:
		d.setConfig(r)
	case *record.NoOpRecord:
	default:
		return d.replayRest(rec)
	}
	return nil
}

func (d *Delta) replayRest(rec record.Record) error {
	switch r := rec.(type) {
	case *record.FeatureLevelRecord:
		return d.setFeature(r)
	case *record.ZkMigrationStateRecord:
		return d.setZkState(r)
	case *record.ProducerIDsRecord:
		return d.setProducerIDs(r)
	case *record.ClientQuotaRecord:
		return d.setQuota(r)
	case *record.AccessControlEntryRecord:
		return d.addACL(r)
	case *record.RemoveAccessControlEntryRecord:
		return d.removeACL(r.ID)
	case *record.UserScramCredentialRecord:
		return d.setScram(r)
	case *record.RemoveUserScramCredentialRecord:
		return d.removeScram(r)
	case *record.DelegationTokenRecord:
		d.setToken(r)
	case *record.RemoveDelegationTokenRecord:
		d.tokens.delete(r.TokenID) // like Apache Kafka, ignore an unknown token
	case *record.BeginTransactionRecord, *record.EndTransactionRecord, *record.AbortTransactionRecord:
		return fmt.Errorf("transaction markers must be handled by the log reader and cannot be applied to an image")
	default:
		return fmt.Errorf("unsupported record type %T", rec)
	}
	return nil
}

// Apply finishes the delta and returns the resulting image, which shares all unchanged parts with the base.
func (d *Delta) Apply(at Position) *Image {
	if d.done {
		panic(fmt.Sprintf("image: delta based on offset %d was applied twice", d.base.at.Offset))
	}
	d.done = true
	next := &Image{
		at:             at,
		features:       d.base.features,
		zkState:        d.zkState,
		hasZk:          d.hasZk,
		producer:       d.producer,
		hasProducerIDs: d.hasProducerIDs,
		partitions:     d.partitions,
		topicsByName:   d.topicsByName.now,
		brokers:        d.brokers.now,
		controllers:    d.controllers.now,
		topics:         d.topics.now,
		configs:        d.configs.now,
		quotas:         d.quotas.now,
		acls:           d.acls.now,
		scram:          d.scram.now,
		tokens:         d.tokens.now,
	}
	if d.features != nil {
		next.features = d.features
	}
	return next
}

// Fold replays messages, whose offsets start at first, on top of base. The new image's position is the last message's offset. If there are no
// messages, Fold returns base.
func Fold(base *Image, first kafka.Offset, epoch kafka.LeaderEpoch, timestampMs int64, messages []record.Message) (*Image, error) {
	if len(messages) == 0 {
		return base, nil
	}
	d := NewDelta(base)
	for i, m := range messages {
		if err := d.ReplayAt(first+kafka.Offset(i), m.Record); err != nil {
			return nil, err
		}
	}
	last := first + kafka.Offset(len(messages)-1)
	return d.Apply(Position{Offset: last, Epoch: epoch, TimestampMs: timestampMs}), nil
}

// setFeature follows Apache Kafka's FeaturesDelta. Level 0 removes a feature. kraft.version is not part of the image, because it is stored in control
// records.
func (d *Delta) setFeature(r *record.FeatureLevelRecord) error {
	if r.Name == FeatureMetadataVersion && (r.FeatureLevel < int16(MV30IV1) || r.FeatureLevel > int16(MaxMetadataVersion)) {
		return fmt.Errorf("metadata.version %d is unknown; this release supports %d (%s) to %d (%s), so upgrade kvorum",
			r.FeatureLevel, MV30IV1, MV30IV1, MaxMetadataVersion, MaxMetadataVersion)
	}
	if r.FeatureLevel < 0 {
		return fmt.Errorf("feature %s has negative level %d", r.Name, r.FeatureLevel)
	}
	if r.Name == FeatureKRaftVersion {
		return nil
	}
	if d.features == nil {
		d.features = make(map[string]int16, len(d.base.features)+1)
		maps.Copy(d.features, d.base.features)
	}
	if r.FeatureLevel == 0 {
		delete(d.features, r.Name)
	} else {
		d.features[r.Name] = r.FeatureLevel
	}
	return nil
}

// maxZkState is the highest code of ZkMigrationState (ZK, 4).
const maxZkState = 4

func (d *Delta) setZkState(r *record.ZkMigrationStateRecord) error {
	if r.ZkMigrationState < 0 || r.ZkMigrationState > maxZkState {
		return fmt.Errorf("unknown migration state %d (valid states are 0 to %d)", r.ZkMigrationState, maxZkState)
	}
	d.zkState, d.hasZk = r.ZkMigrationState, true
	return nil
}

// setProducerIDs follows Apache Kafka's ProducerIdControlManager.replay. A block of producer IDs is never allocated twice.
func (d *Delta) setProducerIDs(r *record.ProducerIDsRecord) error {
	if d.hasProducerIDs && r.NextProducerID <= d.producer.Next {
		return fmt.Errorf("next producer ID %d is not greater than the previous value %d", r.NextProducerID, d.producer.Next)
	}
	d.producer = ProducerIDs{Next: r.NextProducerID, BrokerID: r.BrokerID, BrokerEpoch: r.BrokerEpoch}
	d.hasProducerIDs = true
	return nil
}
