package main

import (
	"crypto/x509/pkix"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kvorum/cmd/kvorum/internal/clitest"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/internal/testkit/testcert"
)

// TestConsoleRejectsInvalidLoginFlags checks that invalid login flags are rejected before the console starts.
func TestConsoleRejectsInvalidLoginFlags(t *testing.T) {
	t.Parallel()
	for words, wrong := range map[string]string{
		"--login=KERBEROS":                           "invalid --login mechanism KERBEROS: must be one of",
		"--login=OAUTHBEARER":                        "--oauth-issuer",
		"--oauth-client=kvorum":                      "--oauth-client requires --oauth-issuer",
		"--oauth-issuer=https://login.example.com":   "--oauth-client",
		"--oauth-issuer=login --oauth-client=k":      "--oauth-issuer: provider URL is not a valid https URL",
		"--oauth-issuer=http://a.b --oauth-client=k": "unencrypted",
		"--oauth-issuer=https://a.b --oauth-client=k --oauth-secret=env:KVORUM_NO_SUCH_VARIABLE": "environment variable is not set",
	} {
		r := kvorum(t, append([]string{"console", "-b", freeAddress(t)}, strings.Fields(words)...)...)
		if r.code == exit.OK || !strings.Contains(r.stderr, wrong) {
			t.Errorf("console %s: got %+v, want %q", words, r, wrong)
		}
	}
}

func TestConsoleLoginNeedsNoCredentialsOfItsOwn(t *testing.T) {
	t.Parallel()
	authority, dir, broker := testcert.New(t, "authority"), t.TempDir(), freeAddress(t)
	keys, trusted, file := filepath.Join(dir, "node.pem"), filepath.Join(dir, "ca.pem"), filepath.Join(dir, "client.properties")
	clitest.WriteFile(t, keys, string(testcert.PEM(t, authority.Issue(t, pkix.Name{CommonName: "node"}, time.Hour))))
	clitest.WriteFile(t, trusted, string(authority.PEM()))
	runConsole(t, "listeners=INSIDE://127.0.0.1:0,CLIENTS://"+broker+",CONTROLLER://127.0.0.1:0", "inter.broker.listener.name=INSIDE",
		"listener.security.protocol.map=INSIDE:PLAINTEXT,CLIENTS:SASL_SSL,CONTROLLER:PLAINTEXT", "ssl.keystore.location="+keys, "sasl.enabled.mechanisms=PLAIN",
		`listener.name.clients.plain.sasl.jaas.config=PlainLoginModule required user_anna="a";`)
	properties := "security.protocol=SASL_SSL\nssl.truststore.location=" + trusted
	for _, try := range []struct {
		more  string
		flags []string
	}{
		{"", []string{"--command-config", file}},
		{"\nsasl.mechanism=SCRAM-SHA-512", []string{"--command-config", file, "--controller-config", file}},
		{"\nsasl.mechanism=OAUTHBEARER", []string{"--command-config", file}},
		{"", []string{"-X", "tls.ca=" + trusted, "-X", "sasl.mechanism=PLAIN"}},
	} {
		clitest.WriteFile(t, file, properties+try.more)
		at, _ := bareShell.serveConsole(t, append(try.flags, "-b", broker, "--login=PLAIN")...)
		browser := newConsoleClient(t, "", authority, "")
		if _, _, page := browser.request(at+"login?next=/topics", "", url.Values{"user": {"anna"}, "password": {"a"}}); !strings.Contains(page, "<span>anna") {
			t.Errorf("%+v: the login failed: %s", try, page)
		}
		if status, _, _ := browser.request(at, strings.Repeat("a", 140<<10), nil); status != http.StatusRequestHeaderFieldsTooLarge {
			t.Errorf("a large header: got status %d", status)
		}
	}
	for _, try := range []struct{ more, flag, want string }{
		{"", "--read-only", "sasl.mechanism is not set"},
		{".missing", "--login", "ca.pem.missing"},
		{"\nsasl.mechanism=PLAIN\nsasl.jaas.config=broken", "--login", "sasl.jaas.config"},
	} {
		clitest.WriteFile(t, file, properties+try.more)
		if r := kvorum(t, "console", "--port=0", "-b", broker, "--command-config", file, try.flag); r.code == exit.OK || !strings.Contains(r.stderr, try.want) {
			t.Errorf("%+v: got %+v", try, r)
		}
	}
}
