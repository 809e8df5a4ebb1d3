//go:build processes && linux

package failover

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/cluster"
	"kvorum/internal/testkit/testtier"
)

// commandGoal is the time within which a status command should finish while one machine has failed.
const commandGoal = 3 * time.Second

func (b *testbed) statusCommands() []string {
	var groups, transactions string
	for i := range b.brokers {
		groups += " " + b.load.committers[i].group.name
		transactions += " " + b.load.copiers[i].key.name
	}
	return []string{
		"cluster health", "group list", "quorum status", "topic describe " + cluster.Topic, "partitions status", "transaction list",
		"group describe" + groups, "transaction describe" + transactions, "transaction find-hanging", "cluster info", "cluster brokers", "cluster log-dirs",
		"cluster features", "cluster config describe", "cluster balancer status", "cluster maintenance status", "topic list", "topic deleted",
		"topic retention-hold list", "partitions list", "partitions set-aside list", "partitions strays list", "client list", "client subscription list",
		"mirror list", "acl list", "user list", "quota list", "guardrail list",
	}
}

// command runs a command with the README's profile. If through is set, that broker is the only bootstrap broker.
func (b *testbed) command(line string, through *machine) (string, error) {
	if through != nil {
		line += " --profile prod -b " + through.client
	}
	return b.deployment.Run(b.t.Context(), "kvorum "+line)
}

// awaitFenced waits until no other broker lists the failed broker.
func (b *testbed) awaitFenced(failed *machine) {
	for _, m := range without(b.brokers, failed) {
		b.await("the failed broker is fenced", func(ctx context.Context, client *kgo.Client) error {
			resp, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, client.SeedBrokers()[slices.Index(b.brokers, m)])
			if err == nil && slices.ContainsFunc(resp.Brokers, func(l kmsg.MetadataResponseBroker) bool { return l.NodeID == failed.id }) {
				err = fmt.Errorf("broker %d lists it", m.id)
			}
			return err
		})
	}
}

// TestCommandsAvoidAnIsolatedBroker checks that commands do not report the stale metadata of their only bootstrap broker.
func TestCommandsAvoidAnIsolatedBroker(t *testing.T) {
	b := startTestbed(t, kvorum, reference)
	at := b.chooseTarget(false, 0)
	b.inject(fault{name: "isolate", inject: isolate}, at)
	b.awaitFenced(at.broker)
	if _, err := kadm.NewClient(b.NewClient(kgo.SeedBrokers(at.follower.client))).CreateTopic(t.Context(), 1, 2, nil, "later"); err != nil {
		t.Fatal(err)
	}
	for _, m := range without(b.brokers, at.broker) {
		b.deployment.Await(t.Context(), "kvorum topic list --profile prod -b "+m.client, "later")
	}
	for _, line := range []string{"topic describe later", "partitions status", "quorum status", "topic delete later --yes"} {
		if out, err := b.command(line, at.broker); err != nil && !strings.Contains(out, "is lagging or unreachable") {
			t.Error(err)
		}
	}
	if out, err := b.command("cluster health", at.broker); err == nil || !strings.Contains(out, fmt.Sprint("broker ", at.broker.id)) {
		t.Errorf("cluster health did not report the isolated broker: %v\n%s", err, out)
	}
}

// TestBenchCommands prints the time that each status command takes immediately after a fault, and after the failed broker has been fenced. It
// starts a cluster for every KVORUM_BATCH commands, which run concurrently. An isolated broker is the only bootstrap broker, which is the worst case.
func TestBenchCommands(t *testing.T) {
	testtier.Manual(t, "KVORUM_BENCH")
	size := cluster.EnvInt(t, "KVORUM_BATCH", 3)
	fmt.Println("| Fault | Command | Immediately | After fencing |\n|---|---|---|---|")
	for _, f := range selectedFaults(t, reference, "hang-active", "vanish", "vanish-active", "isolate", "isolate-active") {
		for batch, more := 0, true; more; batch++ {
			more = false
			t.Run(fmt.Sprint(f.name, "/", batch), func(t *testing.T) {
				b := startTestbed(t, cmp.Or(os.Getenv("KVORUM_BROKER"), kvorum), reference)
				batches := slices.Collect(slices.Chunk(b.statusCommands(), size))
				more = batch+1 < len(batches)
				at := b.chooseTarget(f.active, batch)
				var through *machine
				if strings.HasPrefix(f.name, "isolate") {
					through = at.broker
				}
				b.inject(f, at)
				immediately := b.timeCommands(batches[batch], through)
				b.awaitFenced(at.broker)
				for i, fenced := range b.timeCommands(batches[batch], through) {
					fmt.Printf("| %s | %s | %s | %s |\n", f.name, batches[batch][i], immediately[i], fenced)
				}
			})
		}
	}
}

// timeCommands runs commands concurrently and returns a table cell for each. It logs the output of those that fail or miss the goal.
func (b *testbed) timeCommands(lines []string, through *machine) []string {
	cells := make([]string, len(lines))
	var running sync.WaitGroup
	for i, line := range lines {
		running.Go(func() {
			start := time.Now()
			out, err := b.command(line, through)
			took := time.Since(start)
			if cells[i] = seconds(took); err != nil {
				cells[i] += " (nonzero)"
			}
			if err != nil || took > commandGoal {
				b.t.Logf("%s took %v:\n%s", line, took, out)
			}
		})
	}
	running.Wait()
	return cells
}
