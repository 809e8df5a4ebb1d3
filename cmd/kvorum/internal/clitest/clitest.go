// Package clitest provides the fixtures that the commands' unit tests and end-to-end tests share.
package clitest

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"kvorum/cmd/kvorum/internal/output"
)

// WriteFile writes text to a file, or fails the test.
func WriteFile(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// ControllerConfig writes a server.properties file for controller 1 with its own directory, followed by the given lines.
func ControllerConfig(t *testing.T, lines ...string) (file, dir string) {
	t.Helper()
	base := t.TempDir()
	file, dir = filepath.Join(base, "server.properties"), filepath.Join(base, "data")
	text := "process.roles=controller\nnode.id=1\nlisteners=CONTROLLER://127.0.0.1:19091\ncontroller.listener.names=CONTROLLER\n" +
		"controller.quorum.bootstrap.servers=127.0.0.1:19091\nlog.dirs=" + filepath.ToSlash(dir) + "\n" + strings.Join(lines, "\n")
	WriteFile(t, file, text)
	return file, dir
}

// Two valid cluster IDs.
const (
	ClusterID      = "4L6g3nShT-eMCtK--X86sw"
	OtherClusterID = "jqPON8XWRBCl5gNCld2bOw"
)

// UnsafeName contains every class of character that must not reach a terminal.
const UnsafeName = "g\x1b[2J\a\r\x7f\u009b\u0085\u202e\u2028\uffff\tforged\nforged\xfc"

// CheckEscaped fails the test if text contains an unescaped part of UnsafeName. what names the source of the text.
func CheckEscaped(t *testing.T, what, text string) {
	t.Helper()
	if string(output.EscapeRecord([]byte(text))) != text || regexp.MustCompile(`\sforged`).MatchString(text) {
		t.Errorf("%s printed control characters: %q", what, text)
	}
}
