package node_test

import (
	"context"
	"crypto/tls"
	"crypto/x509/pkix"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"kvorum/internal/testkit/testcert"
)

// setQuotaOf sets a quota for an entity, given as alternating types and names.
func setQuotaOf(ctx context.Context, t *testing.T, c *kgo.Client, key string, value float64, entity ...string) {
	t.Helper()
	entry := kadm.AlterClientQuotaEntry{Ops: []kadm.AlterClientQuotaOp{{Key: key, Value: value}}}
	for i := 0; i < len(entity); i += 2 {
		entry.Entity = append(entry.Entity, kadm.ClientQuotaEntityComponent{Type: entity[i], Name: &entity[i+1]})
	}
	altered, err := kadm.NewClient(c).AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{entry})
	if err != nil || altered[0].Err != nil {
		t.Fatal(altered, err)
	}
}

// throttled reports whether a client is throttled after it produces a record.
func throttled(ctx context.Context, t *testing.T, address, id string, o ...kgo.Opt) bool {
	t.Helper()
	held := &throttles{}
	c := client(t, address, append(o, kgo.ClientID(id), kgo.WithHooks(held), kgo.AllowAutoTopicCreation(), kgo.DefaultProduceTopic("orders"),
		kgo.ProducerBatchCompression(kgo.NoCompression()))...)
	defer c.Close()
	if err := c.ProduceSync(ctx, kgo.StringRecord(strings.Repeat("x", 28_000))).FirstErr(); err != nil {
		t.Fatal(err)
	}
	held.mu.Lock()
	defer held.mu.Unlock()
	return len(held.times) > 0
}

// TestUserQuotas checks that the quota of a user, identified by certificate subject or SASL name, overrides a client ID quota, and that a quota for
// the user and client ID together overrides both.
func TestUserQuotas(t *testing.T) {
	t.Parallel()
	authority, dir := testcert.New(t, "authority"), t.TempDir()
	file := func(name string, content []byte) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	certificate := func(subject pkix.Name) kgo.Opt {
		return kgo.DialTLSConfig(&tls.Config{RootCAs: authority.Pool(), Certificates: []tls.Certificate{authority.Issue(t, subject, time.Hour)}})
	}
	for _, c := range []struct {
		name, protocol string
		lines          []string
		operator, user kgo.Opt
		principal      string
	}{
		{"certificates", "SSL", []string{
			"ssl.keystore.location=" + file("broker.pem", testcert.PEM(t, authority.Issue(t, pkix.Name{CommonName: "broker"}, time.Hour))),
			"ssl.truststore.location=" + file("ca.pem", authority.PEM()), "ssl.client.auth=required",
		}, certificate(pkix.Name{CommonName: "ops"}), certificate(pkix.Name{CommonName: "orders", Organization: []string{"shop"}}), "CN=orders,O=shop"},
		{"logins", "SASL_PLAINTEXT", []string{
			"sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256", `listener.name.clients.plain.sasl.jaas.config=PlainLoginModule required user_ops="secret" ;`,
		}, kgo.SASL(plain.Auth{User: "ops", Pass: "secret"}.AsMechanism()), kgo.SASL(scram.Auth{User: "orders", Pass: "secret"}.AsSha256Mechanism()), "orders"},
	} {
		t.Run(c.name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 3*testTimeout)
			defer cancel()
			address, stop := run(t, combined(t, append(c.lines,
				"listeners=CLIENTS://127.0.0.1:0,PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0",
				"listener.security.protocol.map=CLIENTS:"+c.protocol+",PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT")...))
			operator := client(t, address, c.operator)
			if c.protocol != "SSL" {
				created, err := kadm.NewClient(operator).AlterUserSCRAMs(ctx, nil,
					[]kadm.UpsertSCRAM{{User: "orders", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "secret"}})
				if err != nil || created.Error() != nil {
					t.Fatal(created, err)
				}
			}
			const much = 1e12
			setQuotaOf(ctx, t, operator, "producer_byte_rate", 1000, "user", c.principal)
			setQuotaOf(ctx, t, operator, "producer_byte_rate", much, "client-id", "free")
			if !throttled(ctx, t, address, "free", c.user) {
				t.Error("the client ID quota overrode the user quota")
			}
			if throttled(ctx, t, address, "free", c.operator) {
				t.Error("the user quota throttled a different user")
			}
			setQuotaOf(ctx, t, operator, "producer_byte_rate", much, "user", c.principal, "client-id", "free")
			if throttled(ctx, t, address, "free", c.user) {
				t.Error("the user quota overrode the (user, client ID) quota")
			}
			if err := stop(); err != nil {
				t.Fatal(err)
			}
		})
	}
}
