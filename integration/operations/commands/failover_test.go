//go:build processes

package commands

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
)

// statusWait is how long a status command with the default timeout waits for a failover (docs/reference/cli.md). A busy machine can take longer.
const statusWait = 2 * time.Second

// TestCommandsWaitForCoordinatorFailover pauses a node of the reference cluster and immediately runs commands that need its group and transaction
// coordinators. Until the node is fenced, the other brokers still name it as the coordinator. A killed node would be fenced before the commands start.
func TestCommandsWaitForCoordinatorFailover(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	d := cluster.StartReference(ctx, t)
	admin := kadm.NewClient(d.NewClient())
	// The active controller's broker is the slowest to be fenced, because a new controller has to be elected first.
	victim := d.ActiveController(ctx)

	groups, id := keysOn(ctx, t, victim.ID, 2, admin.FindGroupCoordinators), keysOn(ctx, t, victim.ID, 1, admin.FindTxnCoordinators)[0]
	for _, group := range groups {
		d.Must(ctx, "kvorum group seek "+group+" --to start --topics "+cluster.Topic)
	}
	if _, _, err := d.NewClient(kgo.TransactionalID(id)).ProducerID(ctx); err != nil {
		t.Fatal(err)
	}
	d.AwaitHealthy(ctx)

	compat := " --command-config admin.properties --bootstrap-server " + strings.Join(d.Bootstrap(), ",")
	// The lists only have to succeed. As in Apache Kafka, a broker omits the groups of a partition until it learns that it leads that partition.
	waiting := map[string]string{
		"group seek " + groups[0] + " --to end --dry-run":                       cluster.Topic,
		"group delete " + groups[1]:                                             groups[1],
		"compat kafka-consumer-groups --list" + compat:                          "",
		"compat kafka-consumer-groups --describe --group " + groups[0] + compat: cluster.Topic,
		"compat kafka-transactions" + compat + " list":                          "",
	}
	status := map[string]string{"group list": "", "group describe " + groups[0]: cluster.Topic, "transaction list": "", "transaction describe " + id: id}
	victim.Pause()
	defer victim.Kill()
	var wg sync.WaitGroup
	run := func(command, want string, mayGiveUp bool) {
		began := time.Now()
		out, err := d.Run(ctx, "kvorum "+command)
		gaveUp := err != nil && time.Since(began) >= statusWait && strings.Contains(out, fmt.Sprintf("could not reach broker %d", victim.ID))
		if succeeded := err == nil && strings.Contains(out, want); !succeeded && (!mayGiveUp || !gaveUp) {
			t.Errorf("kvorum %s: got %v, want success and %q in:\n%s", command, err, want, out)
		}
	}
	for command, want := range waiting {
		wg.Go(func() { run(command, want, false) })
	}
	for command, want := range status {
		wg.Go(func() { run(command, want, true) })
		wg.Go(func() { run(command+" --timeout 1m", want, false) })
	}
	wg.Wait()
}

// keysOn returns n group IDs or transactional IDs that have the given broker as their coordinator.
func keysOn(ctx context.Context, t *testing.T, broker int32, n int, find func(context.Context, ...string) kadm.FindCoordinatorResponses) (keys []string) {
	t.Helper()
	for i := 0; len(keys) < n; i++ {
		key := fmt.Sprintf("key-%03d", i)
		found := find(ctx, key)[key]
		if found.Err != nil {
			t.Fatalf("find the coordinator of %s: %v", key, found.Err)
		}
		if found.NodeID == broker {
			keys = append(keys, key)
		}
	}
	return keys
}
