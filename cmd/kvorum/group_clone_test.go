package main

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/exit"
)

// TestGroupClone clones groups onto the copy of a trimmed topic, whose offsets differ from the original's.
func TestGroupClone(t *testing.T) {
	t.Parallel()
	here, there := kvorumtest.Start(t), kvorumtest.Start(t)
	do := func(code int, want, at, words string) {
		t.Helper()
		r := kvorum(t, append(strings.Fields(words), "-b", at)...)
		if output := strings.Join(strings.Fields(r.stdout+r.stderr), " "); r.code != code || !strings.Contains(output, want) {
			t.Fatalf("kvorum %s: got %+v, want %q", words, r, want)
		}
	}
	do(exit.OK, "", here, "topic create orders --partitions 2")
	do(exit.OK, "", here, "topic create other --partitions 2")
	if r := kvorumReads(t, "a\nb\nc\nc\nd\ne\ne\n", "topic", "produce", "orders", "-p", "0", "-b", here); r.code != exit.OK {
		t.Fatal(r)
	}
	do(exit.OK, "", here, "topic trim orders --offset 2")
	do(exit.OK, "", here, "topic clone orders --replicas 1 --to-brokers "+there)
	do(exit.OK, "", here, "group seek behind --to 4 --topics orders,other")
	do(exit.OK, "", here, "group seek done --to end --topics orders")
	do(exit.OK, "", here, "group seek first --to start --topics orders")

	to := " --to-brokers " + there
	do(exit.Failure, "orders 0 4 - 2 record orders 1 0 - 0 start kvorum: skipped other: target topic other not found", here, "group clone behind --dry-run"+to)
	do(exit.Failure, "behind", there, "group seek behind --to-group behind --dry-run")
	do(exit.OK, "orders 0 4 - 2 record orders 1 0 - 0 start", here, "group clone behind --topics orders"+to)
	do(exit.OK, "orders 0 2 0 5 3", there, "group describe behind")
	do(exit.OK, "orders 0 7 2 5 record", here, "group clone done behind --topics orders"+to)
	do(exit.OK, "orders 0 2 - 0 record", here, "group clone first"+to)
	do(exit.OK, "orders 0 4 - 4 offset orders 1 0 - 0 offset other 0 0 - 0 offset other 1 0 - 0 offset", here, "group clone behind copied")
	do(exit.OK, "other 0 7 - 0 time", here, "group clone done renamed --topics orders=other --dry-run")
	do(exit.Failure, "onto itself", here, "group clone behind behind")
	do(exit.Failure, "group unknown not found", here, "group clone unknown some")
	do(exit.Failure, "specify a name for the copy", here, "group clone behind")

	member, err := kgo.NewClient(kgo.SeedBrokers(there), kgo.ConsumerGroup("first"), kgo.ConsumeTopics("orders"))
	if err != nil {
		t.Fatal(err)
	}
	defer member.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if fetches := member.PollFetches(ctx); fetches.Err() != nil {
		t.Fatal(fetches.Err())
	}
	do(exit.Failure, "has active members", here, "group clone first"+to)
}
