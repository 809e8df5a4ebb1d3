package config

import (
	"fmt"
	"strings"
)

//go:generate go test -run TestReferenceIsCurrent -update .

// sections of the reference, in its order.
var sections = []struct {
	title, intro string
	keys         []Key
}{
	{"This node and its quorum", "", identityKeys},
	{"kvorum's own keys", "What Kafka has no key for.", kvorumKeys},
	{"Who may read metrics", "", metricsKeys},
	{"Listeners, connections and limits", "", networkKeys},
	{"Metadata log and controller", "", metadataKeys},
	{"Data directories and the defaults of topics", "", logKeys},
	{"Who may do what", "See [security.md](security.md).", authorizerKeys},
	{"Delegation tokens", "", tokenKeys},
	{"Who did what", "See [audit.md](audit.md).", auditKeys},
	{"Logins (SASL)", "", saslKeys},
	{"Logins by an OAuth provider", "", oauthKeys},
	{"TLS", "", tlsKeys},
	{"Replication", "", replicaKeys},
	{"Groups and transactions", "", coordinatorKeys},
	{"Quotas, metrics, plug-ins", "", quotaKeys},
	{"Remote storage", "", remoteKeys},
	{"Leaving ZooKeeper", "For the controllers of a cluster that leaves ZooKeeper; see [migration.md](migration.md). A broker refuses all of them.",
		zookeeperKeys},
	{"Keys of topics", "Set when a topic is created or with `kafka-configs --entity-type topics`. " +
		"A key that is not set has the value of the node key in the last column.", topicKeys},
	{"Keys of groups", "Set with `kafka-configs --entity-type groups`.", groupKeys},
	{"Keys of client metrics subscriptions", "Set with `kafka-configs --entity-type client-metrics`.", clientMetricsKeys},
}

const referenceHead = `# Configuration

<!-- Written from the registry in config/ by "go generate ./config"; change the rows there. -->

` + "`kvorum server --config server.properties`" + ` takes Kafka's keys. An unknown key is an error that names the nearest known one, and so is
a key that asks for something that this release does not do. Where a key is set twice the last line holds, as in Apache Kafka. The log names such
keys, those that Kafka 4 no longer has, keys of plug-ins for Java, and those that container images write for it.

A variable sets a key as well, and so does ` + "`--override`" + `: num.partitions is ` + "`KAFKA_NUM_PARTITIONS`" + `
([all about them](run.md#settings-from-outside-the-file)).

The column *here* says what a key of server.properties does:

| here | meaning |
|---|---|
| in effect | as in Kafka |
| brokers only | a controller reads and checks the key, and has nothing to apply it to |
| accepted | no effect: the key sizes something that kvorum does not have, or tunes a protocol that this release does not serve |
| refused unless default | a node with another value does not start |
| refused on brokers unless default | the same for a broker; a controller follows the key as Apache's does |

The column *dynamic* says which keys can be changed at run time as well, with ` + "`kafka-configs --entity-type brokers`" + ` or
` + "`kvorum cluster config set`" + `: *cluster* for all brokers or one, *broker* for one only. A change of another key is refused, as by Apache's broker.
A running broker follows these keys, and names in its log those that are *accepted* only. A value for one broker goes before one for all
brokers, that before the file, and that before the default. A stored value that no broker can use, as clusters of Apache's may have, is
ignored with a warning.
`

// Reference is the text of docs/reference/configuration.md.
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
			b.WriteString("| key | type | default | valid | here | dynamic | what it is |\n|---|---|---|---|---|---|---|\n")
		} else {
			b.WriteString("| key | type | default | valid | what it is | falls back to |\n|---|---|---|---|---|---|\n")
		}
		for i := range s.keys {
			if !s.keys[i].Internal || &s.keys[0] == &zookeeperKeys[0] {
				writeRow(&b, &s.keys[i], node)
			}
		}
	}
	return b.String()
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
		if k.Instead != "" {
			doc += " Use " + k.Instead + "."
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
