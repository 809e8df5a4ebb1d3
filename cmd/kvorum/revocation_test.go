package main

import (
	"context"
	"encoding/json"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/clitest"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/internal/testkit/testwait"
	"kvorum/security/link"
	"kvorum/security/login"
)

// revocationCluster is a broker with an authorizer, on which commands run as the super user ops.
type revocationCluster struct {
	*testing.T
	broker string
}

func startForRevocation(t *testing.T, grace string) revocationCluster {
	t.Helper()
	return revocationCluster{t, kvorumtest.Start(t, saslClients(t, "PLAIN,SCRAM-SHA-512", nil,
		kvorumtest.Property("authorizer.class.name", config.StandardAuthorizer), kvorumtest.Property("super.users", "User:ops;User:ANONYMOUS"),
		kvorumtest.Property("connection.failed.authentication.delay.ms", "1"), kvorumtest.Property("delegation.token.secret.key", "a secret of all nodes"),
		kvorumtest.Property("kvorum.sasl.password.change.grace.ms", grace))...)}
}

// as runs a command as a user, with the value new in the variable NEW.
func (c revocationCluster) as(user, mechanism, new, line string) cmdResult {
	c.Helper()
	access := []string{"-b", c.broker, "-X", "user=" + user, "-X", "pass=env:PASSWORD", "-X", "sasl.mechanism=" + mechanism}
	return passwordShell.with("NEW="+new).kvorum(c.T, slices.Concat(strings.Fields(line), access)...)
}

// ops runs a command that must succeed, and returns both of its outputs.
func (c revocationCluster) ops(new, line string) string {
	c.Helper()
	r := c.as("ops", "plain", new, line)
	if r.code != exit.OK {
		c.Fatalf("%s: %+v", line, r)
	}
	return r.stdout + r.stderr
}

// connect opens a connection that never reconnects, and returns a function that reports whether the broker still serves it.
func (c revocationCluster) connect(settings *login.Settings) (served func() bool, err error) {
	host, port, _ := net.SplitHostPort(c.broker)
	number, _ := net.LookupPort("tcp", port)
	conn, err := link.Open(c.Context(), kafka.Endpoint{Host: host, Port: uint16(number)},
		link.Options{Dial: link.DialWith(settings), ClientID: "application", Peer: "broker", MaxResponse: 1 << 20, Negotiate: true})
	if err != nil {
		return nil, err
	}
	c.Cleanup(func() { conn.Close() })
	return func() bool {
		ctx, cancel := context.WithTimeout(c.Context(), commandTimeout)
		defer cancel()
		_, err := conn.Do(ctx, kmsg.NewPtrMetadataRequest())
		return err == nil
	}, nil
}

func (c revocationCluster) login(user, password string) (served func() bool, err error) {
	settings, err := (*login.Settings)(nil).As(config.ScramSHA512, user, password)
	if err != nil {
		return nil, err
	}
	return c.connect(settings)
}

func (c revocationCluster) must(served func() bool, err error) func() bool {
	c.Helper()
	if err != nil || !served() {
		c.Fatalf("the connection is not served: %v", err)
	}
	return served
}

// token creates a token with a command, and connects with it.
func (c revocationCluster) token(r cmdResult) (id string, served func() bool) {
	c.Helper()
	var created struct {
		ID       string `json:"token_id"`
		Password string
	}
	if err := json.Unmarshal([]byte(r.stdout), &created); err != nil {
		c.Fatalf("%+v: %v", r, err)
	}
	return created.ID, c.must(c.connect((*login.Settings)(nil).Delegated(func() (string, string) { return created.ID, created.Password })))
}

func TestDeletingAUserEndsItsSessionsAndTokens(t *testing.T) {
	t.Parallel()
	c := startForRevocation(t, "900000")
	c.ops("secret", "user create app --password env:NEW")
	c.ops("secret", "user create other --password env:NEW")
	c.ops("", "acl create --allow User:app --consume topic:orders group:app")
	app, other := c.must(c.login("app", "secret")), c.must(c.login("other", "secret"))
	_, byToken := c.token(c.as("app", "scram-sha-512", "", "token create -o json"))

	want(t, c.ops("", "user delete app --yes"), "these ACLs remain", "ALLOW User:app READ on topic:orders")
	if app() || byToken() || !other() {
		t.Errorf("served after the deletion: the user %t, its token %t, another user %t", app(), byToken(), other())
	}
	want(t, c.ops("secret", "user create app --password env:NEW"), "user app inherits these ACLs", "ALLOW User:app READ on group:app")
}

func TestExpiringATokenEndsItsSessions(t *testing.T) {
	t.Parallel()
	c := startForRevocation(t, "900000")
	now, servedNow := c.token(c.as("ops", "plain", "", "token create -o json"))
	later, servedLater := c.token(c.as("ops", "plain", "", "token create -o json"))
	if c.ops("", "token expire --yes "+now); servedNow() || !servedLater() {
		t.Error("the command must end the sessions of its token, and no others")
	}
	c.ops("", "token expire --yes --after 1s "+later)
	testwait.Until(t, "the session ends with the token", func() bool { return !servedLater() })
}

