package config

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
)

// Configs from Apache Kafka's sample files and from common container images. The test combines them into server.properties files.
var (
	sampleSizes = map[string]string{
		"num.network.threads": "3", "num.io.threads": "8", "socket.send.buffer.bytes": "102400", "socket.receive.buffer.bytes": "102400",
		"socket.request.max.bytes": "104857600", "num.partitions": "1", "num.recovery.threads.per.data.dir": "1", "log.retention.hours": "168",
		"log.segment.bytes": "1073741824", "log.retention.check.interval.ms": "300000", "log.dirs": "/var/lib/kafka",
		"offsets.topic.replication.factor": "1", "transaction.state.log.replication.factor": "1", "transaction.state.log.min.isr": "1",
		"share.coordinator.state.topic.replication.factor": "1", "share.coordinator.state.topic.min.isr": "1",
	}
	sampleCombined = map[string]string{
		"process.roles": "broker,controller", "node.id": "1", "controller.quorum.bootstrap.servers": "localhost:9093",
		"listeners": "PLAINTEXT://:9092,CONTROLLER://:9093", "advertised.listeners": "PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093",
		"inter.broker.listener.name": "PLAINTEXT", "controller.listener.names": "CONTROLLER",
		"listener.security.protocol.map": "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL",
	}
	sampleBroker = map[string]string{
		"process.roles": "broker", "node.id": "2", "controller.quorum.bootstrap.servers": "localhost:9093", "listeners": "PLAINTEXT://localhost:9092",
		"inter.broker.listener.name": "PLAINTEXT", "advertised.listeners": "PLAINTEXT://localhost:9092", "controller.listener.names": "CONTROLLER",
	}
	sampleController = map[string]string{
		"process.roles": "controller", "node.id": "1", "controller.quorum.bootstrap.servers": "localhost:9093",
		"listeners": "CONTROLLER://:9093", "advertised.listeners": "CONTROLLER://localhost:9093", "controller.listener.names": "CONTROLLER",
	}
	// From an image that turns every variable into a config. It has Compose host names and JVM options.
	sampleCompose = map[string]string{
		"listeners": "PLAINTEXT://broker:29092,CONTROLLER://broker:29093,PLAINTEXT_HOST://0.0.0.0:9092", "controller.quorum.voters": "1@broker:29093",
		"advertised.listeners": "PLAINTEXT://broker:29092,PLAINTEXT_HOST://localhost:9092", "group.initial.rebalance.delay.ms": "0",
		"listener.security.protocol.map": "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT",
		"jmx.port":                       "9101", "jmx.hostname": "localhost", "heap.opts": "-Xmx1g", "log4j.opts": "-D", "log4j.root.loglevel": "WARN",
		"confluent.support.metrics.enable": "false", "confluent.license.topic.replication.factor": "1", "auto.create.topics.enable": "true",
	}
	// From an image that sets the SASL mechanisms even if no listener uses SASL.
	sampleMechanisms = map[string]string{
		"listeners": "PLAINTEXT://:9092,CONTROLLER://:9093", "advertised.listeners": "PLAINTEXT://:9092", "controller.quorum.voters": "1@kafka:9093",
		"sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512", "broker.id": "1", "max.request.size": "1048576", "max.partition.fetch.bytes": "1048576",
		"listener.name.plaintext.max.connections": "100",
	}
	// From a Kubernetes operator. The internal listeners use TLS, and config providers supply values.
	sampleOperator = map[string]string{
		"listeners":                      "CONTROLPLANE-9090://0.0.0.0:9090,REPLICATION-9091://0.0.0.0:9091,PLAIN-9092://0.0.0.0:9092",
		"controller.listener.names":      "CONTROLPLANE-9090",
		"advertised.listeners":           "CONTROLPLANE-9090://k-0.k.svc:9090,REPLICATION-9091://k-0.k.svc:9091,PLAIN-9092://k-0.k.svc:9092",
		"listener.security.protocol.map": "CONTROLPLANE-9090:SSL,REPLICATION-9091:SSL,PLAIN-9092:PLAINTEXT", "inter.broker.listener.name": "REPLICATION-9091",
		"sasl.enabled.mechanisms": "", "ssl.endpoint.identification.algorithm": "HTTPS", "config.providers": "secrets",
		"listener.name.replication-9091.ssl.keystore.type": "PEM", "broker.rack": "${dir:/opt/kafka/init:rack.id}",
		"config.providers.secrets.class": "io.example.Secrets",
	}
)

