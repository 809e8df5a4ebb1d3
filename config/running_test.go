package config

import (
	"maps"
	"math"
	"testing"
	"time"
)

// TestListenerLimitPrecedence checks that a listener's limits follow Apache Kafka's layer precedence, and that per-listener limits override
// broker-wide ones.
func TestListenerLimitPrecedence(t *testing.T) {
	layers := Layers{
		Broker: map[string]string{"max.connections": "50", "listener.name.external.max.connections": "20"},
		Cluster: map[string]string{
			"max.connections": "70", "max.connections.per.ip": "0", "max.connections.per.ip.overrides": "127.0.0.1:3,::1:4,client.example.com:5",
			"listener.name.external.max.connection.creation.rate": "7", "listener.name.internal.max.connection.creation.rate": "0",
		},
		Static: map[string]string{"max.connection.creation.rate": "9", "max.connections.per.ip": "8"},
	}
	for name, want := range map[string]Limits{"EXTERNAL": {20, 7}, "INTERNAL": {50, 1}, "OTHER": {50, 9}} {
		if got := layers.Limits(name); got != want {
			t.Errorf("%s: got %+v, want %+v", name, got, want)
		}
	}
	all := layers.Running()
	if want := map[string]int{"127.0.0.1": 3, "::1": 4, "client.example.com": 5}; all.MaxConnections != 50 || all.MaxPerIP != 0 ||
		all.ConnectionRate != 9 || !maps.Equal(all.Hosts, want) {
		t.Errorf("got broker-wide limits %+v", all)
	}
	if none := (Layers{}).Running(); none.ConnectionRate != 0 || none.MaxConnections != math.MaxInt32 {
		t.Errorf("got defaults %+v", none)
	}
}

// TestRunningFallsBackToStatic checks that the static value applies if a config has no dynamic value.
func TestRunningFallsBackToStatic(t *testing.T) {
	static := map[string]string{"num.replica.fetchers": "2", "log.cleaner.threads": "3", "log.cleaner.backoff.ms": "10"}
	got := Layers{Static: static, Cluster: map[string]string{"log.cleaner.threads": "4"}, Broker: map[string]string{"num.replica.fetchers": "5"}}.Running()
	if got.Fetchers != 5 || got.RecoveryThreads != 2 || got.ProducerExpiration != 24*time.Hour || got.Cleaner.Threads != 4 ||
		got.Cleaner.Backoff != 10*time.Millisecond || got.Cleaner.BytesPerSecond != 0 {
		t.Errorf("%+v", got)
	}
	if off := (Layers{Static: map[string]string{"log.cleaner.enable": "false"},
		Cluster: map[string]string{"log.cleaner.threads": "4"}}).Running(); off.Cleaner.Threads != 0 {
		t.Errorf("with log.cleaner.enable=false: %+v", off.Cleaner)
	}
}

