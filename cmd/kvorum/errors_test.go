package main

import (
	"slices"
	"strings"
	"testing"

	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/exit"
)

// TestPartialFailureIsReportedPerItem checks that a command with several arguments reports the result for each, and exits with status 1 if any failed.
func TestPartialFailureIsReportedPerItem(t *testing.T) {
	t.Parallel()
	broker := kvorumtest.Start(t)
	if r := kvorum(t, "topic", "create", "old", "other", "-b", broker); r.code != exit.OK || r.stdout != "old: created\nother: created\n" {
		t.Fatalf("create: %+v", r)
	}
	for _, group := range []string{"g1", "g2"} {
		if r := kvorum(t, "group", "seek", group, "--to", "start", "--topics", "old", "-b", broker); r.code != exit.OK {
			t.Fatalf("offsets for a group that has never run: %+v", r)
		}
	}
	for _, c := range []struct {
		words          string
		stdout, stderr []string // line prefixes
	}{
		{"topic create old new bad/name --dry-run",
			[]string{"new: would create"}, []string{"create topic bad/name: Topic name is invalid", "create topic old: topic already exists"}},
		{"topic create old new bad/name", []string{"new: created"}, []string{"create topic bad/name: Topic name is invalid",
			"create topic old: topic already exists"}},
		{"topic describe old gone", []string{"TOPIC", "old"}, []string{"topic gone does not exist: list the topics with `kvorum topic list`"}},
		{"topic describe gone", nil, []string{"topic gone does not exist"}},
		{"topic delete old gone --dry-run", []string{"old: would delete"}, []string{"note: old can be restored", "topic gone does not exist"}},
		{"topic delete new gone", []string{"new: deleted"}, []string{"note: new can be restored", "delete topic gone: topic not found"}},
		{"group describe g1 gone --summary", []string{"GROUP", "g1"}, []string{"describe group gone: group not found"}},
		{"group delete g1 gone --dry-run", []string{"g1: would delete"}, []string{"describe group gone: group not found"}},
		{"group delete g1 gone g2", []string{"g1: deleted", "g2: deleted"}, []string{"delete group gone: group not found"}},
	} {
		r := kvorum(t, append(strings.Fields(c.words), "-b", broker)...)
		for i := range c.stderr {
			if !strings.HasPrefix(c.stderr[i], "note: ") {
				c.stderr[i] = "kvorum: " + c.stderr[i]
			}
		}
		if r.code != exit.Failure || !hasLinePrefixes(r.stdout, c.stdout) || !hasLinePrefixes(r.stderr, c.stderr) {
			t.Errorf("kvorum %s: %+v\nwant %q and %q", c.words, r, c.stdout, c.stderr)
		}
	}
}

// hasLinePrefixes reports whether text consists of exactly the lines with these prefixes.
func hasLinePrefixes(text string, want []string) bool {
	return slices.EqualFunc(strings.FieldsFunc(text, func(r rune) bool { return r == '\n' }), want, strings.HasPrefix)
}

