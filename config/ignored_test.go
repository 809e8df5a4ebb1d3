package config

import (
	"slices"
	"strings"
	"testing"
)

func TestTuningConfigsAreIgnoredStatically(t *testing.T) {
	for line := range strings.FieldsSeq(`controller.quorum.fetch.timeout.ms=9000 metadata.log.segment.ms=1 early.start.listeners=A
		unstable.api.versions.enable=true sasl.login.refresh.window.factor=0.6 listener.name.a.oauthbearer.sasl.login.read.timeout.ms=5
		listener.name.a.num.network.threads=9 metric.reporters=com.example.Reporter rsm.config.metrics.num.samples=1 zookeeper.sync.time.ms=2000
		alter.log.dirs.replication.quota.window.num=3 linger.ms=5`) {
		name, value, _ := strings.Cut(line, "=")
		if effect, err := CheckBrokerLine(Property{Name: name, Value: value}); effect || err != nil {
			t.Errorf("%s: effect %v, error %v", line, effect, err)
		}
	}
}

func TestTooSmallRequestMemoryIsIgnored(t *testing.T) {
	n := mustNode(t, both+"queued.max.request.bytes=5")
	if n.Connections.MaxQueuedRequestBytes != -1 || !slices.Contains(n.WithoutEffect, "queued.max.request.bytes") {
		t.Errorf("limit %d, warnings %v", n.Connections.MaxQueuedRequestBytes, n.WithoutEffect)
	}
}

func TestTuningConfigsAreIgnoredDynamically(t *testing.T) {
	stored := map[string]string{
		"sasl.kerberos.min.time.before.relogin": "58000", "sasl.login.refresh.buffer.seconds": "1", "ssl.protocol": "TLSv1.2",
		"listener.name.a.gssapi.sasl.kerberos.ticket.renew.jitter": "0.1", "metric.reporters": "com.example.Reporter",
	}
	if err := ValidateRunning(Layers{}, Layers{Broker: stored}); err != nil {
		t.Error(err)
	}
	if l, invalid := NewLayers(stored, nil, nil); len(invalid) > 0 || len(l.WithoutEffect()) != len(stored) {
		t.Errorf("invalid: %v, warnings: %v", invalid, l.WithoutEffect())
	}
}

func TestConfigsThatAffectSecurityOrResultsAreRejected(t *testing.T) {
	for line := range strings.FieldsSeq(`principal.builder.class=a.B listener.name.a.principal.builder.class=a.B create.topic.policy.class.name=a.B
		ssl.provider=BCJSSE client.quota.callback.class=a.B zookeeper.ssl.crl.enable=true
		authoriser.class.name=a.B listener.name.a.ssl.client.aut=required`) {
		name, value, _ := strings.Cut(line, "=")
		if _, err := CheckBrokerLine(Property{Name: name, Value: value}); err == nil {
			t.Errorf("%s is accepted", line)
		}
	}
}
