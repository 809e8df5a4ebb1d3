package main

import (
	"strings"
	"testing"

	"kvorum/cmd/kvorum/internal/exit"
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
