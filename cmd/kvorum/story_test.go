package main

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	kafkago "github.com/segmentio/kafka-go"

	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/clitest"
	"kvorum/cmd/kvorum/internal/exit"
)

// TestCommandsPrintAsRecorded runs the commands of each file in testdata/stories against a separate node and compares their output. The first line of
// an entry holds the arguments, with single quotes around those that contain spaces. The remaining lines are the standard input. BROKER, DATA and
// FILES stand for the node's address, its log directory and a temporary directory, and TIME stands for a current timestamp. Use -rewrite to update
// the expected output.
func TestCommandsPrintAsRecorded(t *testing.T) {
	t.Parallel()
	datadriven.Walk(t, filepath.Join("testdata", "stories"), func(t *testing.T, path string) {
		t.Parallel()
		sh := newShell(t)
		data, files := filepath.Join(t.TempDir(), "data"), t.TempDir()
		broker := kvorumtest.Start(t, kvorumtest.Property("log.dirs", filepath.ToSlash(data)))
		in := strings.NewReplacer("BROKER", broker, "DATA", data, "FILES", files)
		out := strings.NewReplacer(broker, "BROKER", data, "DATA", files, "FILES")
		if r := sh.kvorum(t, "profile", "create", "story", "--brokers", broker); r.code != exit.OK {
			t.Fatalf("profile: %+v", r)
		}
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			if d.Cmd == "file" { // writes the input to FILES/NAME
				clitest.WriteFile(t, filepath.Join(files, d.CmdArgs[0].Key), d.Input)
				return ""
			}
			if d.Cmd == "batch" {
				writeBatch(t, broker, d.CmdArgs[0].Key, strings.Split(d.Input, "\n"))
				return ""
			}
			line, input, more := strings.Cut(d.Input, "\n")
			if more {
				input += "\n"
			}
			r := sh.kvorumReads(t, input, words(in.Replace(line))...)
			text := r.stdout
			if r.stderr != "" {
				text += "stderr: " + r.stderr
			}
			if r.code != exit.OK {
				text += fmt.Sprintf("exit %d\n", r.code)
			}
			if strings.Contains(text, data) || strings.Contains(text, files) {
				text = columns.ReplaceAllString(text, "$1  ") // the column width depends on the path
			}
			text = randomUUID.ReplaceAllString(text, "UUID")
			return topicID.ReplaceAllString(timestamps.ReplaceAllString(out.Replace(text), "TIME"), "(id ID)")
		})
	})
}

// writeBatch writes the values to partition 0 of a topic in one batch. How `kvorum topic produce` batches its input depends on timing.
func writeBatch(t *testing.T, broker, topic string, values []string) {
	t.Helper()
	conn, err := kafkago.DialLeader(t.Context(), "tcp", broker, topic, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	var messages []kafkago.Message
	for _, value := range values {
		messages = append(messages, kafkago.Message{Value: []byte(value)})
	}
	if _, err := conn.WriteMessages(messages...); err != nil {
		t.Fatal(err)
	}
}

// timestamps matches current timestamps.
var timestamps = regexp.MustCompile(`\b1[789][0-9]{11}\b|\b20[0-9]{2}-[0-9]{2}-[0-9]{2}T[0-9:.]+Z?`)

var (
	topicID    = regexp.MustCompile(`\(id [A-Za-z0-9_-]{22}\)`)
	randomUUID = regexp.MustCompile(`[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`) // in a group member ID
	columns    = regexp.MustCompile(`(\S)  +`)
)

// words splits a line into arguments as a shell does, but supports only single quotes.
func words(line string) []string {
	var out []string
	for i, part := range strings.Split(line, "'") {
		if i%2 == 1 {
			out = append(out, part)
		} else {
			out = append(out, strings.Fields(part)...)
		}
	}
	return out
}
