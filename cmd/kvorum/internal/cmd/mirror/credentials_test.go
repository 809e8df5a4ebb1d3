package mirror

import (
	"bytes"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"kvorum/cmd/kvorum/internal/clitest"
	"kvorum/protocol/mirror"
	"kvorum/security/login"
)

const testStores = "../../../../../security/stores/testdata/"

func read(t *testing.T, keepPlaceholders bool, lines ...string) (_ mirror.Credentials, warnings string, _ error) {
	file := filepath.Join(t.TempDir(), "source.properties")
	clitest.WriteFile(t, file, strings.Join(lines, "\n"))
	var cmd cobra.Command
	var stderr bytes.Buffer
	cmd.SetErr(&stderr)
	credentials, err := readCredentials(&cmd, file, keepPlaceholders)
	return credentials, stderr.String(), err
}

func TestStoresAreSentAsPEM(t *testing.T) {
	files := map[string]string{
		"security.protocol": "SSL", "ssl.truststore.location": testStores + "trust.jks", "ssl.truststore.password": "secret", "ssl.truststore.type": "JKS",
		"ssl.keystore.location": testStores + "keys-keytool.p12", "ssl.keystore.password": "secret",
		"ssl.provider": "SunJSSE", "schema.registry.url": "http://registry",
	}
	var lines []string
	for name, value := range files {
		lines = append(lines, name+"="+value)
	}
	credentials, warnings, err := read(t, false, lines...)
	if err != nil || !strings.HasSuffix(warnings, "do not support ssl.provider\n") {
		t.Fatalf("got error %v and warnings %q", err, warnings)
	}
	want := "security.protocol ssl.keystore.certificate.chain ssl.keystore.key ssl.keystore.type ssl.truststore.certificates ssl.truststore.type"
	if got := strings.Join(slices.Sorted(maps.Keys(credentials)), " "); got != want {
		t.Errorf("got the properties %s", got)
	}
	fromFiles, err := login.FromProperties(files)
	if err != nil {
		t.Fatal(err)
	}
	inline, err := login.FromProperties(credentials)
	if err != nil {
		t.Fatal(err)
	}
	a, b := fromFiles.TLS("h"), inline.TLS("h")
	if !a.RootCAs.Equal(b.RootCAs) || !slices.EqualFunc(a.Certificates[0].Certificate, b.Certificates[0].Certificate, bytes.Equal) {
		t.Error("the PEM text has other certificates than the stores")
	}
	if _, _, err := read(t, false, "ssl.truststore.location="+testStores+"trust.jks", "ssl.truststore.password=wrong"); err == nil {
		t.Error("a wrong password is accepted")
	}
}

func TestPlaceholders(t *testing.T) {
	t.Setenv("MIRROR_TEST_PASSWORD", "secret")
	lines := []string{
		"config.providers=env", "config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider",
		"ssl.truststore.location=" + testStores + "trust.jks", "ssl.truststore.password=${env:MIRROR_TEST_PASSWORD}",
		`sasl.jaas.config=M required username="u" password="${env:MIRROR_TEST_PASSWORD}";`,
	}
	for keep, password := range map[bool]string{false: `"secret"`, true: `"${env:MIRROR_TEST_PASSWORD}"`} {
		credentials, _, err := read(t, keep, lines...)
		if err != nil || !strings.Contains(credentials["sasl.jaas.config"], password) || credentials["ssl.truststore.certificates"] == "" {
			t.Errorf("keep placeholders %t: got %v, %v", keep, credentials, err)
		}
	}
}

func TestStoresOfAnOAuthProviderAreSentAsPEM(t *testing.T) {
	credentials, _, err := read(t, false, `sasl.jaas.config=M required ssl.truststore.location="`+testStores+`trust.jks";`)
	if entry := credentials["sasl.jaas.config"]; err != nil || strings.Contains(entry, "location") || !strings.Contains(entry, "BEGIN CERTIFICATE") {
		t.Errorf("got %q, %v", entry, err)
	}
}
