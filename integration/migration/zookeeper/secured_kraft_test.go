//go:build processes

package zookeeper

import (
	"context"
	"encoding/base64"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"kvorum/integration/kit/cluster"
	"kvorum/internal/testkit/testcert"
)

// kraftSecurity holds the security configs of a KRaft cluster's nodes and clients. It is empty for an unsecured cluster.
type kraftSecurity struct {
	authority            *testcert.Authority
	controllers, brokers map[string]string // additional configs for each role
	scram                string            // SCRAM user that the controllers are formatted with
	toControllers        []kgo.Opt
	toBrokers            []kgo.Opt
	files                []string // client properties files: first for brokers, then for controllers
	options              []string // the controller client configs as command-line flags
}

// secureKRaft enables TLS and SASL on all listeners. Apache Kafka's controllers have no SCRAM users until they have a quorum, so the controllers
// authenticate PLAIN users from their own config files, and also require a client certificate. Brokers authenticate to each other with SCRAM.
func secureKRaft(t *testing.T) *kraftSecurity {
	t.Helper()
	const password = "known-to-controllers"
	c := cluster.NewSecured(t)
	e := &kraftSecurity{authority: c.CA, brokers: c.Properties(), scram: c.Scram(), toBrokers: c.Client()}
	e.toControllers = []kgo.Opt{kgo.DialTLSConfig(c.TLS), kgo.SASL(plain.Auth{User: cluster.SecuredUser, Pass: password}.AsMechanism())}
	login := fmt.Sprintf("org.apache.kafka.common.security.plain.PlainLoginModule required username=%q password=%q user_%s=%q;",
		cluster.SecuredUser, password, cluster.SecuredUser, password)
	for _, key := range []string{"connections.max.reauth.ms", "listener.name.controller.scram-sha-512.sasl.jaas.config"} {
		delete(e.brokers, key)
	}
	e.brokers["delegation.token.secret.key"] = "a-key-of-tokens"
	e.controllers = map[string]string{
		"listener.security.protocol.map": "CONTROLLER:SASL_SSL", "listener.name.controller.ssl.client.auth": "required",
		"listener.name.controller.sasl.enabled.mechanisms": "PLAIN",
	}
	for _, key := range []string{"ssl.keystore.type", "ssl.keystore.location", "ssl.truststore.type", "ssl.truststore.location",
		"authorizer.class.name", "super.users", "delegation.token.secret.key"} {
		e.controllers[key] = e.brokers[key]
	}
	for _, of := range []map[string]string{e.controllers, e.brokers} {
		of["sasl.mechanism.controller.protocol"], of["listener.name.controller.plain.sasl.jaas.config"] = "PLAIN", login
	}
	trusted := "security.protocol=SASL_SSL\nssl.truststore.location=" + c.Trusted + "\n"
	e.files = []string{
		write(t, trusted+"sasl.mechanism=SCRAM-SHA-512\nsasl.jaas.config="+e.brokers["listener.name.plaintext.scram-sha-512.sasl.jaas.config"]+"\n"),
		write(t, trusted+"ssl.keystore.location="+c.Keys+"\nsasl.mechanism=PLAIN\nsasl.jaas.config="+login+"\n"),
	}
	t.Setenv("CONTROLLERS_PASSWORD", password)
	for _, option := range []string{"tls.ca=" + c.Trusted, "tls.cert=" + c.Keys, "tls.key=" + c.Keys, "sasl.mechanism=plain",
		"user=" + cluster.SecuredUser, "pass=env:CONTROLLERS_PASSWORD"} {
		e.options = append(e.options, "-X", option)
	}
	return e
}

// mutualTLSKRaft enables mutual TLS on all listeners. The client certificate determines the principal.
func mutualTLSKRaft(t *testing.T) *kraftSecurity {
	t.Helper()
	c := cluster.NewSecured(t)
	e := &kraftSecurity{authority: c.CA, controllers: map[string]string{}, brokers: map[string]string{}}
	e.toControllers = []kgo.Opt{kgo.DialTLSConfig(c.TLS)}
	e.toBrokers = e.toControllers
	properties := c.Properties()
	for _, of := range []map[string]string{e.controllers, e.brokers} {
		for _, key := range []string{"ssl.keystore.type", "ssl.keystore.location", "ssl.truststore.type", "ssl.truststore.location", "authorizer.class.name"} {
			of[key] = properties[key]
		}
		of["ssl.client.auth"], of["super.users"] = "required", "User:first;User:client" // the nodes' certificate and the certificate in c.TLS
		of["ssl.principal.mapping.rules"] = `RULE:^CN=(\\w+)$/$1/`
		of["listener.security.protocol.map"] = "PLAINTEXT:SSL,CONTROLLER:SSL"
	}
	file := write(t, "security.protocol=SSL\nssl.truststore.location="+c.Trusted+"\nssl.keystore.location="+c.Keys+"\n")
	e.files = []string{file, file}
	e.options = []string{"-X", "tls.ca=" + c.Trusted, "-X", "tls.cert=" + c.Keys, "-X", "tls.key=" + c.Keys}
	return e
}

// write creates a file that only its owner can read, and returns the path.
func write(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "client.properties")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// fill completes a plan's config lines as an operator would. The plan has placeholders for values that nodes do not report, and fill takes those
// values from the nodes' config files.
func (e *kraftSecurity) fill(t *testing.T, lines []string) map[string]string {
	t.Helper()
	file := map[string]string{}
	for _, line := range lines {
		key, value, _ := strings.Cut(line, "=")
		switch value {
		case "(same as the current value)":
			value = e.controllers[key]
		case "(same as the brokers)":
			value = e.brokers[key]
		}
		if value == "" || strings.HasPrefix(value, "(") {
			t.Errorf("cannot fill in the placeholder in %q", line)
		}
		file[key] = value
	}
	for _, key := range slices.Sorted(maps.Keys(e.controllers)) {
		skip := key == "listener.security.protocol.map" || strings.HasSuffix(key, "store.type") // kvorum detects store types from the file content
		if !skip && file[key] != e.controllers[key] {
			t.Errorf("controller config %s was %q, but the plan sets %q", key, e.controllers[key], file[key])
		}
	}
	return file
}

// token is a delegation token that was created before the migration.
type token kadm.DelegationToken

func newToken(ctx context.Context, t *testing.T, adm *kadm.Client) token {
	t.Helper()
	created, err := adm.CreateDelegationToken(ctx, kadm.CreateDelegationToken{MaxLifetime: -time.Millisecond}) // the maximum lifetime that the cluster allows
	if err != nil {
		t.Fatal(err)
	}
	return token(created)
}

// check authenticates with the token and has the controllers renew it.
func (d token) check(ctx context.Context, t *testing.T, c *Cluster, adm *kadm.Client) {
	t.Helper()
	auth := scram.Auth{User: d.TokenID, Pass: base64.StdEncoding.EncodeToString(d.HMAC), IsToken: true}
	other := *c
	other.ClientOpts = []kgo.Opt{c.ClientOpts[0], kgo.SASL(auth.AsSha512Mechanism())}
	client := other.Client(t)
	waitUntil(t, "authentication with the token", func() bool { return client.Ping(ctx) == nil })
	waitUntil(t, "the token to be renewed", func() bool {
		_, err := adm.RenewDelegationToken(ctx, d.HMAC, -time.Millisecond)
		return err == nil
	})
}