// TestWellKnownFilesStartANode checks that each file is either accepted or rejected with an actionable error for the offending line.
func TestWellKnownFilesStartANode(t *testing.T) {
	for _, c := range []struct {
		name  string
		parts []map[string]string
		want  []string // substrings of the error; empty if the file is accepted
	}{
		{"Apache Kafka combined node", []map[string]string{sampleSizes, sampleCombined}, nil},
		{"Apache Kafka broker", []map[string]string{sampleSizes, sampleBroker}, nil},
		{"Apache Kafka controller", []map[string]string{sampleSizes, sampleController}, nil},
		{"Apache Kafka broker before 4.0", []map[string]string{sampleSizes, {"broker.id": "0", "zookeeper.connect": "localhost:2181",
			"zookeeper.connection.timeout.ms": "18000", "group.initial.rebalance.delay.ms": "0"}},
			[]string{"zookeeper.connect: kvorum brokers do not support ZooKeeper mode"}},
		{"Compose file", []map[string]string{sampleSizes, sampleCombined, sampleCompose}, nil},
		{"mechanisms without SASL", []map[string]string{sampleSizes, sampleCombined, sampleMechanisms}, nil},
		{"tuned sockets", []map[string]string{sampleCombined, {"socket.send.buffer.bytes": "1048576",
			"socket.receive.buffer.bytes": "1048576", "socket.request.max.bytes": "209715200", "queued.max.requests": "1000"}}, nil},
		{"Kubernetes operator", []map[string]string{sampleSizes, sampleCombined, sampleOperator}, []string{
			"config.providers.secrets.class: kvorum cannot load Java classes; the built-in providers are org.apache.kafka.common.config.provider.FileConfigProvider,",
		}},
		{"SASL", []map[string]string{sampleCombined, {"listener.security.protocol.map": "CONTROLLER:PLAINTEXT,PLAINTEXT:SASL_PLAINTEXT"}},
			[]string{"listener PLAINTEXT: GSSAPI (Kerberos) needs a keytab and a principal; set sasl.enabled.mechanisms to another mechanism"}},
		{"unresolved host placeholder", []map[string]string{sampleCombined, {"advertised.listeners": "PLAINTEXT://${KAFKA_HOST}:9092"}},
			[]string{"line 1: advertised.listeners: \"${KAFKA_HOST}:9092\" contains an unresolved placeholder"}},
	} {
		all := map[string]string{}
		for _, part := range c.parts {
			maps.Copy(all, part)
		}
		var text strings.Builder
		for _, name := range slices.Sorted(maps.Keys(all)) {
			fmt.Fprintf(&text, "%s=%s\n", name, all[name])
		}
		_, err := parseNode(t, text.String())
		if len(c.want) == 0 && err != nil {
			t.Errorf("%s was rejected: %v", c.name, err)
		}
		for _, want := range c.want {
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: got %v, want an error that contains %q", c.name, err, want)
			}
		}
	}
}

// TestControllerAdvertisedAddress checks that a controller advertises its address from controller.quorum.voters unless its own configs specify one.
func TestControllerAdvertisedAddress(t *testing.T) {
	voters := strings.Replace(one, "bootstrap.servers=localhost:9093", "voters=1@c1.example:19093", 1)
	for text, want := range map[string]string{
		voters: "c1.example:19093",
		voters + "advertised.listeners=CONTROLLER://other:9094\n": "other:9094",
		voters + "advertised.listeners=CONTROLLER://:9094\n":      ":9094", // the machine's fully qualified name
		one: ":9093",
		strings.Replace(voters, "CONTROLLER://:", "CONTROLLER://own.example:", 1): "own.example:9093", // the listener has its own host
		strings.Replace(voters, "CONTROLLER://:", "CONTROLLER://0.0.0.0:", 1):     "c1.example:19093",
		strings.Replace(voters, "c1.example:19093", "0.0.0.0:9093", 1):            ":9093", // a wildcard address is not advertised
	} {
		if got := mustNode(t, text).Listeners[0].Advertised.String(); got != want {
			t.Errorf("%s\nadvertises %s, want %s", text, got, want)
		}
	}
}
