package main

import (
	"encoding/json"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kvorum/admin"
	"kvorum/admin/metadata"
	"kvorum/admin/mirrors"
	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/console/timeline"
	"kvorum/console/widget"
	"kvorum/protocol/mirror"
)

// mirrorSecret is the password in the credentials of the mirror in TestMirrorMetadata.
const mirrorSecret = "hunter2"

// wantWithoutSecret checks an output that shows mirrors. In want, a single space matches any run of white space.
func wantWithoutSecret(t *testing.T, what, output string, want ...string) {
	t.Helper()
	if strings.Contains(output, mirrorSecret) {
		t.Errorf("%s shows the secret:\n%s", what, output)
	}
	for _, text := range want {
		if !strings.Contains(strings.Join(strings.Fields(output), " "), text) {
			t.Errorf("%s lacks %q:\n%s", what, text, output)
		}
	}
}

// TestMirrorMetadata checks the features that read or change a mirror's metadata without managing mirrors. The mirror is paused, so it needs no source.
func TestMirrorMetadata(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	in := func(name string) string { return filepath.Join(dir, name) }
	read := func(pattern string) string {
		t.Helper()
		files, _ := filepath.Glob(in(pattern))
		if len(files) != 1 {
			t.Fatalf("%s matches %v", pattern, files)
		}
		content, err := os.ReadFile(files[0])
		if err != nil {
			t.Fatal(err)
		}
		return string(content)
	}
	log, err := os.Create(in("node.log"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = log.Close() })
	cluster := kvorumtest.StartCluster(t, 1, kvorumtest.Property("metadata.log.dir", in("metadata")), kvorumtest.Property("kvorum.audit.file", in("audit")),
		kvorumtest.Logger(slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelDebug}))))
	run := func(words string, code int, want ...string) string {
		t.Helper()
		r := kvorum(t, strings.Fields(strings.NewReplacer("BROKER", cluster.Bootstrap, "DIR", dir).Replace(words))...)
		if wantWithoutSecret(t, words, r.stdout+r.stderr, want...); r.code != code {
			t.Errorf("%s: got %+v, want exit status %d", words, r, code)
		}
		return r.stdout
	}
	access := admin.Access{Brokers: []string{cluster.Bootstrap}, Timeout: time.Minute, ThroughBrokers: true}
	c, err := admin.Connect(t.Context(), access)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	alter := func(change mirror.Change) {
		t.Helper()
		change.Mirror = "old"
		if err := mirrors.Alter(t.Context(), c, change); err != nil {
			t.Fatal(err)
		}
	}
	run("topic create orders returns unused -c retention.ms=-1 -b BROKER", exit.OK)
	create := mirror.Change{Action: mirror.Create, Paused: true, Settings: &mirror.Settings{Source: []string{freeAddress(t)}, Topics: ".*"},
		Credentials: mirror.Credentials{
			"sasl.jaas.config":            `PlainLoginModule required username="u" password="` + mirrorSecret + `";`,
			"ssl.truststore.certificates": strings.Repeat(mirrorSecret, 5000), // This value is stored in two parts.
		}}
	for _, create.ValidateOnly = range []bool{true, false} {
		alter(create)
	}
	alter(mirror.Change{Action: mirror.Adopt, Sources: []mirror.SourceTopic{{Name: "orders", Partitions: 1}, {Name: "returns", Partitions: 1}}})
	alter(mirror.Change{Action: mirror.Failover, Topics: []string{"returns"}})
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		if m, err := mirrors.Get(t.Context(), c, "old"); err == nil && m.Topic("returns").Phase == mirror.Promoted {
			break
		} else if time.Now().After(deadline) {
			t.Fatalf("the topic was not promoted: %+v, %v", m, err)
		}
	}

	// History.
	run("metadata at now /configs -b BROKER", exit.OK, "sasl.jaas.config")
	run("metadata diff 0 now / -b BROKER", exit.OK, "sasl.jaas.config")
	run("metadata blame /configs --all -b BROKER", exit.OK, "mirror.partitions", "ssl.truststore.certificates%2F1")
	if out := run("metadata blame /configs -b BROKER", exit.OK, "sasl.jaas.config", "promoted"); strings.Contains(out, "mirror.partitions") {
		t.Errorf("blame shows a stop point:\n%s", out)
	}
	if err := metadata.History(t.Context(), access, func(m *metadata.Log) error {
		for search, want := range map[string]string{"": "Mirror old: topic returns was promoted", mirrorSecret: `"events":[]`} {
			page, err := timeline.Read(m, timeline.Filter{Path: "/", Until: metadata.EndOfLog, Text: search}, widget.ConfigValue)
			if err != nil {
				return err
			}
			text, _ := json.Marshal(page)
			wantWithoutSecret(t, "the timeline", string(text), want)
		}
		return nil
	}); err != nil {
		t.Error(err)
	}

	// Backup and restore.
	run("quorum backup DIR/full -b BROKER", exit.OK)
	run("quorum backup DIR/public --without-secrets -b BROKER", exit.OK)
	wantWithoutSecret(t, "the backup without secrets", read("public/*.checkpoint"), "mirror.topics")
	if !strings.Contains(read("full/*.checkpoint"), mirrorSecret) {
		t.Error("the full backup lacks the credentials")
	}
	run("quorum restore DIR/full --only topics -b "+kvorumtest.Start(t), exit.Failure, "orders not restored the topic was being mirrored", "returns restored")

	// Deletion and pruning.
	run("topic delete orders --yes -b BROKER", exit.Failure, "Promote or fail over the topic first")
	for name, text := range map[string]string{"undeclared": "", "declared": "topics:\n  orders: {partitions: 1}\n"} {
		if err := os.WriteFile(in(name+".yaml"), []byte("owns:\n  topics: [orders, returns, unused]\n"+text), 0o600); err != nil {
			t.Fatal(err)
		}
		if out := run("apply -f DIR/"+name+".yaml --prune --dry-run -b BROKER", exit.OK, "returns", "unused"); strings.Contains(out, "orders") {
			t.Errorf("the plan prunes the mirror topic or its configs:\n%s", out)
		}
	}

	cluster.Stop(1)
	for _, words := range []string{"dump DIR/metadata", "dump DIR/metadata -o json", "cat DIR/metadata", "tree DIR/metadata"} {
		run("metadata "+words, exit.OK, "sasl.jaas.config")
	}
	wantWithoutSecret(t, "the node's log", read("node.log"), "mirror:create old (set credentials;", "mirror:failover old (topics")
	audit := read("audit")
	if wantWithoutSecret(t, "the audit file", audit); strings.Count(audit, `"type":"mirror"`) != 3 {
		t.Errorf("want 3 changes and no dry run in the audit file:\n%s", audit)
	}
}
