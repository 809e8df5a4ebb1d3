package controller

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
)

// BootstrapRecords returns the records that a cluster is formatted with, in the order in which Kafka's format tool writes them to
// bootstrap.checkpoint: metadata.version, the other features sorted by name, then credentials. The features map must hold only levels above 0, and
// neither metadata.version nor kraft.version.
func BootstrapRecords(level image.MetadataVersion, features map[string]int16, credentials []*record.UserScramCredentialRecord) []record.Message {
	feature := func(name string, level int16) record.Message {
		return message(&record.FeatureLevelRecord{Name: name, FeatureLevel: level})
	}
	out := []record.Message{feature(image.FeatureMetadataVersion, int16(level))}
	for _, name := range slices.Sorted(maps.Keys(features)) {
		out = append(out, feature(name, features[name]))
	}
	for _, c := range credentials {
		out = append(out, message(c))
	}
	return out
}

// NewBootstrap validates the settings for formatting a cluster and returns its BootstrapRecords. The features map holds the levels of features other
// than metadata.version. A feature that is not listed gets the default for a new cluster at this metadata.version.
func NewBootstrap(level image.MetadataVersion, features map[string]int16, credentials []*record.UserScramCredentialRecord) ([]record.Message, error) {
	if level < image.MinMetadataVersion || level > image.MaxMetadataVersion {
		return nil, fmt.Errorf("metadata.version %s is not between %s and %s", level, image.MinMetadataVersion, image.MaxMetadataVersion)
	}
	levels, supported := DefaultFeatures(level), image.SupportedFeatures()
	for _, name := range slices.Sorted(maps.Keys(features)) {
		wanted := features[name]
		i := slices.IndexFunc(supported, func(r image.FeatureRange) bool { return r.Name == name })
		switch {
		case i < 0 || name == image.FeatureMetadataVersion:
			return nil, fmt.Errorf("unknown feature %q", name)
		case name == image.FeatureKRaftVersion && wanted != 1:
			return nil, fmt.Errorf("%s %d is not supported: kvorum controllers require level 1", name, wanted)
		case wanted < 0 || wanted > supported[i].MaxSupportedVersion:
			return nil, fmt.Errorf("%s %d is not between 0 and %d", name, wanted, supported[i].MaxSupportedVersion)
		case name == image.FeatureKRaftVersion:
		case wanted == 0:
			delete(levels, name)
		default:
			if reason := unmetDependency(name, wanted, map[string]int16{image.FeatureMetadataVersion: int16(level)}); reason != "" {
				return nil, fmt.Errorf("%s: use a later release version, or omit the feature", reason)
			}
			levels[name] = wanted
		}
	}
	if len(credentials) > 0 && level < image.MV35IV2 {
		return nil, fmt.Errorf("SCRAM credentials require metadata.version %s or later, got %s", image.MV35IV2, level)
	}
	return BootstrapRecords(level, levels, credentials), nil
}

// The transaction name and abort reason that Kafka writes in metadata transaction markers.
const (
	bootstrapTransaction = "Bootstrap records"
	failoverReason       = "Controller failover"
)

// Activate returns the records that a controller appends first when it becomes active (ActivationRecordsGenerator). If the log has no
// metadata.version, these are the bootstrap records, wrapped in a metadata transaction if the level supports transactions. Otherwise there is nothing
// to append, unless the previous controller failed during a metadata transaction (openTransaction). That transaction is aborted; brokers have not
// seen any of it. The markers that begin, end and abort a transaction are for readers of the log: they are appended but not folded into an image.
//
// The ZooKeeper migration state is derived from this controller's own config, as described at migrationAtActivation. The returned note is a message
// for the controller to log.
//
// An error means that the log contradicts its metadata.version, or that the bootstrap records are unusable. In that case the controller cannot become
// active.
func Activate(in Input, bootstrap []record.Message, openTransaction bool) (d Decision, note string, err error) {
	level := in.Image.MetadataVersion()
	fresh := level == 0
	if fresh {
		var err error
		if level, err = bootstrapLevel(bootstrap); err != nil {
			return Decision{}, "", err
		}
		if in.Settings.ZooKeeperMigration {
			if err := CheckMigrationVersion(level); err != nil {
				return Decision{}, "", err
			}
		}
	}
	transactions := level >= image.MV36IV1
	if openTransaction && !transactions {
		return Decision{}, "",
			fmt.Errorf("a metadata transaction is open at offset %d, but %s does not support transactions: the log was not written by Kafka or kvorum",
				in.NextOffset, level)
	}
	var out []record.Message
	if openTransaction {
		reason := failoverReason
		out = append(out, message(&record.AbortTransactionRecord{Reason: &reason}))
	}
	if !fresh {
		state, note, err := migrationAtActivation(in)
		return Decision{Records: append(out, state...), Atomic: true}, note, err
	}
	if transactions {
		name := bootstrapTransaction
		out = append(out, message(&record.BeginTransactionRecord{Name: &name}))
	}
	out = append(out, bootstrap...)
	out = append(out, bootstrapExtras(in, level, bootstrap)...)
	if transactions {
		out = append(out, message(&record.EndTransactionRecord{}))
	}
	return Decision{Records: out, Atomic: !transactions}, "", nil
}

// bootstrapLevel returns the metadata.version that the bootstrap records set.
func bootstrapLevel(bootstrap []record.Message) (image.MetadataVersion, error) {
	level := image.MetadataVersion(bootstrapFeature(bootstrap, image.FeatureMetadataVersion))
	switch {
	case level == 0:
		return 0, fmt.Errorf("none of the %d bootstrap records sets metadata.version: format the metadata directory again", len(bootstrap))
	case level < image.MinMetadataVersion || level > image.MaxMetadataVersion:
		return 0, fmt.Errorf("the bootstrap records set %s, but this controller supports %s to %s: format with a supported release version, or use a different "+
			"kvorum release",
			level, image.MinMetadataVersion, image.MaxMetadataVersion)
	}
	return level, nil
}

func bootstrapFeature(bootstrap []record.Message, name string) int16 {
	for _, m := range bootstrap {
		if f, ok := m.Record.(*record.FeatureLevelRecord); ok && f.Name == name {
			return f.FeatureLevel
		}
	}
	return 0
}

// bootstrapExtras returns the records that the controller adds to the bootstrap records. At 3.x metadata versions, one record states whether the
// cluster will be migrated from ZooKeeper. If ELR is enabled, one record sets the cluster-wide min.insync.replicas, on which the ELR depends.
func bootstrapExtras(in Input, level image.MetadataVersion, bootstrap []record.Message) []record.Message {
	var out []record.Message
	if level >= image.MV36IV1 && level <= image.MV39IV0 {
		state := image.ZkNone
		if in.Settings.ZooKeeperMigration {
			state = image.ZkPreMigration
		}
		out = append(out, message(&record.ZkMigrationStateRecord{ZkMigrationState: state}))
	}
	if bootstrapFeature(bootstrap, image.FeatureELRVersion) > 0 {
		value := "1"
		if n, err := strconv.Atoi(strings.TrimSpace(in.Settings.Static["min.insync.replicas"])); err == nil {
			value = strconv.Itoa(n)
		}
		out = append(out, message(&record.ConfigRecord{ResourceType: int8(image.ResourceBroker), Name: "min.insync.replicas", Value: &value}))
	}
	return out
}
