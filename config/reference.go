package config

import (
	"fmt"
	"strings"
)

//go:generate go test -run TestReferenceIsCurrent -update .

// sections lists the sections of the configuration reference, in order.
var sections = []struct {
	title, intro string
	keys         []Key
}{
	{"Node and controller quorum", "", identityKeys},
	{"kvorum-specific configs", "These configs have no Apache Kafka equivalent. They cover Raft, failover, disk space, topic restore, metrics and the console.",
		kvorumKeys},
	{"Metrics listener security", "", metricsKeys},
	{"Listeners and connection limits", "", networkKeys},
	{"Metadata log and controller", "", metadataKeys},
	{"Log directories and topic defaults", "", logKeys},
	{"Authorization and ACLs", "See [ACLs](../operate/acls.md).", authorizerKeys},
	{"Delegation tokens", "", tokenKeys},
	{"Audit log", "See [Audit log](../operate/audit.md).", auditKeys},
	{"SASL authentication", "See [Security](../operate/security.md).", saslKeys},
	{"OAuth authentication (SASL/OAUTHBEARER)", "", oauthKeys},
	{"TLS", "See [Security](../operate/security.md).", tlsKeys},
	{"Replication", "", replicaKeys},
	{"Groups and transactions", "", coordinatorKeys},
	{"Balancer", "See [Balancer](../operate/balancer.md).", balancerKeys},
	{"Quotas, metrics reporters and plugins", "", quotaKeys},
	{"Client telemetry", "See [Client telemetry](../operate/client-telemetry.md).", telemetryKeys},
	{"Tiered storage", "See [Tiered storage](../operate/tiered-storage.md).", remoteKeys},
	{"Tiered storage plugin configs", "kvorum applies these configs of Aiven's plugin and of Apache Kafka's metadata manager. They can be combined with " +
		"`kvorum.remote.storage.url`, except for the backend class, root, bucket name and key prefix. DescribeConfigs hides their values. Other configs with " +
		"these prefixes, such as the plugin's caches and metrics, are ignored with a warning. " +
		"An unknown encryption config is rejected unless encryption is enabled.", pluginKeys},
	{"ZooKeeper migration", "These configs apply to controllers during a [migration from ZooKeeper](../migrate/zookeeper.md). " +
		"A broker-only node rejects `zookeeper.connect` and ignores the connection settings.", zookeeperKeys},
	{"Topic configs", "Set these when you create a topic, or with `kafka-configs --entity-type topics`. " +
		"An unset topic config takes its value from the node config in the last column.", topicKeys},
	{"Group configs", "Set these with `kafka-configs --entity-type groups`.", groupKeys},
	{"Client metrics subscription configs", "Set these with `kafka-configs --entity-type client-metrics`.", clientMetricsKeys},
}

const referenceHead = `# Configuration reference

<!-- Generated from the registry in config/ by "go generate ./config". Edit the registry, not this page. -->

` + "`kvorum server --config server.properties`" + ` accepts Apache Kafka's configs. An unknown config is a startup error that suggests the closest
known name. If a config is set twice, the last line wins, as in Apache Kafka. The node logs duplicate and ignored configs at startup. The ignored
configs include those that Apache Kafka 4 removed, the configs of well-known Java plugins, and the JVM options that container images add.

You can also set a config with ` + "`--override`" + ` or with an environment variable: ` + "`KAFKA_NUM_PARTITIONS` sets `num.partitions`" + `.
To read values from other files or variables, use [config providers](../operate/cluster.md#config-providers).

## Config status

| Status | Meaning |
|---|---|
| supported | kvorum applies the config. If the description says "Applies to brokers", a controller-only node validates the value but does not use it. |
| ignored | kvorum validates the value, logs a warning and does not use it. The config tunes something that kvorum does not have, such as a thread pool. |
| rejected | kvorum lacks the feature, and ignoring it would affect security, durability or results. A node starts only with the default value. |

## Dynamic configs

The *Dynamic* column shows which configs you can update without a restart, using ` + "`kafka-configs --entity-type brokers`" + ` or
` + "`kvorum cluster config set`" + `. *cluster* means cluster-wide or per broker, and *broker* means per broker only. As in Apache Kafka, brokers
reject updates of other configs. Changing listeners, config providers, or TLS and SASL configs other than a listener's keystore, truststore and JAAS
config also requires a restart.

A per-broker value overrides a cluster-wide value, which overrides server.properties, which overrides the default. A broker logs updates of ignored
configs. If a stored value is invalid, which can happen in a cluster migrated from Apache Kafka, the broker ignores it and logs a warning.
`

// Reference returns the contents of docs/reference/configuration.md.
func Reference() string {
	var b strings.Builder
	b.WriteString(referenceHead)
	for _, s := range sections {
		fmt.Fprintf(&b, "\n## %s\n", s.title)
		if s.intro != "" {
			fmt.Fprintf(&b, "\n%s\n", s.intro)
		}
		b.WriteByte('\n')
		node := s.keys[0].Scopes&ScopeNode != 0
		if node {
			b.WriteString("| Config | Type | Default | Valid values | Status | Dynamic | Description |\n|---|---|---|---|---|---|---|\n")
		} else {
			b.WriteString("| Config | Type | Default | Valid values | Description | Node default |\n|---|---|---|---|---|---|\n")
		}
		for i := range s.keys {
			if !s.keys[i].Internal || &s.keys[0] == &zookeeperKeys[0] {
				writeRow(&b, &s.keys[i], node)
			}
		}
	}
	return b.String()
}

// statusNotes holds the details that a config's status does not convey. The reference appends them to the description.
var statusNotes = map[Effect]string{
	OnBroker:         "Applies to brokers.",
	RejectedOnBroker: "Rejected on brokers unless it has the default value; a controller-only node ignores it.",
	Rejected:         "Rejected unless it has the default value.",
}

func writeRow(b *strings.Builder, k *Key, node bool) {
	valid := ""
	if k.Valid != nil {
		valid = k.Valid.String()
	}
	cells := []string{"`" + k.Name + "`", strings.ToLower(k.Type.String()), defaultCell(k.Default), valid}
	if node {
		dynamic := ""
		switch {
		case k.Scopes&ScopeCluster != 0:
			dynamic = "cluster"
		case k.Scopes&ScopeBroker != 0:
			dynamic = "broker"
		}
		doc := k.Doc
		if note := statusNotes[k.Effect]; note != "" {
			doc += " " + note
		}
		if k.Instead != "" {
			doc += " Use " + k.Instead + " instead."
		}
		cells = append(cells, k.Effect.String(), dynamic, doc)
	} else {
		var names []string
		for _, f := range k.Fallback {
			names = append(names, "`"+f.Name+"`")
		}
		cells = append(cells, k.Description(), strings.Join(names, ", "))
	}
	for i, cell := range cells {
		cells[i] = strings.ReplaceAll(cell, "|", `\|`)
	}
	b.WriteString("| " + strings.Join(cells, " | ") + " |\n")
}

func defaultCell(d Default) string {
	switch {
	case d.Required():
		return "*required*"
	case !d.Set():
		return "*none*"
	case d.Text == "":
		return "*empty*"
	default:
		return "`" + d.Text + "`"
	}
}
