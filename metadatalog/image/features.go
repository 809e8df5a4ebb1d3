package image

import (
	"fmt"
	"slices"
)

// The names of Kafka's features (KIP-584).
const (
	FeatureMetadataVersion    = "metadata.version"
	FeatureKRaftVersion       = "kraft.version"
	FeatureGroupVersion       = "group.version"
	FeatureTransactionVersion = "transaction.version"
	FeatureELRVersion         = "eligible.leader.replicas.version"
	FeatureShareVersion       = "share.version"
	FeatureStreamsVersion     = "streams.version"
)

// FeatureLogRecovery appears only in the registration of a kvorum broker and is never finalized. It tells the controller that the broker supports
// GetReplicaLogInfo. Apache Kafka controllers accept unknown features at level 0.
const FeatureLogRecovery = "kvorum.log.recovery.version"

// FeatureFastFailover appears only in the registration of a kvorum broker and is never finalized. It indicates that the broker reports faults, and
// that it stops acknowledging acks=1 writes when it is isolated.
const FeatureFastFailover = "kvorum.fast.failover.version"

// SupportsFastFailover reports whether a broker has registered with FeatureFastFailover. b may be nil.
func (b *Broker) SupportsFastFailover() bool {
	return b != nil && HasFeature(b.Features, FeatureFastFailover)
}

// FeatureControllerState appears only in the registration of a kvorum controller and is never finalized. It indicates that the controller runs the
// balancer and enforces guardrails when it is active, which release 0.10.0 requires of every voter. ApiVersions and UpdateFeatures do not know it.
const FeatureControllerState = "kvorum.controller.state.version"

// FeatureMirror appears only in the registration of a kvorum broker or controller and is never finalized. It indicates that the node supports mirrors.
const FeatureMirror = "kvorum.mirror.version"

// FeatureProducerReset appears only in the registration of a kvorum broker or controller and is never finalized. It indicates that the node supports
// kafka.ProducerReset, and so that its release is 0.10.0 or later.
const FeatureProducerReset = "kvorum.producer.reset.version"

// FeatureHistory appears only in the registration of a kvorum controller and is never finalized. It indicates that the controller announces the history ID
// in its Fetch responses.
const FeatureHistory = "kvorum.history.version"

// FeatureGivenUp is added by a quorum recovery to the registration of a broker that the operator has declared lost. It is
// never finalized, and it disappears when the broker registers again.
const FeatureGivenUp = "kvorum.given.up"

// HasFeature reports whether the features of a registration include the named one.
func HasFeature(features []FeatureRange, name string) bool {
	return slices.ContainsFunc(features, func(f FeatureRange) bool { return f.Name == name })
}

// OnlyForeignControllers reports whether controllers are registered, and all of them run Apache Kafka.
func (im *Image) OnlyForeignControllers() (foreign bool) {
	for c := range im.Controllers() {
		if HasFeature(c.Features, FeatureControllerState) {
			return false
		}
		foreign = true
	}
	return foreign
}

// BrokerFeatures returns the features with which a kvorum broker registers.
func BrokerFeatures() []FeatureRange {
	return append(SupportedFeatures(),
		FeatureRange{Name: FeatureLogRecovery, MaxSupportedVersion: 1}, FeatureRange{Name: FeatureFastFailover, MaxSupportedVersion: 1},
		FeatureRange{Name: FeatureMirror, MaxSupportedVersion: 1}, FeatureRange{Name: FeatureProducerReset, MaxSupportedVersion: 1})
}

// MetadataVersion is a level of metadata.version (MetadataVersion.java). It determines the version at which each record is written.
type MetadataVersion int16

// The levels on which kvorum's behavior depends.
const (
	MV30IV1 MetadataVersion = 1
	MV32IV0 MetadataVersion = 3  // leader recovery state
	MV33IV0 MetadataVersion = 4  // FeatureLevelRecord of metadata.version
	MV33IV1 MetadataVersion = 5  // NoOpRecord
	MV33IV2 MetadataVersion = 6  // BrokerRegistrationChangeRecord
	MV33IV3 MetadataVersion = 7  // controlled shutdown; the minimum that 4.x accepts
	MV34IV0 MetadataVersion = 8  // ZooKeeper migration
	MV35IV2 MetadataVersion = 11 // SCRAM
	MV36IV0 MetadataVersion = 12 // no leader epoch bump on ISR shrink
	MV36IV1 MetadataVersion = 13 // metadata transactions
	MV36IV2 MetadataVersion = 14 // delegation tokens
	MV37IV0 MetadataVersion = 15 // controller registration
	MV37IV2 MetadataVersion = 17 // directory assignment (JBOD)
	MV39IV0 MetadataVersion = 21 // the latest that 3.9 supports
	MV40IV1 MetadataVersion = 23 // eligible leader replicas
	MV43IV0 MetadataVersion = 30 // cordoned directories; the latest that 4.3 supports
	MV44IV1 MetadataVersion = 32 // address ranges in ACL hosts
	MV44IV2 MetadataVersion = 33 // controller unregistration; the latest that 4.4 supports
)

