package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"kvorum/admin"
	"kvorum/broker/kvorumtest"
)

// unsafeName contains every class of character that must not reach a terminal.
const unsafeName = "g\x1b[2J\a\r\x7f\u009b\u0085\u202e\u2028\uffff\tforged\nforged\xfc"

func checkEscaped(t *testing.T, what, text string) {
	t.Helper()
	if string(escapeRecord([]byte(text))) != text || regexp.MustCompile(`\sforged`).MatchString(text) {
		t.Errorf("%s printed control characters: %q", what, text)
	}
}

func TestClientChosenNamesStayText(t *testing.T) {
	broker := kvorumtest.Start(t)
	mustRun(t, broker, "topic create orders")
	kvorumReads(t, unsafeName, "topic", "produce", "orders", "-b", broker, "-f", "%v")
	if r := kvorum(t, "topic", "consume", "orders", "-b", broker, "-g", unsafeName, "-n", "1", "-f", "%v"); r.stdout != unsafeName {
		t.Fatalf("a piped record is not byte-exact: %+v", r)
	}
	begin(t, broker, unsafeName, "orders", 0)
	for _, line := range []string{
		"group list", "group list -o json", "group list -o yaml", "group describe NAME", "group describe xNAME yNAME", "group delete NAME --dry-run",
		"transaction list", "transaction describe NAME", "topic describe NAME",
		"compat kafka-groups --list", "compat kafka-consumer-groups --list", "compat kafka-consumer-groups --describe --all-groups",
		"compat kafka-consumer-groups --delete --group xNAME", "compat kafka-transactions list",
		"compat kafka-configs --alter --client NAME --add-config producer_byte_rate=1", "quota list", "export",
	} {
		args := append(strings.Fields(line), "--bootstrap-server", broker)
		for i := range args {
			args[i] = strings.Replace(args[i], "NAME", unsafeName, 1)
		}
		r := kvorum(t, args...)
		checkEscaped(t, line, r.stdout+r.stderr)
		if !strings.Contains(r.stdout+r.stderr, `\nforged`) {
			t.Errorf("%s does not show the name: %+v", line, r)
		}
	}
	checkEscaped(t, "completion", kvorum(t, "__complete", "group", "describe", "-b", broker, "").stdout)
	checkEscaped(t, "consume", mustRun(t, broker, "topic consume orders -n 1"))
}

func TestEscapedJSONAndYAMLDecodeToTheSameValue(t *testing.T) {
	for _, r := range unsafeName {
		name := "a" + string(r) + "forged"
		want := map[string]string{name: name}
		var asJSON, asYAML bytes.Buffer
		var fromJSON, fromYAML map[string]string
		err := errors.Join(writeJSON(&asJSON, want, ""), writeYAML(&asYAML, want),
			json.Unmarshal(asJSON.Bytes(), &fromJSON), yaml.Unmarshal(asYAML.Bytes(), &fromYAML))
		if err != nil || !maps.Equal(fromJSON, want) || !maps.Equal(fromYAML, want) {
			t.Errorf("%q: decoded %q and %q: %v", name, fromJSON, fromYAML, err)
		}
		checkEscaped(t, "an encoder", asJSON.String()+asYAML.String()+admin.JSONText(name))
	}
}

func TestOnlyJoinedErrorsStartNewLines(t *testing.T) {
	err := fmt.Errorf("group %s: %w", "a\nb", multilineError("c\nd", "e"))
	for _, err := range []error{err, unhealthy(err)} {
		if got, want := withAdvice(err), `group a\nb: c\nd`+"\ne"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestSuggestedArgumentsSurviveTheShell(t *testing.T) {
	if _, err := exec.LookPath("bash"); err != nil {
		t.Skip(err)
	}
	for _, arg := range []string{"User:bob", "it's $(echo x) *", unsafeName + `'\`} {
		checkEscaped(t, "shellQuote", shellQuote(arg))
		if got, err := exec.CommandContext(t.Context(), "bash", "-c", "printf %s "+shellQuote(arg)).Output(); err != nil || string(got) != arg {
			t.Errorf("%s expands to %q: %v", shellQuote(arg), got, err)
		}
	}
}

func TestCommandsDoNotBypassEscaping(t *testing.T) {
	files, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	direct := regexp.MustCompile(`\b(fmt\.(Fp|P)|cmd\.P)rint\w*\(`)
	for _, file := range files {
		if call := direct.Find(readAll(t, file)); call != nil && file != "print.go" && !strings.HasSuffix(file, "_test.go") {
			t.Errorf("%s calls %s): use fprintf or fprintln, which escape client-chosen names", file, call)
		}
	}
}

func TestExportedOffsetsKeepTheirGroupIDs(t *testing.T) {
	broker := kvorumtest.Start(t)
	mustRun(t, broker, "topic create orders")
	groups := []string{"a,b", `a"b`, "#a", "a\tb", "other ", "a\nother"}
	args := strings.Fields("compat kafka-consumer-groups --reset-offsets --topic orders --to-earliest --dry-run --export --bootstrap-server " + broker)
	for _, group := range groups {
		args = append(args, "--group", group)
	}
	file := filepath.Join(t.TempDir(), "offsets.csv")
	write(t, file, kvorum(t, args...).stdout+" padded , orders, 0, 0\n")
	for _, group := range append(groups, "padded", "other") {
		if offsets, err := readOffsets(file, group); err != nil || (len(offsets) == 0) != (group == "other") {
			t.Errorf("group %q has the offsets %v: %v", group, offsets, err)
		}
	}
}

func TestTableIsOneWrite(t *testing.T) {
	from, to := io.Pipe() // A read returns the data of at most one write.
	defer from.Close()
	go func() { to.CloseWithError(writeTable(to, [][]string{{"A", "B"}, {"1", "2"}})) }()
	got := make([]byte, 100)
	if n, err := from.Read(got); string(got[:n]) != "A  B\n1  2\n" {
		t.Errorf("the first write is %q: %v", got[:n], err)
	}
}
