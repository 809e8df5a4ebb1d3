package zkmode

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"kvorum/config"
	"kvorum/config/configdef"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
)

// topicConfigs lists the topic configs that both kvorum and Kafka 3.9 have. The lists name what is supported, so that a config that kvorum adds later
// is rejected without a change here.
var topicConfigs = []string{
	"cleanup.policy", "compression.gzip.level", "compression.lz4.level", "compression.type", "compression.zstd.level", "delete.retention.ms",
	"file.delete.delay.ms", "flush.messages", "flush.ms", "follower.replication.throttled.replicas", "index.interval.bytes",
	"leader.replication.throttled.replicas", "local.retention.bytes", "local.retention.ms", "max.compaction.lag.ms", "max.message.bytes",
	"message.timestamp.after.max.ms", "message.timestamp.before.max.ms", "message.timestamp.type", "min.cleanable.dirty.ratio", "min.compaction.lag.ms",
	"min.insync.replicas", "preallocate", "remote.log.copy.disable", "remote.log.delete.on.disable", "remote.storage.enable", "retention.bytes",
	"retention.ms", "segment.bytes", "segment.index.bytes", "segment.jitter.ms", "segment.ms", "unclean.leader.election.enable",
}

// brokerConfigs lists the dynamic broker configs of Kafka 3.9, apart from throttleRates, the defaults of topicConfigs, and the TLS and SASL configs.
var brokerConfigs = []string{
	"background.threads", "config.providers", "listener.security.protocol.map", "listeners", "log.cleaner.backoff.ms", "log.cleaner.dedupe.buffer.size",
	"log.cleaner.io.buffer.load.factor", "log.cleaner.io.buffer.size", "log.cleaner.io.max.bytes.per.second", "log.cleaner.threads",
	"max.connection.creation.rate", "max.connections", "max.connections.per.ip", "max.connections.per.ip.overrides", "metric.reporters", "num.io.threads",
	"num.network.threads", "num.recovery.threads.per.data.dir", "num.replica.fetchers", "principal.builder.class", "producer.id.expiration.ms",
	"remote.fetch.max.wait.ms", "remote.log.index.file.cache.total.size.bytes", "remote.log.manager.copy.max.bytes.per.second",
	"remote.log.manager.fetch.max.bytes.per.second", "transaction.partition.verification.enable",
}

var throttleRates = []string{"leader.replication.throttled.rate", "follower.replication.throttled.rate", "replica.alter.log.dirs.io.max.bytes.per.second"}

// passwordKeys lists the dynamic broker configs of type password, whose values are encrypted in ZooKeeper
// (DynamicBrokerConfig.DynamicPasswordConfigs). They are matched by suffix because a name may have a "listener.name.X." prefix.
var passwordKeys = []string{
	"ssl.keystore.password", "ssl.key.password", "ssl.truststore.password", "ssl.keystore.key",
	"ssl.keystore.certificate.chain", "ssl.truststore.certificates", "sasl.jaas.config",
}

// timeIndexEntryBytes is the smallest index with which Apache Kafka can open a segment, although its validation allows 4 bytes.
const timeIndexEntryBytes = 12

// IsPassword reports whether a broker config is a password.
func IsPassword(key string) bool {
	return slices.ContainsFunc(passwordKeys, func(end string) bool { return strings.HasSuffix(key, end) })
}

// CheckResource returns an error if the configs of a resource have no znode.
func CheckResource(r image.Resource) error {
	if r.Type != image.ResourceTopic && r.Type != image.ResourceBroker {
		return errors.New("ZooKeeper stores only the configs of topics and brokers")
	}
	// A broker fails to start on the escaped form of "+1", and replaces the configs of broker 1 with the configs of "01".
	if id, err := strconv.Atoi(r.Name); r.Type == image.ResourceBroker && err == nil && strconv.Itoa(id) != r.Name {
		return fmt.Errorf("brokers in ZooKeeper mode need the broker ID %.40q written as %d", r.Name, id)
	}
	return nil
}

// CheckConfig returns an error if brokers in ZooKeeper mode would fail on a config or would not apply it. It accepts the names that kvorum does not
// know, because they belong to plugins or to Kafka 3.9 alone.
func CheckConfig(r image.Resource, name, value string) error {
	_, unreadable := ConfigText(r.Type, name, value)
	if err := cmp.Or(CheckResource(r), unreadable); err != nil {
		return err
	}
	if !supported(r.Type, name) {
		return errors.New("brokers in ZooKeeper mode do not support this config")
	}
	return nil
}

