//go:build processes

package security

import (
	"bytes"
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/manual"
)

// TestCorruptionRunbook runs the commands of the corruption page on the reference cluster, and checks the ACLs that they require.
func TestCorruptionRunbook(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 2*waitTimeout)
	defer cancel()
	page := manual.Read(t, "docs/operate/corruption.md")
	scrub, preview, skip := page[0].Commands[0].Line, page[1].Commands[0].Line, page[2].Commands[0].Line
	d := cluster.StartReference(ctx, t)
	run := func(line string, status int, want string) {
		t.Helper()
		out, err := d.Run(ctx, line)
		if exit, failed := errors.AsType[*exec.ExitError](err); !strings.Contains(out, want) || failed != (status != 0) || failed && exit.ExitCode() != status {
			t.Fatalf("%s: want status %d and %q, got %v:\n%s", line, status, want, err, out)
		}
		t.Logf("%s\n%s", line, out)
	}
	corrupt := func(value string, brokers ...*cluster.Node) {
		for _, b := range brokers {
			path := filepath.Join(b.DataDir(), "orders-0", "00000000000000000000.log")
			data, readErr := os.ReadFile(path)
			f, openErr := os.OpenFile(path, os.O_WRONLY, 0)
			_, err := f.WriteAt([]byte("X"), int64(bytes.Index(data, []byte(value))))
			if err := errors.Join(readErr, openErr, err, f.Close()); err != nil {
				t.Fatal(err)
			}
		}
	}
	d.Must(ctx, "for v in first second third; do echo $v | kvorum topic produce orders -p 0; done")
	corrupt("first", d.Brokers[0])
	run(scrub+" --dry-run", 0, "Dry run")
	run(scrub+" --topics missing", 1, "missing")
	run(scrub+" --topics orders -o json", 0, `"repairs": 1`)
	run(skip, 1, "cannot skip")

	corrupt("second", d.Brokers...)
	run(scrub, 2, "no intact copy")
	run(preview, 0, "orders-0")
	run(strings.TrimSuffix(skip, " --yes"), 1, "no changes made")
	run("kvorum cluster health", 2, "skip-corrupt")

	d.Must(ctx, "(umask 077; echo oncall-secret > password); kvorum user create oncall --password file:password")
	const oncall = " -X user=oncall -X pass=file:password"
	d.Must(ctx, "kvorum acl create --allow User:oncall --operation describe topic:orders")
	run(scrub+oncall, 1, "AUTHORIZATION")
	run(skip+oncall, 1, "AUTHORIZATION")
	d.Must(ctx, "kvorum acl create --allow User:oncall --operation alter cluster")
	run(skip+oncall, 1, "requires DELETE")

	run(skip, 0, "orders-0")
	d.Await(ctx, scrub+" && echo intact", "\nintact")
	run("kvorum topic consume orders -p 0 -o :end -f '%v '", 0, "first third ")
	d.Await(ctx, "kvorum cluster losses list", "controllers")
	run("kvorum cluster health", 2, "corrupt records were skipped (orders-0, offsets 1 to 1)")
	run("kvorum cluster losses clear orders --yes", 0, "skipped-records")
	if cluster.Logged(t, "SkipCorruptRecords", d.Brokers...) == 0 {
		t.Error("the request was not audited")
	}
	d.Brokers[2].Stop(t)
	run(scrub, 1, "incomplete: broker 3")
}