// MinMetadataVersion and MaxMetadataVersion are the lowest and highest levels that kvorum can run at.
const (
	MinMetadataVersion = MV33IV3
	MaxMetadataVersion = MV44IV2
)

var metadataVersionNames = [...]string{
	"", "3.0-IV1", "3.1-IV0", "3.2-IV0", "3.3-IV0", "3.3-IV1", "3.3-IV2", "3.3-IV3", "3.4-IV0", "3.5-IV0", "3.5-IV1",
	"3.5-IV2", "3.6-IV0", "3.6-IV1", "3.6-IV2", "3.7-IV0", "3.7-IV1", "3.7-IV2", "3.7-IV3", "3.7-IV4", "3.8-IV0",
	"3.9-IV0", "4.0-IV0", "4.0-IV1", "4.0-IV2", "4.0-IV3", "4.1-IV0", "4.1-IV1", "4.2-IV0", "4.2-IV1", "4.3-IV0",
	"4.4-IV0", "4.4-IV1", "4.4-IV2",
}

// String returns Kafka's name for the level, such as "3.9-IV0".
func (v MetadataVersion) String() string {
	if v > 0 && int(v) < len(metadataVersionNames) {
		return metadataVersionNames[v]
	}
	return fmt.Sprintf("metadata.version %d", int16(v))
}

// ParseMetadataVersion parses a level name such as "3.9-IV0", or a release such as "3.9", which means that release's latest level.
func ParseMetadataVersion(name string) (MetadataVersion, error) {
	best := MetadataVersion(0)
	for level, known := range metadataVersionNames {
		if known == name {
			return MetadataVersion(level), nil
		}
		if len(known) > len(name) && known[:len(name)] == name && known[len(name)] == '-' {
			best = MetadataVersion(level)
		}
	}
	if best == 0 || name == "" {
		return 0, fmt.Errorf("metadata.version %q is unknown: use a release from 3.3 to 4.4 or a name such as %s", name, MV39IV0)
	}
	return best, nil
}

// Before reports whether v is an older level than other.
func (v MetadataVersion) Before(other MetadataVersion) bool { return v < other }

// RegisterBrokerVersion returns the version of RegisterBrokerRecord at this level.
func (v MetadataVersion) RegisterBrokerVersion() int16 {
	switch {
	case v >= MV43IV0:
		return 4
	case v >= MV37IV2:
		return 3
	case v >= MV34IV0:
		return 2
	case v >= MV33IV3:
		return 1
	}
	return 0
}

// PartitionVersion returns the version of PartitionRecord and PartitionChangeRecord at this level.
func (v MetadataVersion) PartitionVersion() int16 {
	switch {
	case v >= MV40IV1:
		return 2
	case v >= MV37IV2:
		return 1
	}
	return 0
}

// ELREnabled reports whether eligible leader replicas (KIP-966) are enabled: the feature is finalized and metadata.version supports it.
func (im *Image) ELREnabled() bool {
	return im.FeatureLevel(FeatureELRVersion) > 0 && im.MetadataVersion() >= MV40IV1
}

// SupportedFeatures returns the features that kvorum nodes support, sorted by name. Nodes register with them and report them in ApiVersions, and
// UpdateFeatures may finalize them. They match Apache Kafka 4.4. The minimum metadata.version is the same as in 4.x, because older levels are no
// longer in use.
func SupportedFeatures() []FeatureRange {
	return []FeatureRange{
		{Name: FeatureELRVersion, MaxSupportedVersion: 1},
		{Name: FeatureGroupVersion, MaxSupportedVersion: 1},
		{Name: FeatureKRaftVersion, MaxSupportedVersion: 1},
		{
			Name:                FeatureMetadataVersion,
			MinSupportedVersion: int16(MinMetadataVersion),
			MaxSupportedVersion: int16(MaxMetadataVersion),
		},
		{Name: FeatureShareVersion, MaxSupportedVersion: 2},
		{Name: FeatureStreamsVersion, MaxSupportedVersion: 1},
		{Name: FeatureTransactionVersion, MaxSupportedVersion: 2},
	}
}
