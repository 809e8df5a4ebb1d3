package main

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/admin/security"
	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/clitest"
	"kvorum/cmd/kvorum/internal/exit"
)

// TestTokenCommands checks that a token authenticates as its owner until it expires, and that only the create command prints its password.
func TestTokenCommands(t *testing.T) {
	t.Parallel()
	broker := kvorumtest.Start(t, saslClients(t, "PLAIN,SCRAM-SHA-256", []string{"guest"},
		kvorumtest.Property("connection.failed.authentication.delay.ms", "1"), kvorumtest.Property("delegation.token.secret.key", "a secret of all nodes"))...)
	as := func(user, words string) cmdResult {
		t.Helper()
		return passwordShell.kvorum(t, append(strings.Fields(words), "-b", broker, "-X", "user="+user, "-X", "pass=env:PASSWORD", "-X", "sasl.mechanism=plain")...)
	}
	asOps := func(words string) cmdResult { return as("ops", words) }
	r := asOps("token create --renewer User:other -o json")
	var created struct {
		security.Token
		Password string
	}
	if err := json.Unmarshal([]byte(r.stdout), &created); err != nil || created.Owner != "User:ops" || len(created.Password) != 88 {
		t.Fatalf("create: %+v, %v", r, err)
	}
	if r := asOps("token list -o json"); !strings.Contains(r.stdout, created.ID) || strings.Contains(r.stdout, created.Password) {
		t.Errorf("list: %+v", r)
	}
	file := filepath.Join(t.TempDir(), "token.properties")
	clitest.WriteFile(t, file, fmt.Sprintf("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-256\n"+
		"sasl.jaas.config=M required username=\"%s\" password=\"%s\" tokenauth=true;\n", created.ID, created.Password))
	if r := passwordShell.kvorum(t, "topic", "list", "-b", broker, "--command-config", file); r.code != exit.OK {
		t.Errorf("authenticate with the token: %+v", r)
	}
	if r := passwordShell.kvorum(t, "token", "list", "-b", broker, "--command-config", file); r.code != exit.Failure ||
		!strings.Contains(r.stderr, "not with a token") {
		t.Errorf("list tokens while authenticated with a token: %+v", r)
	}
	if r := as("guest", "token expire "+created.ID); r.code != exit.Failure || !strings.Contains(r.stderr, "only the token's owner and renewers may do this") {
		t.Errorf("expire another user's token: %+v", r)
	}
	before := asOps("token list -o json").stdout
	passwordShell.decline(t, "Expire delegation token "+created.ID+" on cluster ", "token", "expire", created.ID, "-b", broker,
		"-X", "user=ops", "-X", "pass=env:PASSWORD", "-X", "sasl.mechanism=plain")
	for _, c := range []struct {
		words string
		code  int
		want  string
	}{
		{"token create --dry-run", exit.OK, "token for the caller: would create"},
		{"token renew " + created.ID + " --dry-run", exit.OK, created.ID + ": would renew"},
		{"token expire " + created.ID + " --dry-run", exit.OK, created.ID + ": would expire"},
		{"token expire unknown --dry-run", exit.Failure, "token unknown not found"},
		{"token list -o json", exit.OK, before},
		{"token renew " + created.ID + " --by 1h", exit.OK, created.ID + ": expires 20"},
		{"token expire " + created.ID, exit.OK, created.ID + ": expires 20"},
		{"token expire " + created.ID, exit.Failure, "token not found, or you are not authorized to describe it: list the tokens with `kvorum token list`"},
		{"token create --owner orders", exit.Failure, "use User:orders"},
	} {
		if r := asOps(c.words); r.code != c.code || !strings.Contains(r.stdout+r.stderr, c.want) {
			t.Errorf("%s: got %+v, want exit status %d and %q", c.words, r, c.code, c.want)
		}
	}
	if r := passwordShell.kvorum(t, "topic", "list", "-b", broker, "--command-config", file); r.code == exit.OK {
		t.Errorf("authenticate with an expired token: %+v", r)
	}
}
