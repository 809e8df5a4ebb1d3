package controller

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/zkmode"
	"kvorum/protocol/errcode"
)

// untilFinalized rejects an action during a migration from ZooKeeper if reason, the result of a check in package zkmode, is not nil. Removals are not
// checked, so that an operator can clean up what an earlier release accepted.
func (in Input) untilFinalized(code errcode.Code, action string, reason error) *errcode.Error {
	if reason == nil || !in.Migrating() {
		return nil
	}
	return errcode.New(code, "Cannot %.200s until the migration from ZooKeeper is finalized, because %s.", action, strings.TrimSuffix(reason.Error(), "."))
}

// checkZooKeeperConfigs rejects a config change that would not survive a rollback to ZooKeeper.
func checkZooKeeperConfigs(in Input, r image.Resource, proposed, current map[string]string) *errcode.Error {
	if !in.Migrating() {
		return nil
	}
	for _, name := range sortedKeys(proposed) {
		if old, ok := current[name]; ok && old == proposed[name] {
			continue
		}
		reason := zkmode.CheckConfig(r, name, proposed[name])
		if reason == nil && r.Type == image.ResourceBroker {
			reason = checkZooKeeperBrokerConfig(in, r, name, proposed)
		}
		if reason != nil {
			return in.untilFinalized(errcode.InvalidConfig, "set "+name, reason)
		}
	}
	reason := zkmode.CheckGrowth(zkmode.ConfigBytes(current), zkmode.ConfigBytes(proposed))
	if reason == nil && r.Type == image.ResourceBroker {
		reason = checkZooKeeperDefaults(in, r, proposed)
	}
	return in.untilFinalized(errcode.InvalidConfig, "change these configs", reason)
}

// checkZooKeeperBrokerConfig checks one dynamic broker config. Controllers normally leave that to the forwarding broker, but brokers in ZooKeeper mode
// apply the stored configs before they start.
func checkZooKeeperBrokerConfig(in Input, r image.Resource, name string, proposed map[string]string) error {
	k, clusterWide := config.Lookup(config.ScopeCluster, name)
	switch {
	case zkmode.IsPassword(name) && strings.TrimSpace(in.Settings.Static["password.encoder.secret"]) == "":
		return errors.New("ZooKeeper stores passwords only encrypted, and the controller has no password.encoder.secret")
	case clusterWide && config.HasPlaceholder(proposed[name]) && proposed["config.providers"] == "":
		return errors.New("brokers in ZooKeeper mode resolve this placeholder only if config.providers is a dynamic config of the same resource")
	case in.Caller.Forwarded:
		return nil
	case !clusterWide || k.Name != name || slices.Contains(resolvedByBrokers, name):
		return errors.New("only a broker can check that it would start with this value: send the request to a broker")
	}
	return config.ValidateBroker(configScope(r), map[string]string{name: proposed[name]})
}

// resolvedByBrokers lists the cluster-wide configs that name Java classes or hosts.
var resolvedByBrokers = []string{"metric.reporters", "config.providers", "max.connections.per.ip.overrides"}

// checkZooKeeperDefaults checks the dynamic configs that each affected broker would have, taken together.
func checkZooKeeperDefaults(in Input, r image.Resource, proposed map[string]string) error {
	applied := func(values map[string]string) map[string]string {
		values = maps.Clone(values)
		maps.DeleteFunc(values, func(name, value string) bool {
			return config.ValidateBroker(config.ScopeBroker, map[string]string{name: value}) != nil
		})
		return values
	}
	stored := func(name string) map[string]string {
		return applied(configValues(in.Image, image.Resource{Type: image.ResourceBroker, Name: name}))
	}
	cluster, changed := stored(""), applied(proposed)
	for b := range in.Image.Brokers() {
		id := strconv.Itoa(int(b.ID))
		now := config.Layers{Broker: stored(id), Cluster: cluster, Static: in.Settings.Static}
		next := now
		switch r.Name {
		case "":
			next.Cluster = changed
		case id:
			next.Broker = changed
		default:
			continue
		}
		var err error
		if config.ValidateTopic(nil, now) == nil { // Kafka 3.9 forwards log defaults that it rejects at its next start.
			err = config.ValidateTopic(nil, next)
		}
		if !in.Caller.Forwarded {
			err = cmp.Or(err, config.ValidateRunning(now, next))
		}
		if err != nil {
			return fmt.Errorf("broker %s could not apply them in ZooKeeper mode: %w", id, err)
		}
	}
	return nil
}

// checkZooKeeperAssignment rejects new partitions that do not fit in the znode of their topic. The topic is nil if it is being created.
func checkZooKeeperAssignment(in Input, topic *image.Topic, added [][]kafka.BrokerID) *errcode.Error {
	if !in.Migrating() {
		return nil
	}
	before, first := 0, 0
	if topic != nil {
		first = topic.PartitionCount()
		for id, p := range topic.Partitions() {
			before += zkmode.PartitionBytes(id, p.Replicas)
		}
	}
	after := before
	for i, replicas := range added {
		after += zkmode.PartitionBytes(kafka.PartitionID(first+i), replicas)
	}
	return in.untilFinalized(errcode.InvalidPartitions, fmt.Sprintf("give a topic %d partitions", first+len(added)), zkmode.CheckGrowth(before, after))
}

// aclZNodes tracks the sizes of the ACL znodes during one request. The keys have only the resource fields set.
type aclZNodes struct{ bytes map[image.ACL]int }

// add counts a new ACL, or rejects it if it would not survive a rollback to ZooKeeper.
func (z *aclZNodes) add(in Input, acl *image.ACL) *errcode.Error {
	if !in.Migrating() {
		return nil
	}
	resource := func(a *image.ACL) image.ACL {
		return image.ACL{ResourceType: a.ResourceType, PatternType: a.PatternType, ResourceName: a.ResourceName}
	}
	if z.bytes == nil {
		z.bytes = map[image.ACL]int{}
		for a := range in.Image.ACLs() {
			z.bytes[resource(a)] += zkmode.ACLBytes(a)
		}
	}
	before := z.bytes[resource(acl)]
	after := before + zkmode.ACLBytes(acl)
	if reason := cmp.Or(zkmode.CheckACL(acl), zkmode.CheckGrowth(before, after)); reason != nil {
		return in.untilFinalized(errcode.InvalidRequest, "create this ACL", reason)
	}
	z.bytes[resource(acl)] = after
	return nil
}
