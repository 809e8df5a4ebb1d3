package config

import (
	"crypto/tls"
	"fmt"
	"strings"
	"testing"
)

// parseTLS returns the TLS config of the listener named SSL.
func parseTLS(t *testing.T, lines ...string) (*TLS, error) {
	t.Helper()
	n, err := parseNode(t, encryptedListener+strings.Join(lines, "\n"))
	if err != nil {
		return nil, err
	}
	return n.Broker.Listeners[1].TLS, nil
}

func TestListenerTLS(t *testing.T) {
	got, err := parseTLS(t, "ssl.keystore.location=all", "ssl.keystore.password=p", "ssl.client.auth=requested",
		"listener.name.ssl.ssl.keystore.location=own", "listener.name.ssl.ssl.client.auth=required", "ssl.truststore.location=ca",
		"ssl.principal.mapping.rules=DEFAULT", "listener.name.ssl.ssl.principal.mapping.rules=RULE:CN=([^,]*),O=shop/$1/")
	if err != nil {
		t.Fatal(err)
	}
	want := TLS{
		Keys: Store{File: "own", Password: "p"}, Trusted: Store{File: "ca"}, KeyPassword: "p",
		MinVersion: tls.VersionTLS12, MaxVersion: tls.VersionTLS13, ClientAuth: RequiredClientAuth, Principals: "RULE:CN=([^,]*),O=shop/$1/",
	}
	if fmt.Sprintf("%+v", *got) != fmt.Sprintf("%+v", want) {
		t.Errorf("got  %+v\nwant %+v", *got, want)
	}
}

// TestTLSVersions checks the version range that results from ssl.enabled.protocols and ssl.cipher.suites, given that Go cannot select individual TLS
// 1.3 suites.
func TestTLSVersions(t *testing.T) {
	const old, tls13 = "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384", "TLS_AES_128_GCM_SHA256"
	for _, c := range []struct {
		protocols, suites      string
		minVersion, maxVersion uint16
		chosen                 int
		want                   string // substring of the error
	}{
		{"TLSv1.2,TLSv1.3", "", tls.VersionTLS12, tls.VersionTLS13, 0, ""},
		{"TLSv1.2", "", tls.VersionTLS12, tls.VersionTLS12, 0, ""},
		{"TLSv1.3", "", tls.VersionTLS13, tls.VersionTLS13, 0, ""},
		{"", "", tls.VersionTLS12, tls.VersionTLS13, 0, ""},
		{"TLSv1.2,TLSv1.3", old, tls.VersionTLS12, tls.VersionTLS12, 1, ""},
		{"TLSv1.2,TLSv1.3", tls13, tls.VersionTLS13, tls.VersionTLS13, 0, ""},
		{"TLSv1.2,TLSv1.3", tls13 + "," + old, tls.VersionTLS12, tls.VersionTLS13, 1, ""},
		{"TLSv1.3", old, 0, 0, 0, "ssl.cipher.suites has no suite for the versions in ssl.enabled.protocols"},
		{"TLSv1.2,TLSv1.1,TLSv1", "", tls.VersionTLS12, tls.VersionTLS12, 0, ""}, // from Apache Kafka's older documentation
		{"TLSv1.1,TLSv1", "", 0, 0, 0, "TLSv1.1,TLSv1 is obsolete and not supported; use TLSv1.2 or TLSv1.3"},
		{"TLSv1.2,TLS1.3", "", 0, 0, 0, "unknown TLS version TLS1.3; use TLSv1.2 or TLSv1.3"},
		{"TLSv1.2", "TLS_RSA_WITH_RC4_128_SHA", 0, 0, 0, "none of the cipher suites is both supported and secure"},
		{"TLSv1.2", "TLS_DHE_RSA_WITH_AES_256_GCM_SHA384," + old, tls.VersionTLS12, tls.VersionTLS12, 1, ""},
	} {
		got, err := parseTLS(t, "ssl.keystore.location=k", "ssl.enabled.protocols="+c.protocols, "ssl.cipher.suites="+c.suites)
		switch {
		case c.want != "":
			if err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("%s with %q: got error %v, want it to contain %q", c.protocols, c.suites, err, c.want)
			}
		case err != nil:
			t.Errorf("%s with %q: %v", c.protocols, c.suites, err)
		case got.MinVersion != c.minVersion || got.MaxVersion != c.maxVersion || len(got.CipherSuites) != c.chosen:
			t.Errorf("%s with %q: got %x to %x, %d suites; want %x to %x, %d",
				c.protocols, c.suites, got.MinVersion, got.MaxVersion, len(got.CipherSuites), c.minVersion, c.maxVersion, c.chosen)
		}
	}
}

