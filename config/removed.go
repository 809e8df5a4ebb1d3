package config

import (
	"slices"
	"strings"
)

// removed maps the configs that Apache Kafka has removed to a hint about their replacement.
var removed = map[string]string{
	"inter.broker.protocol.version": "it is replaced by metadata.version, which is set when storage is formatted and upgraded with " +
		"kafka-features",
	"log.message.format.version":                     "brokers always write message format 2",
	"log.message.downconversion.enable":              "messages are never down-converted",
	"log.message.timestamp.difference.max.ms":        "use log.message.timestamp.before.max.ms and log.message.timestamp.after.max.ms",
	"broker.id.generation.enable":                    "set node.id",
	"reserved.broker.max.id":                         "set node.id",
	"control.plane.listener.name":                    "use controller.listener.names",
	"controlled.shutdown.max.retries":                "controlled shutdown uses broker heartbeats",
	"controlled.shutdown.retry.backoff.ms":           "controlled shutdown uses broker heartbeats",
	"delegation.token.master.key":                    "use delegation.token.secret.key",
	"eligible.leader.replicas.enable":                "use the feature eligible.leader.replicas.version",
	"leader.imbalance.per.broker.percentage":         "any imbalance triggers a preferred leader election; see leader.imbalance.check.interval.seconds",
	"group.coordinator.new.enable":                   "use group.coordinator.rebalance.protocols",
	"group.share.enable":                             "use group.coordinator.rebalance.protocols",
	"group.share.max.groups":                         "the number of share groups is no longer limited",
	"offsets.commit.required.acks":                   "offset commits always wait for all in-sync replicas",
	"auto.include.jmx.reporter":                      "use metric.reporters",
	"alter.config.policy.kraft.compatibility.enable": "policies are not supported",
	"zookeeper.sync.time.ms":                         "no broker used it",
	"replica.lag.max.messages":                       "use replica.lag.time.max.ms",
	"controller.message.queue.size":                  "brokers fetch metadata from the controllers",
	"log.cleanup.interval.mins":                      "use log.retention.check.interval.ms",
	"metadata.log.segment.min.bytes":                 "kvorum keeps the metadata log in a single store",
}

// removedTopicKeys describes the topic configs that Apache Kafka 4.0 removed but that migrated topics may still have. They have no effect.
// DescribeTopic lists them so that operators can delete them.
var removedTopicKeys = map[string]string{
	"message.format.version":              "Brokers always write message format 2.",
	"message.downconversion.enable":       "Messages are never down-converted.",
	"message.timestamp.difference.max.ms": "Replaced by message.timestamp.before.max.ms and message.timestamp.after.max.ms.",
}

// foreignKeys lists names that are not broker configs but often appear in server.properties. Container images copy every KAFKA_ environment variable
// into the file, including those meant for the JVM or for clients. Apache Kafka ignores unknown configs.
var foreignKeys = []string{
	"heap.opts", "gc.log.opts", "jvm.performance.opts", "opts", "jmx.opts", "jmx.port", "jmx.hostname",
	"log4j.opts", "log4j.loggers", "log4j.root.loglevel", "tools.log4j.loglevel",
	"max.request.size", "max.partition.fetch.bytes", "batch.size", "linger.ms", "buffer.memory", "fetch.min.bytes", "fetch.max.wait.ms",
	"fetch.message.max.bytes", "max.poll.records", "max.poll.interval.ms", "session.timeout.ms", "heartbeat.interval.ms",
}

// foreignPrefixes lists the config prefixes of well-known Java plugins.
var foreignPrefixes = []string{"confluent.", "cruise.control.metrics.", "kafka.csv.metrics.", "metrics.jmx.", "prometheus.metrics.reporter.", "strimzi."}

// foreign reports whether a name in server.properties is meant for other software.
func foreign(name string) bool {
	return slices.Contains(foreignKeys, name) || slices.ContainsFunc(foreignPrefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}

// Removed reports whether name is a server.properties config that existed before Apache Kafka 4.0 and has been removed. If so, it also returns a hint
// about what to do instead.
func Removed(name string) (instead string, ok bool) {
	switch {
	case strings.HasPrefix(name, "zookeeper."):
		return "only a controller that is migrating from ZooKeeper connects to it, and it does not use this config", true
	case strings.HasPrefix(name, "password.encoder."):
		return "it encrypted passwords in ZooKeeper", true
	}
	hint, ok := removed[name]
	return hint, ok
}
