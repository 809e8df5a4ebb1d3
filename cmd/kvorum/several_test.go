package main

import (
	"slices"
	"strings"
	"testing"

	"kvorum/broker/kvorumtest"
)

// TestSeveralThings: a command that was given several things says of each what became of
// it, and ends with 1 if one failed.
func TestSeveralThings(t *testing.T) {
	broker := kvorumtest.Start(t, retainsDeleted)
	if r := kvorum(t, "topic", "create", "old", "other", "-b", broker); r.code != exitOK || r.stdout != "old: created\nother: created\n" {
		t.Fatalf("create: %+v", r)
	}
	for _, group := range []string{"g1", "g2"} {
		if r := kvorum(t, "group", "seek", group, "--to", "start", "--topics", "old", "-b", broker); r.code != exitOK {
			t.Fatalf("offsets for a group that has never run: %+v", r)
		}
	}
	for _, c := range []struct {
		words          string
		stdout, stderr []string // lines, or their beginnings
	}{
		{"topic create old new bad/name --dry-run",
			[]string{"new: would create"}, []string{"create topic bad/name: Topic name is invalid", "create topic old: it exists already"}},
		{"topic create old new bad/name", []string{"new: created"}, []string{"create topic bad/name: Topic name is invalid",
			"create topic old: it exists already"}},
		{"topic describe old gone", []string{"TOPIC", "old"}, []string{"topic gone does not exist: `kvorum topic list`"}},
		{"topic describe gone", nil, []string{"topic gone does not exist"}},
		{"topic delete old gone --dry-run", []string{"old: would delete"}, []string{"note: old can be restored", "topic gone does not exist"}},
		{"topic delete new gone", []string{"new: deleted"}, []string{"note: new can be restored", "delete topic gone: there is no such topic"}},
		{"group describe g1 gone --summary", []string{"GROUP", "g1"}, []string{"describe group gone: there is no such group"}},
		{"group delete g1 gone --dry-run", []string{"g1: would delete"}, []string{"describe group gone: there is no such group"}},
		{"group delete g1 gone g2", []string{"g1: deleted", "g2: deleted"}, []string{"delete group gone: there is no such group"}},
	} {
		r := kvorum(t, append(strings.Fields(c.words), "-b", broker)...)
		for i := range c.stderr {
			if !strings.HasPrefix(c.stderr[i], "note: ") {
				c.stderr[i] = "kvorum: " + c.stderr[i]
			}
		}
		if r.code != exitError || !linesBegin(r.stdout, c.stdout) || !linesBegin(r.stderr, c.stderr) {
			t.Errorf("kvorum %s: %+v\nwant %q and %q", c.words, r, c.stdout, c.stderr)
		}
	}
}

// linesBegin reports whether text has lines with these beginnings, and no others.
func linesBegin(text string, want []string) bool {
	return slices.EqualFunc(strings.FieldsFunc(text, func(r rune) bool { return r == '\n' }), want, strings.HasPrefix)
}

