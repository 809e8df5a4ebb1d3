package main

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/clitest"
	"kvorum/cmd/kvorum/internal/cmd/group"
)

func TestClientChosenNamesStayText(t *testing.T) {
	t.Parallel()
	broker := kvorumtest.Start(t)
	mustRun(t, broker, "topic create orders")
	kvorumReads(t, clitest.UnsafeName, "topic", "produce", "orders", "-b", broker, "-f", "%v")
	if r := kvorum(t, "topic", "consume", "orders", "-b", broker, "-g", clitest.UnsafeName, "-n", "1", "-f", "%v"); r.stdout != clitest.UnsafeName {
		t.Fatalf("a piped record is not byte-exact: %+v", r)
	}
	begin(t, broker, clitest.UnsafeName, "orders", 0)
	for _, line := range []string{
		"group list", "group list -o json", "group list -o yaml", "group describe NAME", "group describe xNAME yNAME", "group delete NAME --dry-run",
		"transaction list", "transaction describe NAME", "topic describe NAME",
		"compat kafka-groups --list", "compat kafka-consumer-groups --list", "compat kafka-consumer-groups --describe --all-groups",
		"compat kafka-consumer-groups --delete --group xNAME", "compat kafka-transactions list",
		"compat kafka-configs --alter --client NAME --add-config producer_byte_rate=1", "quota list", "export",
	} {
		args := append(strings.Fields(line), "--bootstrap-server", broker)
		for i := range args {
			args[i] = strings.Replace(args[i], "NAME", clitest.UnsafeName, 1)
		}
		r := kvorum(t, args...)
		clitest.CheckEscaped(t, line, r.stdout+r.stderr)
		if !strings.Contains(r.stdout+r.stderr, `\nforged`) {
			t.Errorf("%s does not show the name: %+v", line, r)
		}
	}
	clitest.CheckEscaped(t, "completion", kvorum(t, "__complete", "group", "describe", "-b", broker, "").stdout)
	clitest.CheckEscaped(t, "consume", mustRun(t, broker, "topic consume orders -n 1"))
}

func TestCommandsDoNotBypassEscaping(t *testing.T) {
	t.Parallel()
	direct := regexp.MustCompile(`\b(fmt\.(Fp|P)|cmd\.P)rint\w*\(`)
	sawEscaper := false
	err := fs.WalkDir(os.DirFS("."), ".", func(file string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(file, ".go") || strings.HasSuffix(file, "_test.go") {
			return err
		}
		switch call := direct.Find(readAll(t, file)); {
		case call == nil:
		case file == "internal/output/escape.go":
			sawEscaper = true
		default:
			t.Errorf("%s calls %s): use output.Fprintf or output.Fprintln, which escape client-chosen names", file, call)
		}
		return nil
	})
	if err != nil || !sawEscaper {
		t.Errorf("the scan did not find the permitted calls in package output: %v", err)
	}
}

func TestExportedOffsetsKeepTheirGroupIDs(t *testing.T) {
	t.Parallel()
	broker, topic := sharedBroker(t), uniqueName("orders")
	mustRun(t, broker, "topic create "+topic)
	groups := []string{"a,b", `a"b`, "#a", "a\tb", "other ", "a\nother"}
	args := strings.Fields("compat kafka-consumer-groups --reset-offsets --to-earliest --dry-run --export --topic " + topic + " --bootstrap-server " + broker)
	for _, group := range groups {
		args = append(args, "--group", group)
	}
	file := filepath.Join(t.TempDir(), "offsets.csv")
	clitest.WriteFile(t, file, kvorum(t, args...).stdout+" padded , "+topic+", 0, 0\n")
	for _, groupID := range append(groups, "padded", "other") {
		if offsets, err := group.ReadOffsets(file, groupID); err != nil || (len(offsets) == 0) != (groupID == "other") {
			t.Errorf("group %q has the offsets %v: %v", groupID, offsets, err)
		}
	}
}
