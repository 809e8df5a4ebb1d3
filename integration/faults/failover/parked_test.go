//go:build processes && linux

package failover

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/network"
)

// TestFailoverWithParkedFetches checks that idle brokers, whose fetches are parked, still detect a failed machine and a broken link before the ordinary
// timeouts do. Brokers 0 to 2 share a rack, so their witnesses are brokers 3 and 4, and all fetches among them are parked.
func TestFailoverWithParkedFetches(t *testing.T) {
	const brokers, controllerHost = 5, 5
	ctx, hosts := t.Context(), network.New(t, brokers+1)
	var places []cluster.Place
	for i := range brokers + 1 {
		host := (controllerHost + i) % (brokers + 1)
		places = append(places, cluster.Place{Host: hosts.Address(host), Wrap: hosts.Wrap(host)})
	}
	q := cluster.StartKvorum(ctx, t, cluster.Options{Size: 1, Places: places})
	nodes := q.FormatKvorumBrokers(ctx, t, brokers, nil)
	for i, n := range nodes {
		n.AddProperties(t, map[string]string{"broker.rack": fmt.Sprint(i / 3), "kvorum.metrics.listener": hosts.Address(i) + ":9404"})
	}
	q.RunKvorumBrokers(ctx, t, nodes)
	client := cluster.NewClient(t, kgo.SeedBrokers(nodes[3].Client), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(50*time.Millisecond))
	defer client.Close()
	var assignment [][]int32 // every broker follows every other broker
	for step := range 2 {
		for i, n := range nodes {
			assignment = append(assignment, []int32{n.ID, nodes[(i+1+2*step)%brokers].ID, nodes[(i+2+2*step)%brokers].ID})
		}
	}
	if err := cluster.CreateAssignedTopic(ctx, client, "idle", assignment); err != nil {
		t.Fatal(err)
	}
	awaitParkedPeers(t, hosts.Address(0)+":9404", 2)

	hosts.CutLinks(network.Link{From: 0, To: 1}, network.Link{From: 1, To: 0})
	started := time.Now()
	limited, cancel := context.WithTimeout(ctx, 28*time.Second) // below replica.lag.time.max.ms
	defer cancel()
	if err := client.ProduceSync(limited, &kgo.Record{Topic: "idle", Partition: 0}).FirstErr(); err != nil {
		t.Fatalf("write across the broken link: %v", err)
	}
	t.Logf("the write across the broken link took %v", time.Since(started))
	controller := q.Controllers[0].(*cluster.Node)
	awaitLogged(t, controller, fmt.Sprintf("its link to broker %d is down", nodes[0].ID))

	var links []network.Link
	for _, other := range []int{0, 1, 3, 4, controllerHost} {
		links = append(links, network.Link{From: 2, To: other}, network.Link{From: other, To: 2})
	}
	hosts.CutLinks(links...)
	started = time.Now()
	awaitLogged(t, controller, fmt.Sprintf("fencing broker %d: neither this controller nor other brokers can reach it", nodes[2].ID))
	t.Logf("the idle broker was fenced after %v", time.Since(started))
}

// awaitParkedPeers waits until a broker's metrics show the given number of peers with which all fetches are parked.
func awaitParkedPeers(t *testing.T, address string, n int) {
	t.Helper()
	err := cluster.Until(t.Context(), time.Minute, func(ctx context.Context) error {
		_, text, err := cluster.Get(ctx, address, "/metrics")
		if want := fmt.Sprintf("\nkvorum_broker_parked_peers %d\n", n); err == nil && !strings.Contains(text, want) {
			err = fmt.Errorf("the metrics at %s lack %q", address, want)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

func awaitLogged(t *testing.T, n *cluster.Node, message string) {
	t.Helper()
	err := cluster.Until(t.Context(), time.Minute, func(context.Context) error {
		text, err := os.ReadFile(n.Process().Log())
		if err == nil && !strings.Contains(string(text), message) {
			err = fmt.Errorf("%s has not logged %q:\n%s", n, message, n.Process().Tail())
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
