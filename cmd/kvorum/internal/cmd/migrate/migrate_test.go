package migrate

import (
	"bytes"
	"context"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"kvorum/cmd/kvorum/internal/output"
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
	if err := printPlan(cmd, &output.Printer{Format: "table"}, p); err != nil {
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
	closed, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	_ = closed.Close()
	f := migrateFlags{}
	f.ZooKeeper, f.Timeout = closed.Addr().String(), 1
	if _, err := f.Plan(context.Background()); err == nil || !strings.Contains(err.Error(), f.ZooKeeper) {
		t.Errorf("plan without ZooKeeper: %v", err)
	}
}

func TestAllowedFindingsAreNotShownAsBlockers(t *testing.T) {
	var out strings.Builder
	cmd := preflightCommand()
	cmd.SetOut(&out)
	if err := cmd.ParseFlags([]string{"--allow", "a"}); err != nil {
		t.Fatal(err)
	}
	printFindings(cmd, []migration.Finding{{Check: "a", Severity: migration.Blocker, Text: "x", Do: "fix"}, {Check: "b", Severity: migration.Blocker, Text: "y"}})
	if want := "allowed  a: x\nblocker  b: y\n"; out.String() != want {
		t.Errorf("got %q, want %q", &out, want)
	}
}

func TestPreflightEndsWithItsVerdict(t *testing.T) {
	note, blocker := migration.Finding{Check: "a", Severity: migration.Note}, migration.Finding{Check: "b", Severity: migration.Blocker}
	for _, stops := range [][]migration.Finding{nil, {blocker}} {
		var out strings.Builder
		cmd := preflightCommand()
		cmd.SetOut(&out)
		printPreflight(cmd, append([]migration.Finding{note}, stops...), stops)
		if passed := strings.HasSuffix(out.String(), "preflight passed: no finding blocks the migration\n"); passed != (stops == nil) {
			t.Errorf("%d blocking findings: printed %q", len(stops), &out)
		}
	}
}
