package config

import (
	"maps"
	"slices"
	"strings"
	"testing"
)

// A stored dynamic config applies only if a broker would accept it. An ignored config must neither cause records to be deleted nor hide a valid
// value.
func TestNewLayersIgnoresInvalidConfigs(t *testing.T) {
	type configs = map[string]string
	for _, c := range []struct {
		name             string
		broker, cluster  configs
		accepted, shared []string
		topicKey, value  string
	}{
		{"static config set cluster-wide", nil, configs{"log.retention.hours": "1", "log.cleaner.enable": "false"}, nil, nil, "retention.ms", "604800000"},
		{"static config set per broker", configs{"log.retention.minutes": "1"}, nil, nil, nil, "retention.ms", "604800000"},
		{"invalid value overrides a valid one", configs{"log.retention.ms": "soon"}, configs{"log.retention.ms": "5000"}, nil,
			[]string{"log.retention.ms"}, "retention.ms", "5000"},
		{"value out of range", nil, configs{"log.segment.bytes": "7", "log.roll.ms": "9000"}, nil, []string{"log.roll.ms"},
			"segment.bytes", "1073741824"},
		{"per-broker config set cluster-wide", configs{"listener.name.a.max.connections": "8"}, configs{"listener.name.a.foo": "8"},
			[]string{"listener.name.a.max.connections"}, nil, "retention.ms", "604800000"},
		{"per-listener config set cluster-wide", nil, configs{"listener.name.a.ssl.keystore.type": "PEM", "listener.name.a.max.connections": "7"},
			nil, []string{"listener.name.a.max.connections"}, "retention.ms", "604800000"},
		{"keystore without a listener prefix", configs{"ssl.keystore.location": "/a"}, nil, nil, nil, "retention.ms", "604800000"},
		{"unsupported updates", configs{"cordoned.log.dirs": "/a", "listeners": "PLAINTEXT://:1"}, nil, nil, nil, "retention.ms", "604800000"},
		{"JAAS config from an Apache Kafka broker", configs{"listener.name.a.plain.sasl.jaas.config": "M required user_a=b;"}, nil,
			[]string{"listener.name.a.plain.sasl.jaas.config"}, nil, "retention.ms", "604800000"},
		{"static principal mapping rules", configs{"listener.name.a.ssl.principal.mapping.rules": "RULE:x/y/"}, nil, nil, nil,
			"retention.ms", "604800000"},
		{"plugin config", nil, configs{"my.key": "1"}, nil, []string{"my.key"}, "retention.ms", "604800000"},
		{"zero retention", nil, configs{"log.retention.ms": "0"}, nil, nil, "retention.ms", "604800000"},
		{"zero cleaner threads", nil, configs{"log.cleaner.threads": "0"}, nil, nil, "retention.ms", "604800000"},
		{"zero connections per IP", nil, configs{"max.connections.per.ip": "0"}, nil, nil, "retention.ms", "604800000"},
		{"any negative retention is unlimited", nil, configs{"log.retention.ms": "-5"}, nil, []string{"log.retention.ms"}, "retention.ms", "-1"},
		{
			"two conflicting configs", configs{"log.cleaner.max.compaction.lag.ms": "5"},
			configs{"log.cleaner.min.compaction.lag.ms": "6", "log.roll.ms": "9000"},
			nil, []string{"log.cleaner.min.compaction.lag.ms", "log.roll.ms"}, "segment.ms", "9000",
		},
	} {
		l, ignored := NewLayers(c.broker, c.cluster, configs{"log.retention.hours": "168"})
		if got := slices.Sorted(maps.Keys(l.Broker)); !slices.Equal(got, c.accepted) {
			t.Errorf("%s: got per-broker configs %v, want %v", c.name, got, c.accepted)
		}
		if got := slices.Sorted(maps.Keys(l.Cluster)); !slices.Equal(got, c.shared) {
			t.Errorf("%s: got cluster-wide configs %v, want %v", c.name, got, c.shared)
		}
		if want := len(c.broker) + len(c.cluster) - len(c.accepted) - len(c.shared); len(ignored) != want {
			t.Errorf("%s: got ignored configs %q, want %d", c.name, ignored, want)
		}
		if v, _ := l.Topic(nil, c.topicKey); v.String() != c.value {
			t.Errorf("%s: %s is %s, want %s", c.name, c.topicKey, v, c.value)
		}
		if !l.flag("log.cleaner.enable") || l.Running().Cleaner.Threads != 1 {
			t.Errorf("%s: compaction is disabled", c.name)
		}
	}
}

// A conflict that already exists in the static configs does not block stored dynamic configs.
func TestNewLayersWithStaticConflict(t *testing.T) {
	static := map[string]string{"log.cleaner.threads": "0"}
	l, ignored := NewLayers(nil, map[string]string{"log.roll.ms": "9000"}, static)
	if v, _ := l.Topic(nil, "segment.ms"); v.Int != 9000 || len(ignored) > 0 {
		t.Errorf("segment.ms is %s; ignored: %s", v, strings.Join(ignored, "; "))
	}
}