// TestErrorsFromTheBroker checks errors that only a broker can detect. Each must exit with status 1 and print a single line that states the problem
// once.
func TestErrorsFromTheBroker(t *testing.T) {
	t.Parallel()
	broker := kvorumtest.Start(t)
	if r := kvorum(t, "topic", "create", "a", "-p", "3", "-b", broker); r.code != exit.OK {
		t.Fatalf("create: %+v", r)
	}
	for _, c := range []struct{ words, want string }{
		{"topic consume a -p 77", "topic a has no partition 77: its partitions are 0 to 2"},
		{"topic consume a -p 77 -o :end", "topic a has no partition 77: its partitions are 0 to 2"},
		{"topic consume a -p 1,77 -o :end", "topic a has no partition 77: its partitions are 0 to 2"},
		{"topic produce a -p 77", "topic a has no partition 77: its partitions are 0 to 2"},
		{"topic analyze a*", "topic a* does not exist: list the topics with `kvorum topic list`"},
		{"topic clone a* b", "topic a* does not exist: list the topics with `kvorum topic list`"},
		{"topic produce a*", `invalid topic name "a*"`},
		{"topic produce gone", "topic gone does not exist: create it with `kvorum topic create TOPIC`, or use --allow-auto-topic-creation"},
		{"topic trim a --offset end -p 77", "topic a has no partition 77: its partitions are 0 to 2"},
		{"topic create b -c retention=1", "create topic b: Unknown topic config name: retention: did you mean retention.ms?"},
		{"topic create b -c log.retention.hours=1 --dry-run", "create topic b: Unknown topic config name: log.retention.hours: did you mean retention.ms?"},
		{"topic create b -c retention.ms=soon", "create topic b: Invalid value soon for configuration retention.ms: Not a number of type LONG: " +
			"use a number without a unit, such as 86400000 for one day in milliseconds"},
		{"topic alter-config a -s retention=1", "alter configs of topic a: Unknown topic config name: retention: did you mean retention.ms?"},
		{"topic alter-config a -d clean.policy", "clean.policy is not a known topic config and is not set on a: did you mean cleanup.policy?"},
		{"topic alter-config gone -s retention.ms=1", "alter configs of topic gone: topic not found: list the topics with `kvorum topic list`"},
		{"topic add-partitions a --total 1", "add partitions to topic a: The topic a currently has 3 partition(s); 1 would not be an increase: " +
			"--total must exceed the current partition count, which cannot be decreased"},
		{"cluster config set nosuch=1",
			"nosuch is not a known broker config and would have no effect: see docs/reference/configuration.md (use --any-key to set it anyway)"},
		{"cluster config set retention.ms=1",
			"retention.ms is not a known broker config and would have no effect: did you mean log.retention.ms? (use --any-key to set it anyway)"},
		{"cluster config set log.cleaner.thread=1 --broker 1",
			"log.cleaner.thread is not a known broker config and would have no effect: did you mean log.cleaner.threads? (use --any-key to set it anyway)"},
		{"cluster config set log.dirs=/x", "alter the configs of all brokers: Cannot update these configs dynamically: [log.dirs]: " +
			"log.dirs is a static config: set it in server.properties and restart the broker"},
		{"cluster config delete nosuch", "nosuch is not a known broker config and is not set: see docs/reference/configuration.md"},
		{"cluster config set log.cleaner.threads=2 --broker 7",
			"alter the configs of broker 7: broker 7 not found: list the brokers with `kvorum cluster brokers`"},
		{"cluster config describe --broker 7", "describe the configs of broker 7: broker 7 not found: list the brokers with `kvorum cluster brokers`"},
	} {
		r := kvorumReads(t, "x\n", append(strings.Fields(c.words), "-b", broker)...)
		if r.code != exit.Failure || r.stderr != "kvorum: "+c.want+"\n" || r.stdout != "" {
			t.Errorf("kvorum %s: %+v\nwant %q", c.words, r, c.want)
		}
	}
	for _, words := range []string{"cluster config set nosuch=1 --any-key", "cluster config delete nosuch"} {
		if r := kvorum(t, append(strings.Fields(words), "-b", broker)...); r.code != exit.OK || r.stdout != "all brokers: altered\n" {
			t.Errorf("kvorum %s: %+v", words, r)
		}
	}
}

// TestProduceTimeoutReportsBrokerError checks that a record which times out after repeated rejections is reported with the broker's reason.
func TestProduceTimeoutReportsBrokerError(t *testing.T) {
	t.Parallel()
	brokers := kvorumtest.StartCluster(t, 2)
	at := []string{"-b", brokers.Bootstrap}
	if r := kvorum(t, append([]string{"topic", "create", "a", "-r", "2", "-c", "min.insync.replicas=2"}, at...)...); r.code != exit.OK {
		t.Fatalf("create: %+v", r)
	}
	if r := kvorumReads(t, "v\n", append([]string{"topic", "produce", "a"}, at...)...); r.code != exit.OK {
		t.Fatalf("with two replicas: %+v", r)
	}
	brokers.Stop(2)
	var r cmdResult
	var want string
	for _, within := range []string{"2s", "20s"} { // retry with a longer timeout on a busy machine
		want = "kvorum: 1 record was not acknowledged within " + within + ": partition 0: NOT_ENOUGH_REPLICAS: "
		r = kvorumReads(t, "v\n", append([]string{"topic", "produce", "a", "--timeout", within}, at...)...)
		if strings.HasPrefix(r.stderr, want) {
			break
		}
	}
	if r.code != exit.Failure || !strings.HasPrefix(r.stderr, want) {
		t.Errorf("with one replica: got %+v\nwant %q", r, want)
	}
}

func TestProduceWarnsOfAnIgnoredPartitionField(t *testing.T) {
	t.Parallel()
	broker := sharedBroker(t)
	r := kvorumReads(t, "7 v\n", "topic", "produce", uniqueName("a"), "--allow-auto-topic-creation", "-f", `%p %v\n`, "-b", broker)
	if r.code != exit.OK || !strings.Contains(r.stderr, "%p in --format is ignored") {
		t.Errorf("got %+v, want success and a warning", r)
	}
}