// TestMistakesWithBroker makes mistakes that only a broker can see: each ends with 1 and
// one line that says it once.
func TestMistakesWithBroker(t *testing.T) {
	broker := kvorumtest.Start(t)
	if r := kvorum(t, "topic", "create", "a", "-p", "3", "-b", broker); r.code != exitOK {
		t.Fatalf("create: %+v", r)
	}
	for _, c := range []struct{ words, want string }{
		{"topic consume a -p 77", "topic a has no partition 77: its partitions are 0 to 2"},
		{"topic consume a -p 77 -o :end", "topic a has no partition 77: its partitions are 0 to 2"},
		{"topic consume a -p 1,77 -o :end", "topic a has no partition 77: its partitions are 0 to 2"},
		{"topic produce a -p 77", "topic a has no partition 77: its partitions are 0 to 2"},
		{"topic analyze a*", "topic a* does not exist: `kvorum topic list` shows those there are"},
		{"topic clone a* b", "topic a* does not exist: `kvorum topic list` shows those there are"},
		{"topic produce a*", `no topic can be named "a*"`},
		{"topic produce gone", "topic gone does not exist: create it with `kvorum topic create TOPIC`, or use --allow-auto-topic-creation"},
		{"topic trim a --offset end -p 77", "topic a has no partition 77: its partitions are 0 to 2"},
		{"topic create b -c retention=1", "create topic b: Unknown topic config name: retention: did you mean retention.ms?"},
		{"topic create b -c log.retention.hours=1 --dry-run", "create topic b: Unknown topic config name: log.retention.hours: did you mean retention.ms?"},
		{"topic create b -c retention.ms=soon", "create topic b: Invalid value soon for configuration retention.ms: Not a number of type LONG"},
		{"topic alter-config a -s retention=1", "alter configs of topic a: Unknown topic config name: retention: did you mean retention.ms?"},
		{"topic alter-config a -d clean.policy", "clean.policy is no key of topics, and is not set on a: did you mean cleanup.policy?"},
		{"topic alter-config gone -s retention.ms=1", "alter configs of topic gone: there is no such topic: `kvorum topic list` shows those there are"},
		{"topic add-partitions a --total 1", "add partitions to topic a: The topic a currently has 3 partition(s); 1 would not be an increase"},
		{"cluster config set nosuch=1",
			"nosuch is no key of brokers and would have no effect: docs/reference/configuration.md lists all (--any-key sets it all the same)"},
		{"cluster config set retention.ms=1",
			"retention.ms is no key of brokers and would have no effect: did you mean log.retention.ms? (--any-key sets it all the same)"},
		{"cluster config set log.cleaner.thread=1 --broker 1",
			"log.cleaner.thread is no key of brokers and would have no effect: did you mean log.cleaner.threads? (--any-key sets it all the same)"},
		{"cluster config set log.dirs=/x", "alter the configs of all brokers: Cannot update these configs dynamically: [log.dirs]: " +
			"log.dirs is set in server.properties, and takes effect when the broker starts"},
		{"cluster config delete nosuch", "nosuch is no key of brokers, and is not set: docs/reference/configuration.md lists all"},
		{"cluster config set log.cleaner.threads=2 --broker 7",
			"alter the configs of broker 7: there is no broker 7: `kvorum cluster brokers` shows those there are"},
		{"cluster config describe --broker 7", "describe the configs of broker 7: there is no broker 7: `kvorum cluster brokers` shows those there are"},
	} {
		r := kvorumReads(t, "x\n", append(strings.Fields(c.words), "-b", broker)...)
		if r.code != exitError || r.stderr != "kvorum: "+c.want+"\n" || r.stdout != "" {
			t.Errorf("kvorum %s: %+v\nwant %q", c.words, r, c.want)
		}
	}
	for _, words := range []string{"cluster config set nosuch=1 --any-key", "cluster config delete nosuch"} {
		if r := kvorum(t, append(strings.Fields(words), "-b", broker)...); r.code != exitOK || r.stdout != "all brokers: altered\n" {
			t.Errorf("kvorum %s: %+v", words, r)
		}
	}
}

// TestRecordsThatWait: a record that brokers refuse for as long as it is tried has their
// reason as its own.
func TestRecordsThatWait(t *testing.T) {
	brokers := kvorumtest.StartCluster(t, 2)
	at := []string{"-b", brokers.Bootstrap}
	if r := kvorum(t, append([]string{"topic", "create", "a", "-r", "2", "-c", "min.insync.replicas=2"}, at...)...); r.code != exitOK {
		t.Fatalf("create: %+v", r)
	}
	if r := kvorumReads(t, "v\n", append([]string{"topic", "produce", "a"}, at...)...); r.code != exitOK {
		t.Fatalf("with two replicas: %+v", r)
	}
	brokers.Stop(2)
	var r said
	var want string
	for _, within := range []string{"2s", "20s"} { // longer on a busy machine
		want = "kvorum: 1 record was not acknowledged within " + within + ": partition 0: NOT_ENOUGH_REPLICAS: "
		r = kvorumReads(t, "v\n", append([]string{"topic", "produce", "a", "--timeout", within}, at...)...)
		if strings.HasPrefix(r.stderr, want) {
			break
		}
	}
	if r.code != exitError || !strings.HasPrefix(r.stderr, want) {
		t.Errorf("with one: %+v\nwant %q", r, want)
	}
}
