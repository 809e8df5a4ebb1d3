package main

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/listener"
	"kvorum/protocol"
)

// TestBrokerConfig checks what `migrate broker-config` prints, writes and refuses.
func TestBrokerConfig(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	in, out := filepath.Join(dir, "server.properties"), filepath.Join(dir, "kraft.properties")
	const text = "# a comment\nbroker.id=1\nzookeeper.connect=zk:2181\nsecurity.providers=com.example.Provider\n"
	if err := os.WriteFile(in, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		args string
		exit int
		want string // a substring of the output
	}{
		{"--to kvorum --controllers c:9093", 2, "--allow security.providers"},
		{"--to kvorum --controllers c:9093 -o json", 2, `"refused": true`},
		{"--to apache-kraft --out -", 2, "specify them with --controllers"},
		{"--to apache-kraft --controllers c:9093 --out OUT", 0, "dropped  broker.id=1 (line 2)"},
		{"--to apache-kraft --controllers c:9093 --out OUT", 1, "already exists: use --overwrite"},
		{"--to kvorum --controllers c:9093 --allow security.providers --out OUT --overwrite", 0, "dropped  security.providers"},
		{"--to kvorum --controllers c:9093 --allow security.* --out -", 0, "process.roles=broker"},
		{"--to kvorum --controllers c:9093 --allow security.* --out IN --overwrite", 1, "keep the original to be able to roll back"},
		{"--to zookeeper", 1, "must be migration"},
		{"--to migration --controllers 1@c", 1, "invalid controllers"},
	} {
		args := strings.Fields(strings.NewReplacer("OUT", out, "IN", in).Replace(c.args))
		r := kvorum(t, append([]string{"migrate", "broker-config", in}, args...)...)
		if r.code != c.exit || !strings.Contains(r.stdout+r.stderr, c.want) {
			t.Errorf("%s: %+v", c.args, r)
		}
		if strings.Contains(c.args, "--out -") && (c.exit == 0) != strings.HasPrefix(r.stdout, "# a comment\n") {
			t.Errorf("%s: stdout\n%s", c.args, r.stdout)
		}
	}
	written, err := os.ReadFile(out)
	if info, _ := os.Stat(out); err != nil || !strings.HasPrefix(string(written), "# a comment\n") ||
		strings.Contains(string(written), "metric") || info.Mode().Perm() != 0o600 {
		t.Errorf("written: %q, %v", written, err)
	}
	if kept, err := os.ReadFile(in); err != nil || string(kept) != text {
		t.Errorf("the original file: %q, %v", kept, err)
	}
}

// TestMigrateUsesProfileAndCredentials checks that the migrate commands take the controllers and credentials of a secured cluster from a profile, and
// accept the same options as other commands. Nothing listens on the addresses, so the error shows which address was used.
func TestMigrateUsesProfileAndCredentials(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	down := freeAddresses(t, 3)
	login := filepath.Join(t.TempDir(), "client.properties")
	const text = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config=L required username=\"a\" password=\"b\";\n"
	if err := os.WriteFile(login, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if r := sh.kvorum(t, "profile", "create", "closed", "--brokers", down[0], "--controllers", down[1],
		"--command-config", login, "--controller-config", login); r.code != exit.OK {
		t.Fatalf("%+v", r)
	}
	for _, c := range []struct{ args, want string }{
		{"status", down[1]},
		{"start --execute", down[1]},
		{"rollback --bootstrap-controller " + down[2] + " --command-config " + login, down[2]},
		{"kraft plan", down[1]},
		{"kraft plan --bootstrap-controller " + down[2] + " --controller-config " + login, down[2]},
		{"kraft plan --controller-config " + login + " -X user=a -X pass=env:KVORUM_NO_SUCH_VARIABLE", "environment variable is not set"}, // for the brokers
		{"kraft plan --controller-config=", "--controller-config must not be empty"},
		{"finalize --command-config=", "--command-config must not be empty"},
		{"resume -X user=a -X pass=env:KVORUM_NO_SUCH_VARIABLE", "environment variable is not set"},
		{"kraft verify nowhere -X sasl.mechanism=GUESS -X user=a -X pass=file:" + login, "sasl.mechanism=GUESS"},
	} {
		if r := sh.kvorum(t, append([]string{"migrate"}, strings.Fields(c.args)...)...); r.code == exit.OK || !strings.Contains(r.stderr, c.want) {
			t.Errorf("kvorum migrate %s: got %+v, want %q", c.args, r, c.want)
		}
	}
}

func TestVerifyReportsAFinalizedMigration(t *testing.T) {
	t.Parallel()
	h := protocol.NewHandlers[listener.Handler](protocol.Controller)
	h.Bind(protocol.KeyDescribeMigration, func(_ context.Context, r *listener.Request) (listener.Response, error) {
		resp := r.Response().(*protocol.DescribeMigrationResponse)
		resp.Progress = []byte(`{"active":true,"state":"KRAFT_MODE","log":"post-migration"}`)
		return listener.Reply(resp), nil
	})
	l, err := listener.New(t.Context(), listener.Config{Name: "CONTROLLER", Addr: "127.0.0.1:0", Handlers: h,
		Budget: listener.NewBudget(listener.DefaultBudget), Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	l.Serve(context.WithoutCancel(t.Context()))
	t.Cleanup(func() { _ = l.Close(context.Background()) })
	sh, controller := newShell(t), l.Addr().String()
	sh.done(t, "profile", "create", "prod", "-b", freeAddress(t), "--controllers", controller)
	for _, flags := range []string{"", "--profile prod", "--bootstrap-controller " + controller} {
		r := sh.kvorum(t, strings.Fields("migrate verify "+flags)...)
		if r.code != exit.Failure || !strings.Contains(r.stderr, "finalized, so there is nothing to verify") || strings.Contains(r.stderr, "profile") {
			t.Errorf("verify %s: %+v", flags, r)
		}
	}
}
