package node_test

import (
	"context"
	"crypto/tls"
	"crypto/x509/pkix"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"kvorum/internal/testkit/testcert"
)

// TestSecuredNode checks that a node with TLS and SASL on every connection, including from its broker to its controller, serves authenticated
// clients. Its metrics require a client certificate.
func TestSecuredNode(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 3*testTimeout)
	defer cancel()
	authority, dir := testcert.New(t, "authority"), t.TempDir()
	own := authority.Issue(t, pkix.Name{CommonName: "node"}, time.Hour)
	for name, content := range map[string][]byte{"ca.pem": authority.PEM(), "node.pem": testcert.PEM(t, own)} {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	const login = `.plain.sasl.jaas.config=PlainLoginModule required username="node" password="secret" user_node="secret";`
	at, stop := runNode(t, combined(t, "listener.security.protocol.map=PLAINTEXT:SASL_SSL,CONTROLLER:SASL_SSL",
		"ssl.keystore.location="+filepath.Join(dir, "node.pem"), "ssl.truststore.location="+filepath.Join(dir, "ca.pem"), "ssl.client.auth=required",
		"sasl.enabled.mechanisms=PLAIN", "sasl.mechanism.inter.broker.protocol=PLAIN", "sasl.mechanism.controller.protocol=PLAIN",
		"listener.name.plaintext"+login, "listener.name.controller"+login,
		"kvorum.metrics.listener=127.0.0.1:0", "kvorum.metrics.security.protocol=SSL"))
	c := client(t, at.Client.String(), kgo.DialTLSConfig(&tls.Config{RootCAs: authority.Pool()}), kgo.DefaultProduceTopic("orders"),
		kgo.SASL(plain.Auth{User: "node", Pass: "secret"}.AsMechanism()), kgo.AllowAutoTopicCreation())
	if err := c.ProduceSync(ctx, kgo.StringRecord("x")).FirstErr(); err != nil {
		t.Error(err)
	}
	if _, err := scrape(ctx, at.HTTP, &tls.Config{RootCAs: authority.Pool()}); err == nil {
		t.Error("scrape without a client certificate succeeded")
	}
	text, err := scrape(ctx, at.HTTP, &tls.Config{RootCAs: authority.Pool(), Certificates: []tls.Certificate{own}})
	for _, listener := range []string{"PLAINTEXT", "CONTROLLER"} {
		if want := `kvorum_listener_certificate_expiration_timestamp_seconds{listener="` + listener + `"}`; err != nil || !strings.Contains(text, want) {
			t.Errorf("metrics lack %s: %v", want, err)
		}
	}
	if err := stop(); err != nil {
		t.Error(err)
	}
}

func scrape(ctx context.Context, at net.Addr, config *tls.Config) (string, error) {
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: config}}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+at.String()+"/metrics", nil)
	if err != nil {
		return "", err
	}
	res, err := client.Do(req)
	if err != nil {
		return "", err
	}
	defer func() { _ = res.Body.Close() }()
	text, err := io.ReadAll(res.Body)
	return string(text), err
}