func TestChangingAPasswordEndsSessionsOnRequest(t *testing.T) {
	t.Parallel()
	c := startForRevocation(t, "900000")
	c.ops("first", "user create app --password env:NEW")
	served := c.must(c.login("app", "first"))
	if c.ops("second", "user password app --yes --password env:NEW"); !served() {
		t.Error("the session ended before the grace period")
	}
	if want(t, c.ops("second", "user password app --yes --password env:NEW --end-sessions"), "unchanged and still valid"); served() {
		t.Error("the session survived --end-sessions")
	}
	c.must(c.login("app", "second"))
}

func TestOnlyAnotherPasswordEndsSessionsAfterTheGracePeriod(t *testing.T) {
	t.Parallel()
	c := startForRevocation(t, "0")
	file := filepath.Join(t.TempDir(), "users.yaml")
	clitest.WriteFile(t, file, `users: {app: {password: "env:NEW", mechanisms: [SCRAM-SHA-256]}}`)
	c.ops("first", "user create app --password env:NEW --iterations 5000")
	served := c.must(c.login("app", "first"))
	want(t, c.ops("first", "user password app --yes --password env:NEW"), "password unchanged")
	want(t, c.ops("first", "apply -f "+file), "nothing to change")
	if want(t, c.ops("", "apply -f "+file), "no password was supplied for user app"); !served() {
		t.Fatal("setting the same password ended the session")
	}
	if r := c.as("ops", "plain", "second", "diff -f "+file); r.code != exit.Failure || !strings.Contains(r.stdout, "~ user app: set password") {
		t.Errorf("diff: %+v", r)
	}
	want(t, c.ops("second", "apply --yes -f "+file), "SCRAM-SHA-256 and SCRAM-SHA-512 with 5000 iterations", "user app: changed")
	if _, err := c.login("app", "first"); err == nil || served() {
		t.Errorf("the previous password still works: new connection %v, open connection %t", err, served())
	}
	c.must(c.login("app", "second"))
}

func TestSettingADeadLetterTopicRequiresWrite(t *testing.T) {
	t.Parallel()
	c := startForRevocation(t, "900000")
	c.ops("secret", "user create app --password env:NEW")
	c.ops("", "acl create --allow User:app --operation all group:jobs")
	set := func(config string) cmdResult {
		return c.as("app", "scram-sha-512", "", "group config set jobs "+config)
	}
	const name, copies = "errors.deadletterqueue.topic.name=dlq.payroll", "errors.deadletterqueue.copy.record.enable=true"
	want(t, set(name).stderr, "requires WRITE on topic dlq.payroll")
	c.ops("", "group config set jobs "+name)
	want(t, set(copies).stderr, "requires WRITE on topic dlq.payroll")
	if r := set("share.delivery.count.limit=3"); r.code != exit.OK {
		t.Errorf("an unrelated config: %+v", r)
	}
	c.ops("", "acl create --allow User:app --operation write topic:dlq.payroll")
	if r := set(copies); r.code != exit.OK {
		t.Errorf("with WRITE: %+v", r)
	}
}

func TestNodesSurviveAPasswordChangeAndHealthNamesThem(t *testing.T) {
	t.Parallel()
	const jaas = `PlainLoginModule required username="node" password="first" user_ops="secret" user_node=`
	c := revocationCluster{T: t}
	c.broker, _, _ = strings.Cut(kvorumtest.StartCluster(t, 2,
		kvorumtest.Property("listener.security.protocol.map", "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT"),
		kvorumtest.Property("sasl.enabled.mechanisms", "PLAIN"), kvorumtest.Property("sasl.mechanism.inter.broker.protocol", "PLAIN"),
		kvorumtest.Property("listener.name.plaintext.plain.sasl.jaas.config", jaas+`"first";`),
		kvorumtest.Property("kvorum.sasl.password.change.grace.ms", "0")).Bootstrap, ",")
	access := []string{"-b", c.broker, "-X", "user=ops", "-X", "pass=env:PASSWORD", "-X", "sasl.mechanism=plain"}
	produce := func() {
		t.Helper()
		if r := passwordShell.kvorumReads(t, "a\n", append([]string{"topic", "produce", "orders"}, access...)...); r.code != exit.OK {
			t.Fatalf("%+v", r)
		}
	}
	c.ops("", "topic create orders -p 1 -r 2 -c min.insync.replicas=2")
	produce()
	for _, broker := range []string{"1", "2"} {
		passwordShell.done(t, append([]string{"cluster", "config", "set", "--broker", broker, "listener.name.plaintext.plain.sasl.jaas.config=" + jaas + `"second";`},
			access...)...)
	}
	testwait.Until(t, "health names the node", func() bool {
		return strings.Contains(c.as("ops", "plain", "", "cluster health").stdout, "still uses an earlier password of user node")
	})
	produce()
}
