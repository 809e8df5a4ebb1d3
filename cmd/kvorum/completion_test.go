package main

import (
	"net"
	"strings"
	"testing"
	"time"

	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/exit"
)

// TestCompletionKnowsTheCluster checks the shell completion of topics, groups, profiles, partitions, brokers and config names.
func TestCompletionKnowsTheCluster(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	broker := kvorumtest.Start(t)
	for _, words := range []string{"topic create orders -p 2 -b", "topic create payments -b", "group seek billing --to start --topics orders -b",
		"profile create prod --brokers"} {
		if r := sh.kvorum(t, append(strings.Fields(words), broker)...); r.code != exit.OK {
			t.Fatalf("%s: %+v", words, r)
		}
	}
	const plain, open = ":4\n", ":6\n" // cobra's directives: no file completion, and additionally no trailing space
	for _, c := range []struct{ words, want string }{
		{"topic describe _", "orders\npayments\n" + plain},
		{"topic describe orders _", "payments\n" + plain},
		{"topic describe o_", "orders\n" + plain},
		{"topic alter-config orders _", plain},
		{"topic create _", plain},
		{"topic alter-config orders --set retention.m_", "retention.ms=\n" + open},
		{"topic alter-config orders --delete cleanup_", "cleanup.policy\n" + plain},
		{"topic create new -c max.message_", "max.message.bytes=\n" + open},
		{"cluster config set log.cleaner.thr_", "log.cleaner.threads=\n" + open},
		{"cluster config describe --broker _", "1\n" + plain},
		{"group describe _", "billing\n" + plain},
		{"topic consume orders --group b_", "billing\n" + plain},
		{"partitions elect --topics payments,o_", "payments,orders\n" + plain},
		{"partitions move orders_", "orders-0=\norders-1=\n" + open},
		{"topic consume orders -p _", "0\n1\n" + plain},
		{"topic consume payments orders -p 0,_", "0,1\n" + plain},
		{"topic produce orders -p _", "0\n1\n" + plain},
		{"topic trim orders --partitions 1_", "1\n" + plain},
		{"topic create orders -p _", plain},
		{"compat kafka-console-consumer --bootstrap-server " + broker + " --topic orders --partition _", "0\n1\n" + plain},
		{"compat kafka-topics --bootstrap-server " + broker + " --alter --topic orders --partitions _", plain},
		{"profile use _", "prod\n" + plain},
		{"topic list --profile _", "prod\n" + plain},
		{"compat kafka-topics --bootstrap-server " + broker + " --topic o_", "orders\n" + plain},
	} {
		var r cmdResult
		// Retry, because the completion can time out on a busy machine.
		for deadline := time.Now().Add(time.Minute); r.stdout != c.want && time.Now().Before(deadline); {
			r = sh.kvorum(t, append([]string{"__complete"}, completed(c.words)...)...)
		}
		if r.code != exit.OK || r.stdout != c.want {
			t.Errorf("%s: got %q, want %q; %s", c.words, r.stdout, c.want, r.stderr)
		}
	}
}

// completed splits a command line into arguments. A trailing _ marks the cursor after the partial last argument.
func completed(line string) []string {
	words := strings.Fields(line)
	words[len(words)-1] = strings.TrimSuffix(words[len(words)-1], "_")
	return words
}

// TestCompletionIsSilentWithoutCluster checks that an unreachable cluster yields no candidates and no error, without the long timeout of other
// commands.
func TestCompletionIsSilentWithoutCluster(t *testing.T) {
	silent, err := net.Listen("tcp", "127.0.0.1:0") // accepts connections but never responds
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	gone, _ := freePort(t)
	for _, address := range []string{silent.Addr().String(), gone} {
		start := time.Now()
		r := kvorum(t, "__complete", "topic", "describe", "-b", address, "")
		if took := time.Since(start); r.code != exit.OK || r.stdout != ":4\n" || took > 15*time.Second {
			t.Errorf("%s: %+v after %v", address, r, took)
		}
	}
}
