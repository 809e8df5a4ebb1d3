package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/exit"
)

// TestConfigEdit checks that exactly the edits made in the editor are shown, confirmed and applied.
func TestConfigEdit(t *testing.T) {
	dir := t.TempDir()
	broker := kvorumtest.Start(t)
	if r := kvorum(t, "cluster", "config", "set", "log.cleaner.threads=2", "log.retention.ms=86400000", "-b", broker); r.code != exit.OK {
		t.Fatalf("%+v", r)
	}
	for _, c := range []struct {
		name, editor, input, flags string
		code                       int
		want                       string // a prefix of the output, with whitespace collapsed
	}{
		{"no edits", "true", "", "", exit.OK, "no changes"},
		{"declined", "sed -i s/threads=2/threads=3/", "n\n", "", exit.Failure,
			"KEY OLD NEW log.cleaner.threads 2 3 apply these changes to all brokers? [y/N] kvorum: canceled: no changes made (your edits are saved in "},
		{"dry run", "sed -i s/threads=2/threads=3/", "", "--dry-run", exit.OK, "KEY OLD NEW log.cleaner.threads 2 3"},
		{"invalid value", "sed -i s/threads=2/threads=many/", "y\n", "", exit.Failure, "kvorum: alter the configs of all brokers: "},
		{"malformed line", "sed -i s/threads=2/threads/", "", "", exit.Failure,
			`kvorum: line 2: expected KEY=VALUE, got "log.cleaner.threads" (your edits are saved`},
		{"editor fails", "false", "", "", exit.Failure, `kvorum: no changes made: editor "false" failed: exit status 1`},
		{"confirmed", "sed -i -e s/threads=2/threads=3/ -e /retention/d", "y\n", "", exit.OK,
			"KEY OLD NEW log.cleaner.threads 2 3 log.retention.ms 86400000 - all brokers: altered apply these changes to all brokers? [y/N]"},
		{"one broker", "sh -c 'echo log.cleaner.threads=4 >> $0'", "", "--broker 1 --yes", exit.OK,
			"KEY OLD NEW log.cleaner.threads 3 4 broker 1: altered"},
	} {
		sh := bareShell.with("TMPDIR="+dir, "EDITOR="+c.editor)
		r := sh.kvorumReads(t, c.input, append([]string{"cluster", "config", "edit", "-b", broker}, strings.Fields(c.flags)...)...)
		if output := strings.Join(strings.Fields(r.stdout+r.stderr), " "); r.code != c.code || !strings.HasPrefix(output, c.want) {
			t.Errorf("%s: got exit status %d, %s\nwant %d, %s", c.name, r.code, output, c.code, c.want)
		}
		left, err := filepath.Glob(filepath.Join(dir, "kvorum-configs-*"))
		if err != nil || (len(left) > 0) != (c.code != exit.OK) {
			t.Errorf("%s: remaining temporary files %q: %v", c.name, left, err)
		}
		for _, path := range left {
			if err := os.Remove(path); err != nil {
				t.Error(err)
			}
		}
	}
}