// Caveats lists the configs of an image that ZooKeeper can store, but that brokers in ZooKeeper mode ignore or need other configs for.
func Caveats(im *image.Image) (out []string) {
	for c := range im.Configs() {
		if CheckResource(c.Resource) != nil {
			continue
		}
		owner, values := "topic "+c.Resource.Name, c.Values()
		if c.Resource.Type == image.ResourceBroker {
			owner = "broker " + cmp.Or(c.Resource.Name, "defaults")
		} else if kafka.EnablesTiering(values[kafka.TieringConfig]) {
			out = append(out, "tiered storage of "+owner+": brokers fail to start without remote.log.storage.system.enable=true and a plugin")
		}
		for _, name := range slices.Sorted(maps.Keys(values)) {
			if !supported(c.Resource.Type, name) {
				out = append(out, fmt.Sprintf("%.200q of %s: brokers in ZooKeeper mode ignore this config", name, owner))
			}
		}
	}
	slices.Sort(out)
	return out
}

func supported(kind image.ResourceType, name string) bool {
	if kind == image.ResourceTopic {
		_, known := config.Lookup(config.ScopeTopic, name)
		return !known || slices.Contains(topicConfigs, name)
	}
	k, known := config.Lookup(config.ScopeBroker|config.ScopeCluster, name)
	if !known || strings.HasPrefix(k.Name, "ssl.") || strings.HasPrefix(k.Name, "sasl.") {
		return true
	}
	return slices.Contains(brokerConfigs, k.Name) || slices.Contains(throttleRates, k.Name) || slices.ContainsFunc(topicConfigs, func(name string) bool {
		topic, _ := config.Lookup(config.ScopeTopic, name)
		return len(topic.Fallback) > 0 && topic.Fallback[0].Name == k.Name
	})
}

// ConfigText returns the text to store in ZooKeeper for a config, or an error if brokers cannot use the value in any form. The config
// handlers parse throttles more strictly than the validation does. Signs and leading zeros are preserved, because they mark the owner of a throttle.
func ConfigText(kind image.ResourceType, name, value string) (string, error) {
	if err := checkText(name, value); err != nil {
		return "", err
	}
	trimmed := strings.TrimFunc(value, configdef.IsJavaSpace)
	switch {
	case kind == image.ResourceBroker && slices.Contains(throttleRates, name):
		if _, err := strconv.ParseInt(trimmed, 10, 64); err != nil {
			return "", errors.New("brokers in ZooKeeper mode read this config only as a literal integer")
		}
		return trimmed, nil
	case kind == image.ResourceTopic && name == "segment.index.bytes", kind == image.ResourceBroker && name == "log.index.size.max.bytes":
		if size, err := strconv.Atoi(trimmed); err == nil && size < timeIndexEntryBytes {
			return "", fmt.Errorf("brokers in ZooKeeper mode need an index of at least %d bytes", timeIndexEntryBytes)
		}
	case kind != image.ResourceTopic:
	case name == "leader.replication.throttled.replicas", name == "follower.replication.throttled.replicas":
		return throttledReplicas(trimmed)
	case (name == "remote.log.copy.disable" || name == "remote.log.delete.on.disable") && strings.EqualFold(trimmed, "true"):
		return "", errors.New("brokers in ZooKeeper mode fail to start if this config is true")
	}
	return value, nil
}

// throttledReplicas returns a list of throttled replicas without white space and empty entries.
func throttledReplicas(list string) (string, error) {
	entries := slices.DeleteFunc(configdef.SplitList(list), func(entry string) bool { return entry == "" })
	if list = strings.Join(entries, ","); list == "*" {
		return list, nil
	}
	for _, entry := range entries {
		partition, broker, _ := strings.Cut(entry, ":")
		for _, number := range []string{partition, broker} {
			if _, err := strconv.ParseUint(number, 10, 31); err != nil {
				return "", errors.New("brokers in ZooKeeper mode fail to start unless each entry is PARTITION:BROKER with 32-bit integers")
			}
		}
	}
	return list, nil
}
