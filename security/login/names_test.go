package login

import (
	"crypto/x509/pkix"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"kvorum/internal/testkit/testcert"
	"kvorum/internal/testkit/testkdc"
)

// TestNames checks the names for each kind of authentication. A tool that prunes users relies on them to recognize its own user.
func TestNames(t *testing.T) {
	file := filepath.Join(t.TempDir(), "ci.pem")
	pair := testcert.New(t, "authority").Issue(t, pkix.Name{CommonName: "ci", Organization: []string{"shop"}}, time.Hour)
	if err := os.WriteFile(file, testcert.PEM(t, pair), 0o600); err != nil {
		t.Fatal(err)
	}
	const scram = "org.apache.kafka.common.security.scram.ScramLoginModule required username=ci password=x"
	for _, c := range []struct {
		properties map[string]string
		want       []string
	}{
		{nil, nil},
		{map[string]string{"security.protocol": "SSL"}, nil},
		{map[string]string{"security.protocol": "SSL", "ssl.keystore.location": file}, []string{"ci", "CN=ci,O=shop"}},
		{map[string]string{"security.protocol": "SASL_SSL", "ssl.keystore.location": file, "sasl.mechanism": "PLAIN", "sasl.jaas.config": scram + ";"},
			[]string{"ci"}},
		{map[string]string{"security.protocol": "SASL_SSL", "sasl.mechanism": "SCRAM-SHA-256", "sasl.jaas.config": scram + ` tokenauth="true";`}, nil},
		{map[string]string{"security.protocol": "SASL_SSL", "sasl.mechanism": "OAUTHBEARER", "sasl.jaas.config": "M required unsecuredLoginStringClaim_sub=ci;"},
			[]string{"ci"}},
	} {
		s, err := FromProperties(c.properties)
		if err != nil {
			t.Fatal(err)
		}
		if got := s.Names(t.Context()); !slices.Equal(got, c.want) {
			t.Errorf("%v: got %q, want %q", c.properties, got, c.want)
		}
	}
	kdc := testkdc.New(t, time.Hour)
	useKDC(t, kdc)
	s, m := newService(t, kdc.Keytab("kafka/broker1")), orders(t, kdc)
	if _, _, err := s.accept(m); err != nil {
		t.Fatal(err)
	}
	if got := (&Settings{sasl: m}).Names(t.Context()); !slices.Contains(got, "orders") {
		t.Errorf("Kerberos: got %q", got)
	}
}
