package main

import (
	"context"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/exit"
)

// TestRebalanceReasonsAreShown puts a group of each protocol into a rebalance loop by repeatedly creating a new consumer. `group describe` must
// show the reasons, and `cluster health` must identify the client.
func TestRebalanceReasonsAreShown(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	broker := kvorumtest.Start(t)
	writer, err := kgo.NewClient(kgo.SeedBrokers(broker))
	if err != nil {
		t.Fatal(err)
	}
	defer writer.Close()
	if _, err := kadm.NewClient(writer).CreateTopic(ctx, 1, 1, nil, "orders"); err != nil {
		t.Fatal(err)
	}
	if err := writer.ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: []byte("x")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	newer := []kgo.Opt{kgo.ServerSideBalancer()}
	for group, more := range map[string][]kgo.Opt{"classic": nil, "newer": newer} {
		for range 4 {
			reader, err := kgo.NewClient(append(more, kgo.SeedBrokers(broker), kgo.ConsumerGroup(group), kgo.ConsumeTopics("orders"),
				kgo.ClientID("till"), kgo.DisableAutoCommit())...)
			if err != nil {
				t.Fatal(err)
			}
			for reader.PollFetches(ctx).Empty() && ctx.Err() == nil {
			}
			if err := reader.LeaveGroupContext(ctx); err != nil {
				t.Fatal(err)
			}
			reader.Close()
		}
	}
	for line, want := range map[string]string{
		"group describe classic newer": `REBALANCED EPOCH MEMBERS REASON( classic 20\S+Z \d+ [01] till at 127.0.0.1 (joined|left)(: \S.*?)?){5}` +
			`( newer 20\S+Z \d+ [01] till at 127.0.0.1 (joined|left)){5}$`,
		"group describe newer -o json": `"reason": "till at 127.0.0.1 joined", "causes": \[ { "kind": "member_joined", "member_id": "\S+", "client_id": "till"`,
		"group watch newer --for 1ns -o json": `^{"time_ms":\d+,"group":"newer","kind":"reason","epoch":\d+,"members":0,"reason":"till at 127.0.0.1 left"} ` +
			`{"time_ms":\d+,"group":"newer","kind":"group","state":"Empty",.*"members":0,"total_lag":0}$`,
		"group watch classic --for 1ns": `^\S+ rebalance reason for epoch 8: till at \S+ left.* \S+ Empty, 0 members, lag 0$`,
		"cluster health": `^healthy: .* warning: group classic is rebalancing repeatedly: 8 rebalances since \S+, ` +
			`8 of them caused by till at 127.0.0.1, which left; .*` +
			` action: the consumer keeps joining and leaving: .* runbook: docs/operate/groups.md#troubleshooting-rebalances` +
			` warning: group newer is rebalancing repeatedly: 8 rebalances`,
	} {
		r := kvorum(t, append(strings.Fields(line), "--brokers", broker)...)
		if output := strings.Join(strings.Fields(r.stdout), " "); r.code != exit.OK || !regexp.MustCompile(want).MatchString(output) {
			t.Errorf("%s: %d\n%s\n%s\nwant %s", line, r.code, r.stdout, r.stderr, want)
		}
	}
}

func TestGroupDescribeWarnsOfUnknownLag(t *testing.T) {
	t.Parallel()
	cluster := kvorumtest.StartCluster(t, 1, kvorumtest.Topics(kvorumtest.Topic{Name: "orders", Partitions: 1, Records: []*kgo.Record{{}}}))
	mustRun(t, cluster.Bootstrap, "group seek billing --to start --topics orders")
	mustRun(t, cluster.Bootstrap, "group describe billing")
	cluster.Inject(kvorumtest.Fault{Requests: []kmsg.Key{kmsg.ListOffsets}, Error: kerr.UnknownServerError})
	r := kvorum(t, "group", "describe", "billing", "-b", cluster.Bootstrap)
	if r.code != exit.OK || !strings.Contains(r.stderr, "the total lag of group billing omits 1 partition, such as orders-0") {
		t.Errorf("got %+v, want a warning", r)
	}
}
