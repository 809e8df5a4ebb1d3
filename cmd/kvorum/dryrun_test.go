package main

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/exit"
)

func TestDryRuns(t *testing.T) {
	t.Parallel()
	records := []*kgo.Record{{Value: []byte("a")}, {Value: []byte("b")}, {Value: []byte("c")}, {Partition: 1, Value: []byte("d")}}
	broker := kvorumtest.Start(t, kvorumtest.Topics(kvorumtest.Topic{Name: "orders", Partitions: 2, Records: records}),
		withAuthorizer,
		kvorumtest.Property("allow.everyone.if.no.acl.found", "true"))
	at := func(line string) []string { return append(words(line), "-b", broker) }

	t.Run("consume", func(t *testing.T) {
		done(t, at("group reset-offsets billing --topic orders:0 --to-offset 2 --execute")...)
		before := done(t, at("group describe billing")...)
		if got := done(t, at("topic consume orders -g billing --dry-run -o :end -f %v")...); got != "cd" && got != "dc" {
			t.Errorf("got %q, want the records after the committed offset, and all records of the other partition", got)
		}
		if got := done(t, at("topic consume orders -g new --dry-run -n 4 -f %v")...); len(got) != 4 {
			t.Errorf("a new group received %q", got)
		}
		if after := done(t, at("group describe billing")...); after != before || strings.Contains(done(t, at("group list")...), "new") {
			t.Errorf("a dry run created a group, or changed\n%s\nto\n%s", before, after)
		}
		prints(t, exit.Failure, "a share group has no dry run", at("topic consume orders -g workers --share --dry-run")...)
	})
	t.Run("trim", func(t *testing.T) {
		done(t, at("topic create compacted -c cleanup.policy=compact")...)
		prints(t, exit.Failure, "does not include delete", at("topic trim compacted --offset end --dry-run")...)
	})
	t.Run("secret that is not set yet", func(t *testing.T) {
		for _, format := range []string{"table", "json"} {
			r := kvorum(t, at("cluster config set listener.name.other.ssl.key.password=hunter2 --broker 1 --any-key --dry-run -o "+format)...)
			if r.code != exit.OK || strings.Contains(r.stdout+r.stderr, "hunter2") || !strings.Contains(r.stdout, "(hidden)") {
				t.Errorf("%s: %+v", format, r)
			}
		}
	})
	t.Run("read-only principal", func(t *testing.T) {
		done(t, at("user create alice --generate")...)
		done(t, at("acl create --allow User:ANONYMOUS --operation describe topic:orders cluster")...)
		for _, line := range []string{"acl create --allow User:bob --operation read topic:a", "acl delete topic:orders", "user create bob", "user delete alice"} {
			prints(t, exit.OK, "it needs the ALTER operation", at(line+" --dry-run")...)
		}
		r := kvorum(t, at("topic describe orders")...)
		if r.code != exit.Failure || !strings.Contains(r.stdout, "orders") || !strings.Contains(r.stderr, "needs DESCRIBE_CONFIGS") {
			t.Errorf("describe: got %+v, want the partitions and an error about the configs", r)
		}
	})
}