// TestInconsistentStores checks that incomplete or conflicting keystore and truststore configs are rejected with an actionable error.
func TestInconsistentStores(t *testing.T) {
	for _, c := range []struct{ lines, want string }{
		{"", "listener SSL: no server certificate is configured; set ssl.keystore.location"},
		{"ssl.keystore.key=k", "listener SSL: ssl.keystore.key is set without ssl.keystore.certificate.chain"},
		{"ssl.keystore.certificate.chain=c", "listener SSL: ssl.keystore.certificate.chain is set without ssl.keystore.key"},
		{"listener.name.ssl.ssl.keystore.location=f\nssl.keystore.key=k\nssl.keystore.certificate.chain=c",
			"line 7: listener SSL: ssl.keystore.location and an inline key or certificate chain are both set; remove one of them"},
		{"ssl.keystore.location=f\nssl.truststore.location=t\nssl.truststore.certificates=c",
			"line 8: listener SSL: ssl.truststore.location and ssl.truststore.certificates are both set; remove one of them"},
	} {
		if _, err := parseTLS(t, c.lines); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q: got error %v, want it to contain %q", c.lines, err, c.want)
		}
	}
}

// TestUnusedTLSConfigs checks that TLS configs that no listener uses are accepted and reported as ignored.
func TestUnusedTLSConfigs(t *testing.T) {
	n := mustNode(t, both+"ssl.keystore.location=k\nssl.client.auth=required\nlistener.name.other.ssl.keystore.password=p\n")
	if got, want := strings.Join(n.WithoutEffect, " "), "listener.name.other.ssl.keystore.password ssl.client.auth ssl.keystore.location"; got != want {
		t.Errorf("got ignored configs %s, want %s", got, want)
	}
	n = mustNode(t, encrypted+"ssl.client.auth=required\nlistener.name.plaintext.ssl.keystore.password=p\n")
	if got, want := strings.Join(n.WithoutEffect, " "), "listener.name.plaintext.ssl.keystore.password"; got != want {
		t.Errorf("got ignored configs %s, want %s", got, want)
	}
}

// TestListenerMissingFromProtocolMap checks that a listener without an entry in the protocol map does not default to PLAINTEXT if the node has
// security configs.
func TestListenerMissingFromProtocolMap(t *testing.T) {
	file := replace(both, "listeners", "CONTROLLER://localhost:9093,PLAINTEXT://localhost:9092,CLIENTS://localhost:9094")
	if n := mustNode(t, file); len(n.Broker.Listeners) != 2 {
		t.Errorf("got listeners %v", n.Broker.Listeners)
	}
	for _, line := range []string{"ssl.keystore.location=k", "listener.name.clients.sasl.enabled.mechanisms=SCRAM-SHA-512"} {
		_, err := parseNode(t, file+line+"\n")
		if want := "listener.security.protocol.map has no entry for listener CLIENTS, which would leave it unsecured"; err == nil ||
			!strings.Contains(err.Error(), want) {
			t.Errorf("%s: got error %v, want it to contain %q", line, err, want)
		}
	}
}