// TestValidateRunning checks dynamic updates, including that a thread pool can at most double or halve relative to the broker's effective value. The
// thread pool messages are Apache Kafka's (DynamicThreadPool, LogCleaner).
func TestValidateRunning(t *testing.T) {
	rejected := func(why string) string {
		return "Invalid value org.apache.kafka.common.config.ConfigException: " + why + " for configuration Invalid dynamic configuration"
	}
	combined := Layers{Static: map[string]string{
		"process.roles": "broker,controller", "controller.listener.names": "CONTROLLER", "ssl.keystore.location": "/a",
	}}
	for _, c := range []struct {
		now, next Layers
		want      string
	}{
		{Layers{}, Layers{Cluster: map[string]string{"num.io.threads": "16"}}, ""},
		{Layers{}, Layers{Cluster: map[string]string{"num.io.threads": "17"}},
			rejected("Dynamic thread count update validation failed for num.io.threads=17, value should not be greater than double the current value 8")},
		{Layers{}, Layers{Cluster: map[string]string{"background.threads": "4"}},
			rejected("Dynamic thread count update validation failed for background.threads=4, value should be at least half the current value 10")},
		{Layers{Broker: map[string]string{"num.io.threads": "8"}},
			Layers{Broker: map[string]string{"num.io.threads": "8"}, Cluster: map[string]string{"num.io.threads": "99"}}, ""},
		{Layers{Static: map[string]string{"num.replica.fetchers": "4"}},
			Layers{Static: map[string]string{"num.replica.fetchers": "4"}, Broker: map[string]string{"num.replica.fetchers": "1"}},
			rejected("Dynamic thread count update validation failed for num.replica.fetchers=1, value should be at least half the current value 4")},
		{Layers{}, Layers{Cluster: map[string]string{"max.connections.per.ip.overrides": "a b:1"}},
			"max.connections.per.ip.overrides: \"a b:1\" is not of the form host:limit, with an IP address or host name and a non-negative number"},
		{Layers{}, Layers{Cluster: map[string]string{"max.connections.per.ip.overrides": "client.example.com:1"}}, ""},
		{Layers{}, Layers{Cluster: map[string]string{"max.connections": "0"}}, "Invalid max.connections 0"},
		{Layers{}, Layers{Broker: map[string]string{"max.connection.creation.rate": "0"}}, "Invalid max.connection.creation.rate 0"},
		{Layers{}, Layers{Broker: map[string]string{"listener.name.a.plain.sasl.jaas.config": "M required user_a=b;"}}, ""},
		{Layers{}, Layers{Broker: map[string]string{"listener.name.a.ssl.keystore.location": "k"}}, ""},
		{Layers{}, Layers{Broker: map[string]string{"listener.name.a.sasl.enabled.mechanisms": "PLAIN"}},
			"listener.name.a.sasl.enabled.mechanisms cannot be updated dynamically on a kvorum broker; change it in server.properties and restart the broker"},
		{Layers{}, Layers{Broker: map[string]string{"listener.name.a.ssl.principal.mapping.rules": "RULE:x/y/"}}, // a static config
			"listener.name.a.ssl.principal.mapping.rules cannot be updated dynamically on a kvorum broker; change it in server.properties and restart the broker"},
		{Layers{}, Layers{Broker: map[string]string{"listener.name.a.plain.connections.max.reauth.ms": "1000"}},
			"listener.name.a.plain.connections.max.reauth.ms cannot be updated dynamically on a kvorum broker; change it in server.properties and restart the broker"},
		{combined, Layers{Static: combined.Static, Broker: map[string]string{"listener.name.controller.ssl.keystore.location": "/a"}}, ""},
		{combined, Layers{Static: combined.Static, Broker: map[string]string{"listener.name.controller.ssl.keystore.location": "/b"}},
			"listener.name.controller.ssl.keystore.location cannot be updated dynamically on a kvorum broker; replace the file named in server.properties, which " +
				"the broker reloads when it changes, or edit server.properties and restart the broker"},
		{Layers{Static: map[string]string{"ssl.client.auth": "required"}}, // does not apply to SASL listeners
			Layers{Broker: map[string]string{"listener.name.a.ssl.client.auth": "required"}},
			"listener.name.a.ssl.client.auth cannot be updated dynamically on a kvorum broker; change it in server.properties and restart the broker"},
		{Layers{Cluster: map[string]string{"max.connections.per.ip.overrides": "x:y"}},
			Layers{Cluster: map[string]string{"max.connections.per.ip.overrides": "x:y", "num.io.threads": "9"}}, ""},
		{Layers{}, Layers{Cluster: map[string]string{"log.cleaner.threads": "0"}}, rejected("Log cleaner threads should be at least 1")},
		{Layers{}, Layers{Cluster: map[string]string{"log.cleaner.threads": "3"}},
			rejected("Log cleaner threads cannot be increased to more than double the current value 1")},
	} {
		got := ""
		if err := ValidateRunning(c.now, c.next); err != nil {
			got = err.Error()
		}
		if got != c.want {
			t.Errorf("%v to %v: got %q, want %q", c.now, c.next, got, c.want)
		}
	}
}
