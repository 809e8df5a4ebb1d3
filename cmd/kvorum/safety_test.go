package main

import (
	"encoding/json"
	"io/fs"
	"maps"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/clitest"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/internal/testkit/testterminal"
)

// TestChangesToAClusterAreGuarded runs each command as a dry run, declines it, and then runs it in each way that applies the change.
func TestChangesToAClusterAreGuarded(t *testing.T) {
	t.Parallel()
	broker := kvorumtest.Start(t, withAuthorizer,
		kvorumtest.Property("super.users", "User:ANONYMOUS"))
	at := func(line string) []string { return append(words(line), "-b", broker) }
	var info struct {
		ID string `json:"cluster_id"`
	}
	if err := json.Unmarshal([]byte(done(t, at("cluster info -o json")...)), &info); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "users.yaml")
	clitest.WriteFile(t, file, "users:\n  carol: {delete: true}\n")
	for _, c := range []struct{ setup, line, question string }{
		{"user create alice --generate", "user rm alice", "Delete user alice"},
		{"acl create --allow User:bob --operation read topic:a", "acl delete topic:a", "Delete ACL ALLOW User:bob READ on topic:a"},
		{"user create carol --generate", "apply -f " + file, "Apply this plan, which deletes user carol,"},
	} {
		t.Run(words(c.line)[0], func(t *testing.T) {
			state := func() string { return done(t, at("export")...) }
			question := c.question + " on cluster " + info.ID + " (" + broker + ")? " + testterminal.Prompt
			for name, way := range map[string]struct {
				run     func() cmdResult
				prompts bool
			}{
				"confirmed":   {func() cmdResult { return onTerminal(t, "y", at(c.line)...) }, true},
				"--yes":       {func() cmdResult { return onTerminal(t, "n", at(c.line+" --yes")...) }, false},
				"no terminal": {func() cmdResult { return kvorumReads(t, "n\n", at(c.line)...) }, false},
			} {
				empty := state()
				done(t, at(c.setup)...)
				before := state()
				if r := onTerminal(t, "y", at(c.line+" --dry-run")...); r.code != exit.OK || strings.Contains(r.stderr, testterminal.Prompt) {
					t.Errorf("dry run: %+v", r)
				}
				decline(t, question, at(c.line)...)
				if after := state(); after != before || before == empty {
					t.Fatalf("the state changed from\n%s\nto\n%s", before, after)
				}
				if r := way.run(); r.code != exit.OK || strings.Contains(r.stderr, testterminal.Prompt) != way.prompts || state() != empty {
					t.Fatalf("%s: %+v, state:\n%s", name, r, state())
				}
			}
		})
	}
	t.Run("transaction", func(t *testing.T) {
		done(t, at("topic create payments")...)
		begin(t, broker, "payer", "payments", 0)
		decline(t, "Abort the open transactions of transactional ID payer on cluster "+info.ID, at("transaction abort payer")...)
		decline(t, "Commit the last transaction of transactional ID payer on cluster "+info.ID, at("transaction resolve payer --commit")...)
		want(t, done(t, at("transaction get payer")...), "Ongoing")
	})
	t.Run("partitions", func(t *testing.T) {
		done(t, at("topic create grown")...)
		clitest.WriteFile(t, file, "topics:\n  grown: {partitions: 2}\n")
		decline(t, "which permanently adds partitions to topic grown,", at("apply -f "+file)...)
	})
	t.Run("offline JSON", func(t *testing.T) {
		backup := filepath.Join(t.TempDir(), "backup")
		done(t, at("quorum backup "+backup)...)
		checkpoints, err := filepath.Glob(filepath.Join(backup, "*.checkpoint"))
		if err != nil || len(checkpoints) != 1 {
			t.Fatalf("the backup has checkpoints %v: %v", checkpoints, err)
		}
		want(t, done(t, "metadata", "tree", checkpoints[0], "/features", "-o", "json"), `"children": [`, `"name": "metadata.version"`)
		want(t, done(t, "storage", "random-uuid", "-o", "json"), `"uuid": "`)
	})
	t.Run("password", func(t *testing.T) {
		r := kvorum(t, at("user create dave --generate -o json")...)
		var results []struct {
			output.Result
			Details struct{ Password string } `json:"details"`
		}
		if err := json.Unmarshal([]byte(r.stdout), &results); err != nil || len(results) != 1 || results[0].Action != "create" ||
			results[0].Details.Password == "" || r.stderr != "" {
			t.Errorf("create: %+v, %v", r, err)
		}
		before := done(t, at("user get dave")...)
		want(t, done(t, at("user password dave --generate --iterations 8192 --dry-run")...), "dave: would change the password")
		for line, problem := range map[string]string{
			"user password dave --iterations 5": "invalid --iterations 5", "user password erin": "user erin not found",
			"user create erin --mechanism MD5": "invalid --mechanism MD5",
		} {
			if r := kvorum(t, at(line+" --dry-run")...); r.code != exit.Failure || !strings.Contains(r.stderr, problem) {
				t.Errorf("%s: got %+v, want %q", line, r, problem)
			}
		}
		prints(t, exit.OK, "erin: would create warning: the real change would fail", at("user create erin --password env:KVORUM_NO_SUCH_VARIABLE --dry-run")...)
		decline(t, "Replace the password of user dave on cluster", at("user password dave --generate")...)
		if after := done(t, at("user ls")...); after != before {
			t.Errorf("the dry runs changed the users from\n%s\nto\n%s", before, after)
		}
	})
}

// filesIn returns the content of every file below dir, and an empty string for every directory.
func filesIn(t *testing.T, dir string) map[string]string {
	t.Helper()
	files := map[string]string{}
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if files[path] = ""; err == nil && !entry.IsDir() {
			files[path] = string(readAll(t, path))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

func TestDryRunsWriteNoFiles(t *testing.T) {
	dir := t.TempDir()
	sh := bareShell.with("HOME=" + dir)
	t.Chdir(dir)
	clitest.WriteFile(t, "old.properties", "broker.id=1\nzookeeper.connect=zk:2181\n")
	for _, c := range []struct {
		line string
		once bool // A second run fails, and so must its dry run.
	}{
		{"profile create a -b a:9092", false}, {"profile create b -b b:9092", false}, {"profile use a", false}, {"profile delete b", true},
		{"tls init", true}, {"tls issue --client orders", true}, {"tls renew client-orders", false},
		{"migrate broker-config old.properties --to kvorum --controllers c:9093 --out new.properties", true},
	} {
		before := filesIn(t, dir)
		if out := sh.done(t, words(c.line+" --dry-run -o json")...); !json.Valid([]byte(out)) || !maps.Equal(before, filesIn(t, dir)) {
			t.Errorf("the dry run of %s changed a file or printed invalid JSON: %s", c.line, out)
		}
		if sh.done(t, words(c.line)...); maps.Equal(before, filesIn(t, dir)) {
			t.Errorf("%s changed no file", c.line)
		}
		if r := sh.kvorum(t, words(c.line+" --dry-run")...); (r.code == exit.Failure) != c.once {
			t.Errorf("the dry run after %s: %+v", c.line, r)
		}
	}
}
