package cluster

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"kvorum/config"
	"kvorum/internal/testkit/testcert"
)

// Secured configures a secured cluster, in which all client, broker and controller connections use TLS and SCRAM authentication. It works for both
// kvorum and Apache Kafka nodes.
type Secured struct {
	CA *testcert.Authority
	// Keys is the path of the key pair that all nodes present. Trusted is the path of the CA certificate.
	Keys, Trusted string
	// TLS is the client TLS config. It includes a client certificate.
	TLS *tls.Config

	hosts []net.IP // node addresses other than 127.0.0.1
}

// SecuredUser and SecuredPassword are the credentials of every node and client.
const (
	SecuredUser     = "node"
	SecuredPassword = "planted-and-in-no-log"
)

// certificateLifetime is the validity period of test certificates. It exceeds the duration of the longest test.
const certificateLifetime = 24 * time.Hour

// NewSecured creates the CA and the initial key pair, with the common name "first". hosts lists the node addresses other than 127.0.0.1.
func NewSecured(t testing.TB, hosts ...string) *Secured {
	t.Helper()
	dir := t.TempDir()
	c := &Secured{CA: testcert.New(t, "listeners"), Keys: filepath.Join(dir, "node.pem"), Trusted: filepath.Join(dir, "ca.pem")}
	for _, host := range hosts {
		c.hosts = append(c.hosts, net.ParseIP(host))
	}
	client := c.CA.Issue(t, pkix.Name{CommonName: "client"}, certificateLifetime)
	c.TLS = &tls.Config{RootCAs: c.CA.Pool(), Certificates: []tls.Certificate{client}, MinVersion: tls.VersionTLS12}
	if err := os.WriteFile(c.Trusted, c.CA.PEM(), 0o600); err != nil {
		t.Fatal(err)
	}
	c.Renew(t, "first")
	return c
}

// Renew replaces the nodes' key pair with a new one that has the given common name, and returns its certificate.
func (c *Secured) Renew(t testing.TB, name string) *x509.Certificate {
	t.Helper()
	pair := c.CA.Issue(t, pkix.Name{CommonName: name}, certificateLifetime, c.hosts...)
	if err := os.WriteFile(c.Keys, testcert.PEM(t, pair), 0o600); err != nil {
		t.Fatal(err)
	}
	return pair.Leaf
}

// Properties returns the security configs for every node. Despite its name, the PLAINTEXT listener, which this package uses for client and
// inter-broker traffic, uses SASL_SSL.
func (c *Secured) Properties() map[string]string {
	const mechanism = "SCRAM-SHA-512"
	login := fmt.Sprintf("org.apache.kafka.common.security.scram.ScramLoginModule required username=%q password=%q;", SecuredUser, SecuredPassword)
	return map[string]string{
		"listener.security.protocol.map": "PLAINTEXT:SASL_SSL,CONTROLLER:SASL_SSL",
		"ssl.keystore.type":              "PEM", "ssl.keystore.location": c.Keys,
		"ssl.truststore.type": "PEM", "ssl.truststore.location": c.Trusted,
		"sasl.enabled.mechanisms": mechanism, "sasl.mechanism.inter.broker.protocol": mechanism, "sasl.mechanism.controller.protocol": mechanism,
		"authorizer.class.name": config.StandardAuthorizer, "super.users": "User:" + SecuredUser,
		"connections.max.reauth.ms":                               "5000", // forces frequent reauthentication
		"listener.name.plaintext.scram-sha-512.sasl.jaas.config":  login,
		"listener.name.controller.scram-sha-512.sasl.jaas.config": login,
	}
}

// Scram returns the --add-scram argument that creates the user.
func (*Secured) Scram() string {
	return fmt.Sprintf("SCRAM-SHA-512=[name=%s,password=%s]", SecuredUser, SecuredPassword)
}

// Client returns the TLS and SASL options for a client.
func (c *Secured) Client() []kgo.Opt {
	return []kgo.Opt{
		kgo.DialTLSConfig(c.TLS),
		kgo.SASL(scram.Auth{User: SecuredUser, Pass: SecuredPassword}.AsSha512Mechanism()),
	}
}
