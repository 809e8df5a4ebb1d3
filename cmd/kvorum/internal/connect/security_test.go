package connect

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"kvorum/cmd/kvorum/internal/clitest"
	"kvorum/cmd/kvorum/internal/env"
)

// TestSecurityOptions checks the conversion of -X options to Apache Kafka client properties.
func TestSecurityOptions(t *testing.T) {
	password := filepath.Join(t.TempDir(), "password")
	clitest.WriteFile(t, password, "from a \"file\"\n")
	for _, c := range []struct {
		options string // separated by spaces
		before  string // security.protocol in the file
		want    string // security.protocol, sasl.mechanism and the password, or an error
	}{
		{"tls.enabled=true", "", "SSL"},
		{"tls.enabled=false", "SSL", "PLAINTEXT"},
		{"tls.enabled=yes", "", "tls.enabled must be true or false"},
		{"tls.ca=ca.pem", "SASL_PLAINTEXT", "SASL_SSL"},
		{"tls.cert=c.pem", "", "must be used together"},
		{"user=a pass=literal", "SASL_SSL ", "SASL_SSL SCRAM-SHA-256 password=\"literal\""}, // trailing space in the file
		{"user=a pass=env:KVORUM_TEST_PASSWORD", "TLS", "invalid security.protocol=TLS: must be"},
		{"user=a pass=file:" + password, "", `SASL_PLAINTEXT SCRAM-SHA-256 password="from a \"file\""`},
		{"user=a pass=env:KVORUM_TEST_PASSWORD sasl.mechanism=plain", "SSL", `SASL_SSL PLAIN password="from a variable"`},
		{"user=a pass=env:KVORUM_TEST_GONE", "", "environment variable is not set"},
		{"pass=literal", "", "requires -X user"},
		{"user=a pass=literal", "", `SASL_PLAINTEXT SCRAM-SHA-256 password="literal"`},
	} {
		o, p := SecurityOptions{}, map[string]string{"security.protocol": c.before}
		for _, option := range strings.Fields(c.options) {
			key, value, _ := strings.Cut(option, "=")
			o[key] = value
		}
		var output strings.Builder
		cmd := &cobra.Command{}
		new(BrokerFlags).Add(cmd)
		cmd.SetErr(&output)
		cmd.SetContext(env.NewContext(t.Context(), env.Vars{"KVORUM_TEST_PASSWORD=from a variable"}))
		err := o.applyTo(cmd, p)
		_, secret, _ := strings.Cut(strings.TrimSuffix(p["sasl.jaas.config"], ";"), " password=")
		got := strings.TrimSpace(p["security.protocol"] + " " + p["sasl.mechanism"])
		if secret != "" {
			got += " password=" + secret
		}
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s over %q: got %s, want %s", c.options, c.before, got, c.want)
		}
		warned := strings.Contains(output.String(), "process list")
		if warned != strings.Contains(c.want, "literal") || strings.Contains(output.String(), "literal") {
			t.Errorf("%s: unexpected warning output %q", c.options, output.String())
		}
	}
}

// TestCompletionUsesTheCommandsSecurity checks that completion uses the same security as the command being typed. It must not send plaintext or prompt for a
// password.
func TestCompletionUsesTheCommandsSecurity(t *testing.T) {
	file := filepath.Join(t.TempDir(), "client.properties")
	clitest.WriteFile(t, file, "security.protocol=SSL\n")
	words := []string{"-b", "127.0.0.1:0", "--command-config", file}
	for _, needsPassword := range []bool{false, true} {
		if needsPassword {
			words = append(words, "-X", "user=ops")
		}
		cmd := &cobra.Command{}
		new(BrokerFlags).Add(cmd)
		if err := cmd.ParseFlags(words); err != nil {
			t.Fatal(err)
		}
		a, err := CompletionAccess(cmd)
		if needsPassword != (err != nil) || !needsPassword && a.Security.TLS("broker") == nil {
			t.Errorf("%v: got access %+v, %v", words, a, err)
		}
	}
}
