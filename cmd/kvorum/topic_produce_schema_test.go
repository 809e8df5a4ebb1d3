package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/sr/srfake"

	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/exit"
)

const orderSchema = `{"type":"record","name":"Order","fields":[{"name":"id","type":"int"},{"name":"by","type":["null","string"],"default":null}]}`

// TestProduceBySchema produces JSON encoded with registry schemas, and consumes it as other clients would.
func TestProduceBySchema(t *testing.T) {
	t.Parallel()
	broker, registry := kvorumtest.Start(t), srfake.New()
	t.Cleanup(registry.Close)
	file := filepath.Join(t.TempDir(), "order.avsc")
	if err := os.WriteFile(file, []byte("\ufeff"+orderSchema), 0o600); err != nil { // with a byte order mark, as Windows editors save it
		t.Fatal(err)
	}
	const good, bad = "{\"id\":1}\n{\"id\":2,\"by\":{\"string\":\"Ann\"}}\n", "{\"id\":3}\n{\"id\":\"4\"}\n{\"id\":5,\"bye\":\"\"}\n"
	for _, c := range []struct {
		words, input string
		code         int
		stdout, want string // substrings of stdout and stderr
	}{
		{"--schema topic", good, exit.Failure, "", "--schema requires a schema registry"},
		{"--schema topic --registry URL", good, exit.Failure, "", "subject orders-value: Subject 'orders-value' not found"},
		{"--schema @FILE --registry URL", good, exit.Failure, "", "is not registered under orders-value: use --register to register it"},
		{"--schema @FILE --registry URL --register --dry-run", good, exit.OK,
			`Would produce to orders: key null, value {"id":1,"by":null} (7 bytes, encoded with new schema for subject orders-value)`, ""},
		// A record that does not match must register neither the key schema nor the value schema.
		{`--schema @FILE --schema-key @FILE --key {"id":1} --registry URL --register`, "{\"id\":\"4\"}\n", exit.Failure, "", "line 1: value: id: expected an int"},
		{`--schema-key topic --key {"id":1} --registry URL`, good, exit.Failure, "", "subject orders-key: Subject 'orders-key' not found"},
		{"--schema topic --registry URL --tombstone", good, exit.Failure, "", "subject orders-value: Subject 'orders-value' not found"},
		{"--schema @FILE --registry URL --register", good, exit.OK, "at offset 1", ""},
		{"--schema topic --registry URL --dry-run", bad, exit.Failure, `value {"id":3,"by":null} (7 bytes, encoded with schema 1 (orders-value, version 1))`,
			"line 2: value: id: expected an int, got \"4\"\nline 3: value: bye: Order has no such field\nkvorum: 2 of 3 records do not match the schema"},
		{"--schema 1 --registry URL --key 7", bad, exit.Failure, "at offset 2", "line 2: value: id: expected an int"},
		{"--schema-id 1 --registry URL --dry-run -o %v{hex}", "{\"id\":1}\n", exit.OK, "00000000010200", ""},
		{"--schema 1 --registry URL --dry-run -f %v{json}\\n", "{\"id\":\n1}\n{\"id\":\"2\"}\n", exit.Failure,
			`{"id":1,"by":null}`, "record 2: value: id: expected an int"},
		{"--schema FILE --registry URL", good, exit.Failure, "", "for the file"},
		{"--schema-key topic --registry URL", good, exit.Failure, "", "--schema-key requires keys"},
		{"--schema 0 --registry URL", good, exit.Failure, "", "--schema: invalid schema ID 0"},
		{"--register", good, exit.Failure, "", "--register requires a schema file"},
		{"--schema-type Order", good, exit.Failure, "", "--schema-type requires --schema"},
		{"--dry-run", "plain\n", exit.OK, "Would produce to orders: key null, value plain (5 bytes)", ""},
	} {
		if c.words == "--schema topic" {
			if r := kvorum(t, "topic", "create", "orders", "-b", broker); r.code != exit.OK {
				t.Fatal(r)
			}
		}
		words := strings.NewReplacer("URL", registry.URL(), "FILE", file).Replace(c.words)
		r := kvorumReads(t, c.input, append(strings.Fields("topic produce orders -b "+broker), strings.Fields(words)...)...)
		if r.code != c.code || !strings.Contains(r.stdout, c.stdout) || !strings.Contains(r.stderr, c.want) {
			t.Errorf("%s: got %+v, want %q and %q", c.words, r, c.stdout, c.want)
		}
	}
	r := kvorum(t, "topic", "consume", "orders", "-o", ":end", "-f", "%k %v\\n", "-b", broker, "--registry", registry.URL())
	if want := " {\"id\":1,\"by\":null}\n {\"id\":2,\"by\":\"Ann\"}\n7 {\"id\":3,\"by\":null}\n"; r.stdout != want {
		t.Errorf("got %+v, want %q", r, want)
	}
	r = kvorumReads(t, "{}\n", "topic", "produce", "none", "--dry-run", "-b", broker)
	if r.code != exit.Failure || !strings.Contains(r.stderr, "topic none does not exist") {
		t.Errorf("a dry run for a missing topic: %+v", r)
	}
}

// TestProducePreservesBinaryValues checks values that start like a UTF-16 byte order mark or contain a line ending.
func TestProducePreservesBinaryValues(t *testing.T) {
	t.Parallel()
	broker, topic := sharedBroker(t), uniqueName("bytes")
	mustRun(t, broker, "topic create "+topic)
	for _, c := range []struct{ format, input string }{
		{`%v{hex}\n`, "fffeffff\n"}, {`%V{byte}%v\n`, "\x04a\r\nb\n"}, {`%V{big32}%v`, "\x00\x00\x00\x03\xff\xfe\n"}, {`%v\n`, "\xff\x01\n\xff\xfe\n"},
		{`%v{hex}\n`, "\xff\xfea\x00b\x00\r\x00\n\x00"}, // Hexadecimal digits are text, so the mark applies.
	} {
		if r := kvorumReads(t, c.input, "topic", "produce", topic, "-f", c.format, "-b", broker); r.code != exit.OK {
			t.Errorf("%s: %+v", c.format, r)
		}
	}
	for _, command := range []string{"topic produce " + topic + " -b ", "compat kafka-console-producer --topic " + topic + " --bootstrap-server "} {
		if r := kvorumReads(t, "\xff\xfea\x00\n\x00", strings.Fields(command+broker)...); r.code == exit.OK || !strings.Contains(r.stderr, "iconv -f UTF-16") {
			t.Errorf("%s must reject input that may be UTF-16: %+v", command, r)
		}
	}
	r := kvorum(t, "topic", "consume", topic, "-o", ":end", "-f", "%v{hex} ", "-b", broker)
	if want := "fffeffff 610d0a62 fffe0a ff01 fffe ab "; r.stdout != want {
		t.Errorf("got %+v, want %q", r, want)
	}
}
