package main

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"kvorum/migration"
)

// TestPlanTextOutput checks the text output of `migrate plan`.
func TestPlanTextOutput(t *testing.T) {
	p := &migration.Plan{
		ClusterID: "7RyY3jD5SWiPIBiocbCRNw", Connect: "zk:2181/kafka", Phase: migration.PhaseZooKeeper, MetadataVersion: "3.9-IV0",
		Brokers: []migration.PlanBroker{{ID: 1, Address: "h1:9092", Version: "v3.9", Protocol: "3.9", LogDirs: 2, Replicas: 24}},
		Counts:  migration.Counts{Topics: 6, Partitions: 24, Records: 60, ZNodes: 155},
		Findings: []migration.Finding{{Check: "orphan", Severity: migration.Blocker, Text: "/config/topics/gone: topic not found",
			Do: "delete the znode"}, {Check: "passwords", Severity: migration.Note, Text: "one"}},
		Steps: []migration.Step{{Title: "Restart", Why: "so that",
			Nodes: []migration.Change{{Node: "broker 1", Add: []string{"a=b"}, Remove: []string{"broker.id"}}}}},
		Estimate: "two minutes",
	}
	var b bytes.Buffer
	cmd := &cobra.Command{}
	cmd.SetOut(&b)
	if err := printPlan(cmd, &output{format: "table"}, p); err != nil {
		t.Fatal(err)
	}
	want := `cluster 7RyY3jD5SWiPIBiocbCRNw at zk:2181/kafka, phase zookeeper, metadata.version 3.9-IV0

BROKER  ADDRESS  KAFKA  PROTOCOL  LOG DIRS  REPLICAS  MIGRATION MODE
1       h1:9092  v3.9   3.9       2         24        no

to convert: 6 topics, 24 partitions, 0 topic configs, 0 broker configs (0 passwords), 0 SCRAM credentials, 0 quotas, 0 ACLs, 0 delegation tokens
total: 60 metadata records from 155 znodes
two minutes

blocker  orphan: /config/topics/gone: topic not found
         -> delete the znode
note     passwords: one

1. Restart
   so that
   broker 1:
     - broker.id
     + a=b

The controllers perform their steps automatically. Run kvorum migrate status to see the next step.
`
	if b.String() != want {
		t.Errorf("printed\n%s", &b)
	}
}

// TestMigrateFiles checks that an unusable file in a flag is reported before any request is sent.
func TestMigrateFiles(t *testing.T) {
	dir := t.TempDir()
	empty, text, closed := filepath.Join(dir, "empty"), filepath.Join(dir, "text"), filepath.Join(dir, "closed")
	for path, content := range map[string]string{
		empty: "\n", text: "no certificate", closed: "security.protocol=none\nlisteners=?\nzookeeper.ssl.crl.enable=true\n",
	} {
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		flags migrateFlags
		want  string
	}{
		{migrateFlags{secretFile: empty}, "is empty"},
		{migrateFlags{digestFile: filepath.Join(dir, "gone")}, "no such file"},
		{migrateFlags{caFile: text}, "--zookeeper-ca requires --zookeeper-tls"},
		{migrateFlags{caFile: text, tls: true}, "unrecognized store format"},
		{migrateFlags{jaasFile: text}, "expected { after no"},
		{migrateFlags{config: filepath.Join(dir, "gone")}, "no such file"},
		{migrateFlags{config: closed}, "line 3: zookeeper.ssl.crl.enable=true"},
		{migrateFlags{config: text, commandConfig: closed}, "security.protocol=NONE"},
	} {
		if err := c.flags.load(new(cobra.Command)); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: %v", c.flags, err)
		}
	}
	f := migrateFlags{secretFile: text, tls: true}
	if err := f.load(new(cobra.Command)); err != nil || f.PasswordSecret != "no certificate" || f.Entrance.TLS == nil || f.ZooKeeper != defaultZooKeeper {
		t.Errorf("loaded %q, %s, %v", f.PasswordSecret, f.ZooKeeper, err)
	}
	// A broker's config file provides all settings, and flags override it.
	if err := os.WriteFile(closed, []byte("zookeeper.connect=z:1/k\npassword.encoder.secret=s\nzookeeper.ssl.client.enable=true\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	f = migrateFlags{config: closed}
	if err := f.load(new(cobra.Command)); err != nil || f.PasswordSecret != "s" || f.ZooKeeper != "z:1/k" || f.Entrance.TLS == nil {
		t.Errorf("loaded %q, %s, %v", f.PasswordSecret, f.ZooKeeper, err)
	}
	f = migrateFlags{config: closed, secretFile: text}
	f.ZooKeeper = "y:2"
	if err := f.load(new(cobra.Command)); err != nil || f.PasswordSecret != "no certificate" || f.ZooKeeper != "y:2" {
		t.Errorf("loaded %q, %s, %v", f.PasswordSecret, f.ZooKeeper, err)
	}
}

// TestPlanWithoutZooKeeper checks that the error names the address if ZooKeeper is unreachable.
func TestPlanWithoutZooKeeper(t *testing.T) {
	f := migrateFlags{}
	f.ZooKeeper, f.Timeout = "127.0.0.1:1", 1
	if _, err := f.Plan(context.Background()); err == nil || !strings.Contains(err.Error(), "127.0.0.1:1") {
		t.Errorf("plan without ZooKeeper: %v", err)
	}
}

// TestBrokerConfig checks what `migrate broker-config` prints, writes and refuses.
func TestBrokerConfig(t *testing.T) {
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
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	t.Setenv(profileVariable, "")
	login := filepath.Join(t.TempDir(), "client.properties")
	const text = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config=L required username=\"a\" password=\"b\";\n"
	if err := os.WriteFile(login, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if r := kvorum(t, "profile", "create", "closed", "--brokers", "127.0.0.1:1", "--controllers", "127.0.0.1:2",
		"--command-config", login, "--controller-config", login); r.code != exitOK {
		t.Fatalf("%+v", r)
	}
	for _, c := range []struct{ args, want string }{
		{"status", "127.0.0.1:2"},
		{"start --execute", "127.0.0.1:2"},
		{"rollback --bootstrap-controller 127.0.0.1:3 --command-config " + login, "127.0.0.1:3"},
		{"kraft plan", "127.0.0.1:2"},
		{"kraft plan --bootstrap-controller 127.0.0.1:3 --controller-config " + login, "127.0.0.1:3"},
		{"kraft plan --controller-config " + login + " -X user=a -X pass=env:KVORUM_NO_SUCH_VARIABLE", "environment variable is not set"}, // for the brokers
		{"kraft plan --controller-config=", "--controller-config must not be empty"},
		{"finalize --command-config=", "--command-config must not be empty"},
		{"resume -X user=a -X pass=env:KVORUM_NO_SUCH_VARIABLE", "environment variable is not set"},
		{"kraft verify nowhere -X sasl.mechanism=GUESS -X user=a -X pass=file:" + login, "sasl.mechanism=GUESS"},
	} {
		if r := kvorum(t, append([]string{"migrate"}, strings.Fields(c.args)...)...); r.code == exitOK || !strings.Contains(r.stderr, c.want) {
			t.Errorf("kvorum migrate %s: got %+v, want %q", c.args, r, c.want)
		}
	}
}
