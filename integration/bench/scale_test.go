//go:build processes

package bench

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/text/language"
	"golang.org/x/text/message"

	"kvorum/integration/kit/cluster"
)

// TestScale measures the README's cluster with many partitions. The implementations run one after the other, because Apache Kafka's idle partitions use
// much CPU time. Only kvorum runs at the larger size, at which Apache Kafka needs too long to create its logs on two cores.
func TestScale(t *testing.T) {
	for _, s := range comparedSides() {
		t.Run(string(s), func(t *testing.T) { measureScale(t, s, sizes.idlePartitions) })
	}
	if full {
		t.Run("large", func(t *testing.T) { measureScale(t, kvorum, sizes.replicatedPartitions) })
	}
}

func measureScale(t *testing.T, s side, partitions int) {
	row := func(what string) string {
		return message.NewPrinter(language.English).Sprintf("%d partitions: %s", partitions, what)
	}
	c := formatSecured(t, s).started(t)
	c.Timeout = 10 * time.Minute
	t.Cleanup(func() { cluster.Kill(c.servers...) }) // A controlled shutdown with this many partitions takes long.
	live := latencyWorkloads[0].open(t, c)
	produce := func(rate int) []time.Duration {
		return steady(t, live.bootstrap, live.name, rate, sizes.dataRound, live.options()...)
	}
	if full {
		warmUp(t, "initial load", c, nodeWarmup, func() float64 { return latencyCost(produce(1000)) })
	}

	awaitIdleMachine(t)
	started := time.Now()
	for range 10 {
		dataWorkload{partitions: int32(partitions / 10)}.open(t, c)
	}
	noteDuration(t, s, row("creation, until each has acknowledged a record"), time.Since(started))
	active := c.ActiveController(t.Context())
	c.awaitISRs(active)
	syncDisks()
	noteIdle(t, s, row("idle CPU usage of the busiest node"), idleCores(t, c.processes()...)...)
	noteMeanRSS(t, c, row("RSS per node"))
	rounds := compare(t, row("latency"), []securedCluster{c}, nextWarmup, func(securedCluster) ([]time.Duration, float64) {
		latencies := produce(200)
		return latencies, latencyCost(latencies)
	})
	noteLatency(t, s, row("produce latency at 200 records/s"), slices.Concat(rounds[s]...))

	victim := (slices.Index(c.Nodes, active) + 1) % len(c.Nodes)
	server := c.servers[victim]
	noteDuration(t, s, row("node killed, until each partition that it led has acknowledged a record"), c.failOver(t, c.Nodes[victim].ID, server))
	started = time.Now()
	server.Start(t)
	c.awaitISRs(active)
	noteDuration(t, s, row("restart of that node, until every ISR is complete"), time.Since(started))
}

// failOver kills a node, and returns the time until each partition that it led has acknowledged a record. The client retries quickly, so that it adds little.
func (c securedCluster) failOver(t *testing.T, id int32, server cluster.Server) time.Duration {
	t.Helper()
	client := c.NewClient(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(100*time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 50 * time.Millisecond }))
	defer client.Close()
	led, err := ledBy(t.Context(), kadm.NewClient(client), id)
	c.NoError(err)
	awaitIdleMachine(t)
	killed := time.Now()
	server.Kill()
	cluster.Produce(t.Context(), t, client, recordsFor(led)...)
	return time.Since(killed)
}

// awaitISRs waits until every replica is in sync according to one node. A node that has just restarted could respond from outdated metadata.
func (c securedCluster) awaitISRs(witness *cluster.Node) {
	client := c.NewClient(kgo.SeedBrokers(witness.Client))
	defer client.Close()
	c.Eventually("every ISR is complete", func(ctx context.Context) error {
		response, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, client.SeedBrokers()[0])
		if err != nil {
			return err
		}
		for _, topic := range response.Topics {
			for _, p := range topic.Partitions {
				if len(p.ISR) < len(p.Replicas) {
					return fmt.Errorf("the ISR of %s-%d is %v", *topic.Topic, p.Partition, p.ISR)
				}
			}
		}
		return nil
	})
}
