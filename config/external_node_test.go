package config_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"strings"
	"testing"

	"kvorum/config"
	"kvorum/config/external"
)

const (
	plain     = "org.apache.kafka.common.security.plain.PlainLoginModule required "
	scram     = "org.apache.kafka.common.security.scram.ScramLoginModule required "
	usersKey  = "listener.name.apps.plain.sasl.jaas.config"
	withUsers = usersKey + "=" + plain + "user_static=s;\n"
	broker    = `process.roles=broker
node.id=1
controller.quorum.bootstrap.servers=c:9093
controller.listener.names=CONTROLLER
listeners=PLAINTEXT://:9092,APPS://:9094
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,APPS:SASL_SSL
sasl.enabled.mechanisms=PLAIN
ssl.keystore.location=/static.p12
ssl.truststore.location=/ca.pem
config.providers=env
config.providers.env.class=` + config.EnvironmentProvider + "\n"
)

type values = map[string]string

func parse(t *testing.T, text string) config.Properties {
	t.Helper()
	p, err := config.Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func load(t *testing.T, lines, javaOptions string) *config.Node {
	t.Helper()
	t.Setenv("WORD", "hunter2")
	t.Setenv("NUMBER", "+04711")
	n, err := external.LoadNode(parse(t, broker+lines), javaOptions)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

func stored(t *testing.T, n *config.Node, dynamic values) (config.Layers, *config.ListenerSecurity) {
	t.Helper()
	l, _ := n.Resolver.Layers(dynamic, nil, n.Static)
	s, err := n.ListenerSecurity(l)
	if err != nil {
		t.Fatal(err)
	}
	return l, s
}

func TestUnresolvedPasswordDisablesOnlyItsUser(t *testing.T) {
	n := load(t, withUsers, "")
	for entry, want := range map[string]values{
		plain + `user_a="${env:WORD}" user_b="x${env:UNSET}";`: {"a": "hunter2"},
		plain + `user_a="p${q:r}s" user_b="${removed:WORD}";`:  {"a": "p${q:r}s"},
		plain + `user_b="${env:UNSET}";`:                       {},
		"${env:UNSET}":                                         {},
		"${env:WORD}":                                          {},
	} {
		l, s := stored(t, n, values{usersKey: entry})
		if !maps.Equal(s.Passwords["APPS"], want) || len(l.Unresolved()) != 1 {
			t.Errorf("%s: users %v, unresolved %v", entry, s.Passwords, l.Unresolved())
		}
		if _, err := l.Changed(config.ScopeBroker, l.Written(config.ScopeBroker), []string{usersKey}); err == nil {
			t.Errorf("%s is accepted as a change", entry)
		}
		if _, err := l.Changed(config.ScopeBroker, l.Written(config.ScopeBroker), []string{"num.io.threads"}); err != nil {
			t.Errorf("%s blocks another change: %v", entry, err)
		}
	}
}

func TestDynamicStorePasswordsAreResolvedOrDisableTheStore(t *testing.T) {
	const prefix = "listener.name.apps.ssl."
	n := load(t, withUsers, "")
	for password, want := range map[string][2]config.Store{
		"${env:WORD}":  {{File: "/new.p12", Password: "hunter2"}, {File: "/ca.pem", Password: "hunter2"}},
		"${env:UNSET}": {{File: "/static.p12"}, {Disabled: true}},
	} {
		_, s := stored(t, n, values{prefix + "keystore.location": "/new.p12", prefix + "keystore.password": password, prefix + "truststore.password": password})
		if got := [2]config.Store{s.TLS["APPS"].Keys, s.TLS["APPS"].Trusted}; got != want {
			t.Errorf("%s: got %+v", password, got)
		}
	}
}

func TestUnresolvedCleanupConfigsDeleteNothing(t *testing.T) {
	l, _ := stored(t, load(t, withUsers, ""), values{"log.retention.ms": "${env:UNSET}", "log.cleanup.policy": "${env:WORD}"})
	retention, _ := l.Topic(nil, "retention.ms")
	policy, _ := l.Topic(nil, "cleanup.policy")
	if retention.Int != -1 || len(policy.List) > 0 {
		t.Errorf("retention %v, policy %v", retention, policy)
	}
}

func TestCleanupStaysSuspendedDespiteConflicts(t *testing.T) {
	t.Setenv("ZERO", "0")
	n := load(t, withUsers+"log.cleaner.max.compaction.lag.ms=86400000", "")
	l, _ := stored(t, n, values{"log.retention.ms": "${env:ZERO}", "log.cleaner.min.compaction.lag.ms": "${env:UNSET}"})
	retention, _ := l.Topic(nil, "retention.ms")
	lag, _ := l.Topic(nil, "min.compaction.lag.ms")
	if retention.Int != -1 || lag.Int < 86400000 || len(l.Unresolved()) != 2 {
		t.Errorf("retention %v, lag %v, unresolved %v", retention, lag, l.Unresolved())
	}
}

func TestControllerNeitherReportsNorEnforcesAValueThatOnlyBrokersKnow(t *testing.T) {
	for _, r := range []*config.Resolver{nil, load(t, withUsers, "").Resolver} {
		l, _ := r.Deferred().Layers(nil, values{"log.cleaner.min.compaction.lag.ms": "${env:NUMBER}"}, nil)
		if err := config.ValidateTopic(values{"max.compaction.lag.ms": "1000"}, l); err != nil {
			t.Error(err)
		}
		for _, e := range l.DescribeTopic(nil) {
			if (e.Value == nil) != (e.Name == "min.compaction.lag.ms") {
				t.Errorf("%+v", e)
			}
		}
	}
}

func TestProvidersAreStatic(t *testing.T) {
	l, _ := stored(t, load(t, withUsers, ""), nil)
	for line, accepted := range map[string]bool{
		"=env": true, ".env.class=" + config.EnvironmentProvider: true,
		"=env,f": false, ".env.class=" + config.FileProvider: false, ".env.param.allowlist.pattern=.*": false,
	} {
		name, value, _ := strings.Cut("config.providers"+line, "=")
		if err := l.Follows(name, value); (err == nil) != accepted {
			t.Errorf("%s: %v", line, err)
		}
	}
}

// TestNoConfigRevealsAResolvedValue puts a secret into every config, statically and dynamically.
func TestNoConfigRevealsAResolvedValue(t *testing.T) {
	n := load(t, withUsers, "")
	now, _ := stored(t, n, nil)
	check := func(name string, l *config.Layers, errs ...any) {
		var described []byte
		if l != nil {
			described, _ = json.Marshal([]any{l.DescribeBroker(), l.DescribeTopic(nil), l.DescribeGroup(nil), l.Unresolved()})
		}
		if text := strings.ToLower(string(described) + fmt.Sprint(errs...)); strings.Contains(text, "hunter2") || strings.Contains(text, "4711") {
			t.Errorf("%s reveals its value; errors: %v", name, errs)
		}
	}
	for _, value := range []string{"${env:WORD}", "${env:NUMBER}"} {
		for _, k := range config.Keys(config.ScopeBroker) {
			next, err := now.Changed(config.ScopeBroker, values{k.Name: value}, []string{k.Name})
			if err == nil {
				err = now.ValidateChange(next, config.ValidateRunning)
			}
			l, ignored := n.Resolver.Layers(values{k.Name: value}, nil, n.Static)
			check("dynamic "+k.Name, &l, err, ignored)
		}
		for _, k := range config.Keys(config.ScopeNode) {
			if static, err := external.LoadNode(parse(t, broker+withUsers+k.Name+"="+value), ""); err != nil {
				check("static "+k.Name, nil, err)
			} else if k.Scopes&config.ScopeBroker != 0 && k.Name != "min.insync.replicas" {
				l, _ := stored(t, static, nil)
				check("static "+k.Name, &l)
			}
		}
	}
}

func TestLoggedErrorsHideResolvedValues(t *testing.T) {
	n := load(t, withUsers+"ssl.keystore.location=/keys/${env:WORD}", "")
	var out strings.Builder
	external.RedactingLogger(slog.New(slog.NewTextHandler(&out, nil)), n.Resolver.Redact).With("a", 1).Warn("failed", "error", errors.New("open /keys/hunter2"),
		"cause", errors.New("hunter2"), "source", "/keys/hunter2")
	if strings.Contains(out.String(), "hunter2") || !strings.Contains(out.String(), `a=1 error="open /keys/[hidden]"`) {
		t.Error(out.String())
	}
}

func TestErrorsHideAResolvedKeytabPath(t *testing.T) {
	n := load(t, withUsers+"listener.name.apps.gssapi.sasl.jaas.config="+config.KerberosModule+` required keyTab="/${env:WORD}" principal=kafka;`, "")
	if got := n.Resolver.Redact("kafka: open /hunter2"); got != "kafka: open [hidden]" {
		t.Error(got)
	}
}

func jaasOption(t *testing.T, text string) string {
	return "-Dword=defined -Djava.security.auth.login.config=" + write(t, t.TempDir()+"/jaas.conf", text)
}

func TestNodeJAASPrecedence(t *testing.T) {
	const global = "KafkaServer {" + scram + "username=first password=p;" + plain + `username=second password=q user_a="${word}";` +
		plain + `user_a=late "user_b c"=d; };`
	const own = "apps.KafkaServer {" + plain + "user_own=o; };"
	for _, c := range []struct {
		file, lines   string
		dynamic, want values
	}{
		{file: global, want: values{"a": "defined", "b c": "d"}},
		{file: global, lines: "sasl.jaas.config=" + plain + "user_x=x;", want: values{"a": "defined", "b c": "d"}},
		{file: global + own, want: values{"own": "o"}},
		{file: global + own, lines: withUsers, want: values{"static": "s"}},
		{file: "invalid", lines: withUsers, want: values{"static": "s"}},
		{file: global, dynamic: values{usersKey: plain + "user_dynamic=d;"}, want: values{"dynamic": "d"}},
		{file: global, dynamic: values{usersKey: "${env:UNSET}"}},
	} {
		if _, s := stored(t, load(t, c.lines, jaasOption(t, c.file)), c.dynamic); !maps.Equal(s.Passwords["APPS"], c.want) {
			t.Errorf("%+v: got %v", c, s.Passwords)
		}
	}
	n := load(t, "inter.broker.listener.name=APPS\nsasl.mechanism.inter.broker.protocol=PLAIN", jaasOption(t, global))
	if got := n.Peers["APPS"]["sasl.jaas.config"]; !strings.Contains(got, `username="first"`) {
		t.Errorf("inter-broker credentials: %s", got)
	}
	for _, file := range []string{"invalid", global + "apps.KafkaServer {" + scram + "; };", "KafkaServer {" + plain + `user_a="${env:WORD}"; };`} {
		if _, err := external.LoadNode(parse(t, broker), jaasOption(t, file)); err == nil || !strings.Contains(err.Error(), "jaas.conf") {
			t.Errorf("%s: %v", file, err)
		}
	}
}

func TestClientJAASPrecedence(t *testing.T) {
	const client = "KafkaClient {" + scram + "username=u password=p; };"
	for _, c := range []struct{ file, protocol, property, want string }{
		{client, "SASL_SSL", "", `username="u"`},
		{client, "SASL_SSL", "inline", "inline <nil>"},
		{"invalid", "SSL", "", " <nil>"},
		{"invalid", "SASL_SSL", "", "invalid JAAS file"},
		{"", "SASL_SSL", "", "no KafkaClient section"},
	} {
		p, err := external.WithClientJAAS(values{"security.protocol": c.protocol, "sasl.mechanism": "SCRAM-SHA-512", "sasl.jaas.config": c.property},
			jaasOption(t, c.file))
		if got := fmt.Sprintln(p["sasl.jaas.config"], err); !strings.Contains(got, c.want) {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}
