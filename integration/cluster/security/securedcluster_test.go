//go:build processes

package security

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
	"kvorum/internal/testkit/testcert"
)

// securedCluster is a secured cluster with one controller.
type securedCluster struct {
	*testing.T
	ctx        context.Context
	security   *cluster.Secured
	quorum     *cluster.Quorum
	controller *cluster.Node
	raft       map[string]string // TLS configs of the Raft port
}

func startCluster(t *testing.T) *securedCluster {
	t.Helper()
	w := formatCluster(t)
	w.quorum.Start(w.ctx, t)
	return w
}

// formatCluster is like startCluster, but does not start the controller.
func formatCluster(t *testing.T) *securedCluster {
	t.Helper()
	w := &securedCluster{T: t, security: cluster.NewSecured(t), raft: cluster.RaftTLS(t, t.TempDir(), 24*time.Hour, "127.0.0.1")}
	w.ctx = peer.WithClientOptions(t.Context(), w.security.Client()...)
	properties := w.security.Properties()
	maps.Copy(properties, w.raft)
	properties["listener.name.controller.ssl.client.auth"] = "required"
	w.quorum = cluster.FormatKvorum(w.ctx, t, cluster.Options{Size: 1, ReleaseVersion: "4.3-IV0", Properties: properties, Scram: w.security.Scram()})
	w.controller = w.quorum.Controllers[0].(*cluster.Node)
	return w
}

// checkRaftRejectsListenerCertificates checks that client and node certificates that are valid for the listeners cannot connect to the Raft port.
func (w *securedCluster) checkRaftRejectsListenerCertificates() {
	w.Helper()
	caPEM, err := os.ReadFile(w.raft["kvorum.raft.tls.ca.file"])
	if err != nil {
		w.Fatal(err)
	}
	trusted := x509.NewCertPool()
	trusted.AppendCertsFromPEM(caPEM)
	node, err := tls.LoadX509KeyPair(w.security.Keys, w.security.Keys)
	if err != nil {
		w.Fatal(err)
	}
	for _, shown := range []tls.Certificate{node, w.security.TLS.Certificates[0]} {
		config := &tls.Config{RootCAs: trusted, GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &shown, nil }}
		conn, err := (&tls.Dialer{Config: config}).DialContext(w.ctx, "tcp", w.controller.Properties["kvorum.raft.listener"])
		if err == nil { // With TLS 1.3, the rejection arrives after the handshake.
			_, err = conn.Read(make([]byte, 1))
			conn.Close()
		}
		if err == nil || !strings.Contains(err.Error(), "remote error: tls: unknown certificate authority") {
			w.Errorf("Raft port with a certificate from the listeners' CA: got %v, want an unknown CA alert", err)
		}
	}
}

// TestWrongCertificates checks that when a broker cannot connect to the controller because of its TLS configs, both the broker and the controller log
// the reason. The brokers retry continuously, but neither side may flood its log. It also checks that the Raft port rejects listener certificates.
func TestWrongCertificates(t *testing.T) {
	t.Parallel()
	w, other := startCluster(t), cluster.NewSecured(t)
	expired := filepath.Join(t.TempDir(), "over.pem")
	pair := w.security.CA.Issue(t, pkix.Name{CommonName: "over"}, -time.Hour)
	if err := os.WriteFile(expired, testcert.PEM(t, pair), 0o600); err != nil {
		t.Fatal(err)
	}
	cases := []struct{ key, value, broker, controller string }{
		{"ssl.keystore.location", other.Keys, "the peer rejected this node's certificate", "certificate signed by unknown authority"},
		{"ssl.keystore.location", expired, "the peer rejected this node's certificate", "certificate has expired"},
		{"ssl.truststore.location", other.Trusted, "the certificate of 127.0.0.1 is not trusted", "remote error: tls: bad certificate"},
		{"listener.security.protocol.map", "PLAINTEXT:SASL_SSL,CONTROLLER:PLAINTEXT", "so the listener may require TLS", "the client does not use TLS"},
	}
	w.checkRaftRejectsListenerCertificates()
	brokers := w.quorum.FormatKvorumBrokers(w.ctx, t, len(cases), w.security.Properties())
	for i, b := range brokers {
		b.AddProperties(t, map[string]string{cases[i].key: cases[i].value})
		b.Start(t)
	}
	controller := w.controller.Process().Log()
	for i, b := range brokers {
		for log, want := range map[string]string{b.Process().Log(): cases[i].broker, controller: cases[i].controller} {
			cluster.WaitUntil(t, fmt.Sprintf("%s contains %q", log, want), func() bool { return lines(t, log, want) > 0 })
		}
	}
	time.Sleep(3 * time.Second) // The brokers retry many times during this period.
	for i, b := range brokers {
		const maxOccurrences = 5
		for log, want := range map[string]string{b.Process().Log(): cases[i].broker, controller: cases[i].controller} {
			if n := lines(t, log, want); n > maxOccurrences {
				t.Errorf("%s has %d occurrences of %q", log, n, want)
			}
		}
	}
}

// lines counts the occurrences of text in a log file.
func lines(t *testing.T, log, text string) int {
	t.Helper()
	all, err := os.ReadFile(log)
	if err != nil {
		t.Fatal(err)
	}
	return bytes.Count(all, []byte(text))
}
