package main

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/exit"
)

// prints checks that a command exits with code and prints want. It ignores the width of columns.
func prints(t *testing.T, code int, want string, args ...string) {
	t.Helper()
	r := kvorum(t, args...)
	if r.code != code || !strings.Contains(strings.Join(strings.Fields(r.stdout+r.stderr), " "), want) {
		t.Errorf("kvorum %s: got %+v, want status %d and %q", strings.Join(args, " "), r, code, want)
	}
}

// TestDailyQuestionsInAnOutage runs the listing commands before and after one of two brokers stops.
func TestDailyQuestionsInAnOutage(t *testing.T) {
	// The test is not parallel, because its timeout of one second also limits the connection.
	records := []*kgo.Record{{Partition: 0}, {Partition: 1}}
	cluster := kvorumtest.StartCluster(t, 2, kvorumtest.Property("offsets.topic.num.partitions", "2"),
		kvorumtest.Property("offsets.topic.replication.factor", "2"),
		kvorumtest.Topics(kvorumtest.Topic{Name: "single", Partitions: 2, Replicas: 1, Records: records}, kvorumtest.Topic{Name: "double", Replicas: 2}))
	on := func(line string) []string { return append(words(line), "-b", cluster.Bootstrap) }
	prints(t, exit.OK, "single 1 - 0", on("group seek billing --topics single --to start")...)
	prints(t, exit.OK, "Empty - classic 0 2 single", on("group list")...)
	prints(t, exit.OK, "no matching partitions found", on("partitions list single double --under-replicated")...)
	prints(t, exit.Failure, "broker 9 not found", on("partitions list --broker 9")...)
	prints(t, exit.Failure, "topic missing does not exist", on("partitions list missing")...)

	prints(t, exit.Unhealthy, "would be offline without broker 2", on("cluster maintenance start --broker 2")...)
	prints(t, exit.Failure, "cannot be used together", on("cluster maintenance status --broker 2 --all")...)
	var states []struct {
		Broker     int
		Drained    bool
		SafeToStop bool `json:"safe_to_stop"`
	}
	r := kvorum(t, on("cluster maintenance status -o json")...)
	if err := json.Unmarshal([]byte(r.stdout), &states); err != nil || r.code != exit.OK || len(states) != 2 ||
		states[0].Drained || !states[1].Drained || states[1].SafeToStop {
		t.Errorf("maintenance status of all brokers: got %+v, %v", r, err)
	}

	cluster.Stop(2)
	prints(t, exit.OK, "Empty - classic 0 >=1 single warning: the lag of 1 group is incomplete", on("group list")...)
	prints(t, exit.OK, "lag >=1 (the lag of some partitions is unknown)", on("group watch billing --for 1ms")...)
	prints(t, exit.OK, "double 0 1 1,2 1 under-replicated", on("partitions list double --under-replicated --broker 2")...)
	prints(t, exit.OK, "no matching partitions found", on("partitions list double --offline")...)
	if r := kvorum(t, on("partitions list --offline")...); strings.Count(r.stdout, "\n") != 2 || !strings.HasSuffix(r.stdout, "offline\n") {
		t.Errorf("partitions list --offline: got %+v, want one partition", r)
	}
	prints(t, exit.OK, "2 false", on("cluster maintenance status")...)
	if r := kvorum(t, on("topic trim single --offset end --dry-run --timeout 1s")...); strings.Contains(r.stderr, "shard") ||
		!strings.Contains(r.stderr, "`kvorum cluster health`") {
		t.Errorf("trimming an offline partition: got %+v", r)
	}
	decline(t, "can lose acknowledged records", on("partitions elect --unclean --topics single")...)
}

func TestConsumeFailsIfTheTimeLimitExpiresAtAnUnreadableOffset(t *testing.T) {
	t.Parallel()
	cluster := kvorumtest.StartCluster(t, 1, kvorumtest.Topics(kvorumtest.Topic{Name: "orders", Records: []*kgo.Record{{}}}))
	cluster.Inject(kvorumtest.Fault{Requests: []kmsg.Key{kmsg.Fetch}, Error: kerr.ReplicaNotAvailable})
	// On a loaded machine, the limit can expire before the first response, so it is doubled until the command has seen the error.
	for limit := 500 * time.Millisecond; ; limit *= 2 {
		r := kvorum(t, "topic", "consume", "orders", "--for", limit.String(), "-b", cluster.Bootstrap)
		if r.code == exit.Failure && strings.Contains(r.stderr, "could not serve orders-0 at offset 0") {
			break
		} else if r.code != exit.OK || limit > 10*time.Second {
			t.Fatalf("got %+v", r)
		}
	}
	prints(t, exit.OK, "", "topic", "consume", "orders", "-o", "end", "--for", "500ms", "-b", cluster.Bootstrap)
}

// TestGroupListKeepsAGroupThatCannotBeDescribed covers a coordinator that lists a type of group, but does not support describing it.
func TestGroupListKeepsAGroupThatCannotBeDescribed(t *testing.T) {
	t.Parallel()
	cluster := kvorumtest.StartCluster(t, 1, kvorumtest.Topics(kvorumtest.Topic{Name: "jobs", Records: []*kgo.Record{{}}}))
	mustRun(t, cluster.Bootstrap, "group config set workers share.auto.offset.reset=earliest")
	mustRun(t, cluster.Bootstrap, "topic consume jobs -g workers --share -n 1")
	cluster.Inject(kvorumtest.Fault{Requests: []kmsg.Key{kmsg.ShareGroupDescribe}, Error: kerr.UnsupportedVersion})
	prints(t, exit.OK, "- - - warning: the members and lag of 1 group are unknown, such as workers", "group", "list", "-b", cluster.Bootstrap)
}
