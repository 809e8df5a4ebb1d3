package login

import (
	"context"
	"crypto/tls"
	"crypto/x509/pkix"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kvorum/internal/testkit/testcert"
)

func TestProperties(t *testing.T) {
	const jaas = `org.apache.kafka.common.security.scram.ScramLoginModule required username="a,b" password="p\"w" ;`
	for _, c := range []struct {
		properties       string // separated by |
		tls              bool
		mechanism, first string // first is the expected prefix of the first SASL message
		want             string // expected substring of the error
	}{
		{"", false, "", "", ""},
		{"security.protocol=plaintext|sasl.mechanism=PLAIN", false, "", "", ""},
		{"security.protocol=SSL", true, "", "", ""},
		{"security.protocol=SASL_SSL|sasl.mechanism=PLAIN|sasl.jaas.config=" + jaas, true, "PLAIN", "\x00a,b\x00p\"w", ""},
		{"security.protocol=SASL_PLAINTEXT|sasl.mechanism=SCRAM-SHA-512|sasl.jaas.config=" + jaas, false, "SCRAM-SHA-512", "n,,n=a=2Cb,r=", ""},
		{"security.protocol=SASL_SSL |sasl.mechanism=PLAIN |sasl.jaas.config=" + jaas + " ", true, "PLAIN", "\x00a", ""},
		{"security.protocol=TLS", false, "", "", "invalid security.protocol=TLS: must be"},
		{"security.protocol=SASL_SSL", false, "", "", "sasl.mechanism is not set, which means Kerberos (GSSAPI); set it to one of PLAIN"},
		{"security.protocol=SASL_SSL|sasl.mechanism=EXTERNAL", false, "", "", "sasl.mechanism=EXTERNAL is not supported by this release"},
		{"security.protocol=SASL_SSL|sasl.mechanism=PLAIN", false, "", "", "sasl.jaas.config is not set"},
		{"security.protocol=SASL_SSL|sasl.mechanism=PLAIN|sasl.jaas.config=M required username=a;", false, "", "", "M needs a username and a password"},
		{"security.protocol=SSL|ssl.truststore.location=/gone", false, "", "", "ssl.truststore.location: open /gone"},
		{"security.protocol=SSL|ssl.truststore.location=a|ssl.truststore.certificates=b", false, "", "", "are both set"},
		{"security.protocol=SSL|ssl.keystore.key=k", false, "", "", "ssl.keystore.key: no private key found"},
	} {
		properties := map[string]string{}
		for _, p := range strings.Split(c.properties, "|") {
			key, value, _ := strings.Cut(p, "=")
			properties[key] = value
		}
		s, err := FromProperties(properties)
		if c.want != "" {
			if err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("%s: got error %v, want it to contain %q", c.properties, err, c.want)
			}
			continue
		}
		if err != nil {
			t.Errorf("%s: %v", c.properties, err)
			continue
		}
		if (s.TLS("h") != nil) != c.tls || (s.SASL() != nil) != (c.mechanism != "") {
			t.Errorf("%s: got TLS %t, SASL %t", c.properties, s.TLS("h") != nil, s.SASL() != nil)
		}
		if s.SASL() == nil {
			continue
		}
		_, first, err := s.SASL().Authenticate(context.Background(), "h")
		if err != nil || s.SASL().Name() != c.mechanism || !strings.HasPrefix(string(first), c.first) {
			t.Errorf("%s: got mechanism %s with first message %q (%v)", c.properties, s.SASL().Name(), first, err)
		}
	}
}

// TestPropertiesAreTrimmed checks that trailing white space, which is invisible in a file, is ignored as in Kafka.
func TestPropertiesAreTrimmed(t *testing.T) {
	s, err := FromProperties(map[string]string{
		"security.protocol": "SSL ", "ssl.truststore.location": "../stores/testdata/trust.jks ", "ssl.truststore.password": "secret\t",
		"ssl.enabled.protocols": "TLSv1.3 ",
	})
	if err != nil {
		t.Fatal(err)
	}
	if c := s.TLS("h"); c == nil || c.RootCAs == nil || c.MinVersion != tls.VersionTLS13 {
		t.Errorf("unexpected TLS config %+v", c)
	}
}

// TestServerCertificateVerification checks that only a trusted certificate for the right host is accepted. As in Java, the common name is used if the
// certificate has no DNS names.
func TestServerCertificateVerification(t *testing.T) {
	authority, other := testcert.New(t, "authority"), testcert.New(t, "another")
	trusted := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(trusted, authority.PEM(), 0o600); err != nil {
		t.Fatal(err)
	}
	issue := func(a *testcert.Authority, name string, life time.Duration) tls.Certificate {
		return a.Issue(t, pkix.Name{CommonName: name}, life)
	}
	named := issue(authority, "broker-1", time.Hour)
	for _, c := range []struct {
		name, host        string
		shown             tls.Certificate
		skipHostnameCheck bool
		want              string
	}{
		{"matching name", "localhost", named, false, ""},
		{"by address", "127.0.0.1", named, false, ""},
		{"wrong host", "broker-2", named, false, "does not match the host name"},
		{"wrong host, verification disabled", "broker-2", named, true, ""},
		{"a common name with DNS names", "broker-1", named, false, "does not match the host name"},
		{"a common name alone", "broker-1", authority.IssueWithoutSAN(t, "broker-1"), false, ""},
		{"a common name with an IP address", "broker-1", authority.IssueWithoutSAN(t, "broker-1", net.IPv4(127, 0, 0, 1)), false, ""},
		{"an address as a common name", "127.0.0.2", authority.IssueWithoutSAN(t, "127.0.0.2"), false, "does not match the host name"},
		{"another common name", "broker-2", authority.IssueWithoutSAN(t, "broker-1"), false, "does not match the host name"},
		{"untrusted CA", "localhost", issue(other, "broker-1", time.Hour), false, "is not trusted"},
		{"untrusted CA, hostname verification disabled", "localhost", issue(other, "broker-1", time.Hour), true, "is not trusted"},
		{"expired", "localhost", issue(authority, "broker-1", -time.Hour), false, "is not trusted"},
	} {
		properties := map[string]string{"security.protocol": "SSL", "ssl.truststore.location": trusted}
		if c.skipHostnameCheck {
			properties["ssl.endpoint.identification.algorithm"] = ""
		}
		s, err := FromProperties(properties)
		if err != nil {
			t.Fatal(err)
		}
		err = handshake(t, c.shown, s.TLS(c.host))
		if c.want == "" && err != nil || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: got error %v, want it to contain %q", c.name, err, c.want)
		}
	}
}

// handshake connects to a server that presents the given certificate, and returns the client's error.
func handshake(t *testing.T, shown tls.Certificate, client *tls.Config) error {
	t.Helper()
	l, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{shown}})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	served := make(chan struct{})
	defer func() { <-served }()
	go func() {
		defer close(served)
		if conn, err := l.Accept(); err == nil {
			_ = conn.(*tls.Conn).Handshake() // the client reports any failure
			conn.Close()
		}
	}()
	conn, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(20 * time.Second))
	return tls.Client(conn, client).Handshake()
}
