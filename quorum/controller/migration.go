package controller

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol/errcode"
)

// The range of metadata versions at which ZooKeeper-mode brokers can be migrated. From 3.7-IV0, controllers report that they are ready for a
// migration. (Apache Kafka supports migration from 3.6-IV1, and its controllers query each other below 3.7-IV0.) After 3.9-IV0 there are no
// ZooKeeper-mode brokers.
const (
	minMigrationVersion = image.MV37IV0
	maxMigrationVersion = image.MV39IV0
)

// CheckMigrationVersion returns an error unless a cluster formatted at the given metadata.version can migrate brokers from ZooKeeper. The brokers'
// inter.broker.protocol.version must equal that version, because a ZooKeeper-mode broker registers with support for only that one level.
func CheckMigrationVersion(level image.MetadataVersion) error {
	if level >= minMigrationVersion && level <= maxMigrationVersion {
		return nil
	}
	return fmt.Errorf("zookeeper.metadata.migration.enable: metadata.version %s does not support migration from ZooKeeper, which requires %s to %s: format "+
		"the controllers with the release that matches the brokers' inter.broker.protocol.version (--release-version 3.9)",
		level, minMigrationVersion, maxMigrationVersion)
}

// migrationAtActivation returns the change to the migration state when a controller becomes active on an existing log (ActivationRecordsGenerator).
// The returned note is a message for the operator.
//
// Apache Kafka finalizes the migration as soon as the config is removed, even if some brokers are still in ZooKeeper mode, and those brokers then
// receive no more updates. Here the migration continues until no such broker remains.
func migrationAtActivation(in Input) (records []record.Message, note string, err error) {
	enabled := in.Settings.ZooKeeperMigration
	switch state := in.Image.ZkMigrationState(); {
	case state == image.ZkNone && enabled:
		return nil, "", fmt.Errorf("zookeeper.metadata.migration.enable=true, but this cluster was formatted without it and has never used ZooKeeper, or its " +
			"migration was rolled back: remove the config, or format the controllers again")
	case state == image.ZkPreMigration && !enabled:
		return nil, "this cluster is waiting for a migration from ZooKeeper and accepts no metadata changes until then: set " +
			"zookeeper.metadata.migration.enable=true and zookeeper.connect on every controller", nil
	case state == image.ZkMigration && !enabled:
		if left := zooKeeperBrokers(in.Image); len(left) > 0 {
			return nil, fmt.Sprintf("cannot finalize the migration from ZooKeeper: %s still in ZooKeeper mode and will receive no updates from this controller; set "+
				"zookeeper.metadata.migration.enable=true again, restart the controllers, and then restart those brokers in KRaft mode, or unregister them if they no "+
				"longer exist", brokerListPhrase(left)), nil
		}
		return []record.Message{message(&record.ZkMigrationStateRecord{ZkMigrationState: image.ZkPostMigration})},
			"finalizing the migration from ZooKeeper because zookeeper.metadata.migration.enable is not set", nil
	case state == image.ZkPostMigration && enabled:
		return nil, "the migration from ZooKeeper is complete: zookeeper.metadata.migration.enable has no effect; remove it", nil
	}
	return nil, "", nil
}

// zooKeeperBrokers returns the brokers that are registered in ZooKeeper mode.
func zooKeeperBrokers(img *image.Image) (out []*image.Broker) {
	for b := range img.Brokers() {
		if b.IsMigratingZkBroker {
			out = append(out, b)
		}
	}
	return out
}

func brokerListPhrase(list []*image.Broker) string {
	const maxListed = 20
	var ids []string
	for _, b := range list[:min(maxListed, len(list))] {
		ids = append(ids, fmt.Sprint(b.ID))
	}
	switch {
	case len(list) > maxListed:
		return fmt.Sprintf("%d brokers are", len(list))
	case len(list) == 1:
		return "broker " + ids[0] + " is"
	}
	return "brokers " + strings.Join(ids, ", ") + " are"
}

// checkMode returns an error unless a broker may register in its mode (ClusterControlManager.registerBroker). Before the metadata is copied, only
// ZooKeeper mode is allowed. During the migration both modes are allowed, and otherwise only KRaft mode. Rejecting ZooKeeper mode after the migration
// is specific to kvorum: no controller would send control requests to such a broker.
func checkMode(in Input, req *kmsg.BrokerRegistrationRequest) *errcode.Error {
	state := in.Image.ZkMigrationState()
	if !req.IsMigratingZkBroker {
		if state == image.ZkPreMigration {
			return errcode.New(errcode.BrokerIDNotRegistered,
				"Controller is in pre-migration mode and cannot register KRaft brokers until the metadata migration is complete.")
		}
		return nil
	}
	if !in.Settings.ZooKeeperMigration || state != image.ZkPreMigration && state != image.ZkMigration {
		return errcode.New(errcode.BrokerIDNotRegistered, "Controller does not support registering ZK brokers.")
	}
	for i := range req.Listeners {
		if req.Listeners[i].Name == in.Settings.InterBrokerListener {
			return nil
		}
	}
	return errcode.New(errcode.InvalidRegistration, "Broker does not have the current inter.broker.listener %s", in.Settings.InterBrokerListener)
}

// ReconcileCopiedPartitions finishes the work that the ZooKeeper controller left undone when it was replaced, because no later event would trigger it:
//   - A broker that failed just before the copy is still in the copied ISRs, because fencing it found no partitions yet. A fenced broker with a session
//     may have only just registered, so it keeps its partitions until the session expires.
//   - A reassignment whose new replicas are already in sync is not complete.
//
// If more is true, the caller should call it again once the records are folded. The decision is not atomic.
func ReconcileCopiedPartitions(in Input) (d Decision, more bool) {
	if in.Image.ZkMigrationState() != image.ZkMigration {
		return Decision{}, false
	}
	pass := newPartitionPass(in)
	for b := range in.Image.Brokers() {
		if b.IsMigratingZkBroker && b.Fenced && !in.Sessions.Valid(b.ID, b.Epoch, in.NowMs, in.Settings.SessionTimeoutMs) {
			if pass.update(removing(b.ID), b.ID, inISR(b.ID)); len(pass.records) > 0 {
				return pass.decision(), true
			}
		}
	}
	pass.update(noUpdate, kafka.NoLeader, func(p *image.Partition) bool {
		if len(p.Adding)+len(p.Removing) == 0 {
			return false
		}
		// A copied ISR can name a broker that has since crashed. Completing the reassignment onto that broker could delete the only live replica.
		active := pass.leaderAcceptor(p, noUpdate)
		return !slices.ContainsFunc(without(p.Replicas, p.Removing), func(id kafka.BrokerID) bool { return !active(id) || !slices.Contains(p.ISR, id) })
	})
	return pass.decision(), false
}

// Migrating reports whether ZooKeeper still has a copy of the metadata, or controls the brokers.
func (in Input) Migrating() bool {
	state := in.Image.ZkMigrationState()
	return state == image.ZkMigration || state == image.ZkPreMigration || state == image.ZkNone && in.Settings.ZooKeeperMigration
}
