package kraft

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/config"
	"kvorum/metadatalog/record"
	"kvorum/migration"
	"kvorum/migration/settings"
)

// securedFacts returns the facts of a cluster whose controllers require PLAIN and a client certificate, and whose brokers authenticate to each other
// with SCRAM.
func securedFacts(t *testing.T, more ...record.Record) *Facts {
	t.Helper()
	f := facts(t, more...)
	for i := range f.Controllers {
		f.Controllers[i].Static = map[string]string{
			"process.roles": "controller", "node.id": "7", "broker.id": "7", "log.dirs": "/old", "controller.quorum.bootstrap.servers": "old:1",
			"listeners": "QUORUM://:9093", "advertised.listeners": "QUORUM://c:9093", "controller.listener.names": "QUORUM",
			"listener.security.protocol.map": "QUORUM:SASL_SSL", "ssl.keystore.location": "/keys", "ssl.keystore.password": "",
			"ssl.truststore.location": "/trusted", "ssl.truststore.password": "", "listener.name.quorum.ssl.client.auth": "required",
			"listener.name.quorum.sasl.enabled.mechanisms": "PLAIN", "listener.name.quorum.plain.sasl.jaas.config": "",
			"sasl.mechanism.controller.protocol": "PLAIN", "ssl.principal.mapping.rules": `RULE:^CN=(\w+)$/$1/`,
			"authorizer.class.name": config.StandardAuthorizer, "super.users": "", "delegation.token.secret.key": "", "num.partitions": "6",
			"num.network.threads": "8", "zookeeper.connect": "gone:2181",
		}
	}
	b := &f.ClusterFacts.Brokers[0]
	b.Static["ssl.keystore.location"] = "/keys"
	b.Configs = map[string]string{"inter.broker.listener.name": "INSIDE", "listener.security.protocol.map": "INSIDE:SASL_SSL,QUORUM:SASL_SSL",
		"sasl.mechanism.inter.broker.protocol": "SCRAM-SHA-512", "listeners": "INSIDE://:9091", "sasl.enabled.mechanisms": "SCRAM-SHA-512",
		"security.inter.broker.protocol": "PLAINTEXT"}
	return f
}

// TestFilesKeepSecuritySettings checks that the new controllers accept the same clients as the old ones and can connect to the inter-broker listener.
func TestFilesKeepSecuritySettings(t *testing.T) {
	p := NewPlan(securedFacts(t))
	if stops := p.Stops(true, nil); len(stops) > 0 {
		t.Errorf("unexpected blockers for a secured cluster: %+v", stops)
	}
	if slices.ContainsFunc(p.Findings, func(f migration.Finding) bool { return f.Check == "authorizer" }) {
		t.Errorf("unexpected authorizer finding although an authorizer is configured: %+v", p.Findings)
	}
	lines := p.Steps[0].Nodes[1].Add
	for _, want := range []string{
		"node.id=2", "log.dirs=" + newDirectory, "controller.quorum.bootstrap.servers=c1:9093,c2:9093,c3:9093",
		"listeners=QUORUM://:9093", "advertised.listeners=QUORUM://c:9093", "controller.listener.names=QUORUM",
		"listener.security.protocol.map=QUORUM:SASL_SSL,INSIDE:SASL_SSL", "ssl.keystore.location=/keys", "ssl.keystore.password=" + currentValuePlaceholder,
		"listener.name.quorum.ssl.client.auth=required", "listener.name.quorum.plain.sasl.jaas.config=" + currentValuePlaceholder,
		`ssl.principal.mapping.rules=RULE:^CN=(\\w+)$/$1/`, "super.users=" + currentValuePlaceholder, "delegation.token.secret.key=" + currentValuePlaceholder,
		"num.partitions=6",
		"inter.broker.listener.name=INSIDE", "sasl.mechanism.inter.broker.protocol=SCRAM-SHA-512",
		"listener.name.inside.scram-sha-512.sasl.jaas.config=(same as the brokers)", "kvorum.raft.tls.ca.file=raft-ca.pem",
	} {
		if !slices.Contains(lines, want) {
			t.Errorf("%q not found in\n%s", want, strings.Join(lines, "\n"))
		}
	}
	for _, line := range lines {
		for _, gone := range []string{"broker.id", "num.network.threads", "zookeeper.", "node.id=7", "log.dirs=/old"} {
			if strings.HasPrefix(line, gone) {
				t.Errorf("unexpected line %q", line)
			}
		}
	}
	if verify := p.Steps[4].Commands[0]; !strings.Contains(verify, "--command-config") || !strings.Contains(p.Steps[0].Commands[1], "1@c1,2@c2,3@c3") {
		t.Errorf("unexpected commands %q and %q", p.Steps[0].Commands, verify)
	}
}

// TestFilesIncludeExternalSecuritySettings checks that the new files include security settings that the old files do not state.
func TestFilesIncludeExternalSecuritySettings(t *testing.T) {
	f := securedFacts(t)
	first, second := f.Controllers[0].Static, f.Controllers[1].Static
	delete(first, "listener.name.quorum.plain.sasl.jaas.config") // set in the JAAS file that KAFKA_OPTS names
	delete(first, "ssl.truststore.location")
	delete(first, "ssl.truststore.password")
	delete(second, "listener.security.protocol.map") // an unsecured listener
	second["controller.listener.names"] = "QUORUM,SSL"
	p := NewPlan(f)
	for i, all := range [][]string{
		{"listener.name.quorum.plain.sasl.jaas.config=" + inJAASFile, "listener.name.inside.ssl.truststore.location=(same as the brokers)"},
		{"listener.security.protocol.map=QUORUM:PLAINTEXT,SSL:SSL,INSIDE:SASL_SSL"},
	} {
		for _, want := range all {
			if lines := p.Steps[0].Nodes[i].Add; !slices.Contains(lines, want) {
				t.Errorf("%q not found in\n%s", want, strings.Join(lines, "\n"))
			}
		}
	}
}

// TestFilesInheritSettings checks the lines that the old file does not provide: a default of another release, and a config that controllers only validate.
func TestFilesInheritSettings(t *testing.T) {
	f := securedFacts(t)
	for i := range f.Controllers {
		c := &f.Controllers[i]
		c.Static["broker.heartbeat.interval.ms"], c.Static["log.retention.hours"] = "500", "1"
		c.Settings = settings.NewNode(c.ID, append(config.Layers{Static: c.Static}.DescribeBroker(),
			config.Entry{Name: "log.message.timestamp.after.max.ms", Value: new("7"), Source: config.FromDefault}))
	}
	f.ClusterFacts.Brokers[0].Settings = settings.NewNode(11, config.Layers{}.DescribeBroker())
	p := NewPlan(f)
	file := strings.Join(p.Steps[0].Nodes[0].Add, "\n")
	for _, want := range []string{"broker.heartbeat.interval.ms=500", "log.message.timestamp.after.max.ms=7", "log.retention.", "num.partitions=6"} {
		if strings.Count(file, want) != 1 {
			t.Errorf("want %q once in\n%s", want, file)
		}
	}
	if !slices.ContainsFunc(p.Findings, func(f migration.Finding) bool {
		return strings.HasPrefix(f.Text, "num.partitions is 6 on the controllers")
	}) {
		t.Errorf("the broker's different num.partitions is not reported: %+v", p.Findings)
	}
}

// TestUnsupportedControllerConfigsAreReported checks the findings for settings that kvorum controllers handle differently or not at all.
func TestUnsupportedControllerConfigsAreReported(t *testing.T) {
	everyone := func(f *Facts) {
		for _, c := range f.Controllers {
			c.Static["allow.everyone.if.no.acl.found"] = ""
			delete(c.Static, "super.users")
		}
	}
	clusterActionACL := &record.AccessControlEntryRecord{ID: [16]byte{15: 9}, ResourceType: int8(kmsg.ACLResourceTypeCluster), ResourceName: "kafka-cluster",
		PatternType: int8(kmsg.ACLResourcePatternTypeLiteral), Principal: "User:node", Host: "*", Operation: int8(kmsg.ACLOperationClusterAction),
		PermissionType: int8(kmsg.ACLPermissionTypeAllow)}
	for _, c := range []struct {
		what, check string
		change      func(*Facts)
		more        []record.Record
		severity    migration.Severity
		wantText    string
	}{
		{"Java class", "controller-config", func(f *Facts) { f.Controllers[2].Static["principal.builder.class"] = "com.example.Roles" }, nil,
			migration.Blocker, "principal.builder.class (controller 3)"},
		{"plugin config", "controller-config", func(f *Facts) { f.Controllers[0].Static["com.example.key"] = "" }, nil, migration.Note, "com.example.key"},
		{"config not reported", "controller-settings", func(f *Facts) {
			f.Controllers[1].Static, f.Controllers[1].Err = nil, errors.New("refused")
		}, nil, migration.Blocker, "controller 2"},
		{"brokers not authorized explicitly", "node-principals", everyone, nil, migration.Blocker, "allow.everyone"},
		{"an ACL that may be for another principal", "node-principals", everyone, []record.Record{clusterActionACL}, migration.Blocker, "allow.everyone"},
	} {
		f := securedFacts(t, c.more...)
		c.change(f)
		p := NewPlan(f)
		i := slices.IndexFunc(p.Findings, func(f migration.Finding) bool { return f.Check == c.check })
		if i < 0 || p.Findings[i].Severity != c.severity || !strings.Contains(p.Findings[i].Text, c.wantText) {
			t.Errorf("%s: %+v", c.what, p.Findings)
		}
	}
}
