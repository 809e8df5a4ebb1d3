//go:build processes

package bench

import (
	"context"
	"testing"
	"time"
)

// The workloads of TestTraffic. The first of each kind warms up the JVMs for the others.
var (
	latencyWorkloads = []dataWorkload{
		{test: "1000", row: "1,000 records/s", partitions: 6, rate: 1000},
		{test: "200", row: "200 records/s", partitions: 6, rate: 200},
	}
	throughputWorkloads = []dataWorkload{
		{test: "small-100", row: "100 partitions, 16 KiB batches", partitions: 100, batchBytes: 16 << 10, divisor: 1},
		{test: "large-6", row: "6 partitions, 1 MB batches", partitions: 6, batchBytes: 1_000_000, divisor: 1},
	}
)

// TestTraffic compares the startup, latency, throughput and memory usage of the README's cluster with Apache Kafka. kvorum has its defaults, and
// Apache Kafka's latency and throughput are measured both with its defaults and with flushing. Latency comes first, because the few large requests of a
// throughput round would take very long to warm up the JVMs.
func TestTraffic(t *testing.T) {
	var clusters []securedCluster
	for _, s := range comparedSides() {
		c := formatSecured(t, s)
		awaitIdleMachine(t)
		startup := c.startToFirst(t)
		clusters = append(clusters, c)
		t.Run("memory", func(t *testing.T) {
			noteDuration(t, s, "Cold start, until the first acknowledged record", startup)
			time.Sleep(sizes.idle)
			noteMeanRSS(t, c, "RSS per node after startup")
		})
	}
	var sides []dataSide
	for _, c := range clusters {
		sides = append(sides, c)
		if c.side == apache {
			sides = append(sides, flushedApache{c})
		}
	}
	t.Run("latency", func(t *testing.T) { measureDataPath(t, latencyWorkloads, sides...) })
	t.Run("throughput", func(t *testing.T) { measureDataPath(t, throughputWorkloads, sides...) })
	t.Run("memory", func(t *testing.T) {
		for _, c := range clusters {
			noteMeanRSS(t, c, "RSS per node after the throughput rounds")
		}
		for _, c := range clusters {
			noteIdle(t, c.side, "Idle CPU usage of the busiest node", idleCores(t, c.processes()...)...)
		}
	})
}

// flushedApache is a view of an Apache Kafka cluster in which new topics have flush.messages=1. It shares the JVMs, and thus their warm-up.
type flushedApache struct{ securedCluster }

func (flushedApache) implementation() side { return apacheFlushed }

func (c flushedApache) openTopic(t *testing.T, w dataWorkload) dataTopic {
	t.Helper()
	w.flush = flushAlways
	return c.securedCluster.openTopic(t, w)
}

// startToFirst starts the nodes concurrently, and returns the time until the first record is acknowledged with replication factor 3.
func (c securedCluster) startToFirst(t *testing.T) time.Duration {
	t.Helper()
	started := time.Now()
	for _, n := range c.servers {
		n.Start(t)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	c.NoError(firstRecord(ctx, c.Bootstrap(), c.Security...))
	return time.Since(started)
}

// noteMeanRSS records the mean RSS of the nodes.
func noteMeanRSS(t *testing.T, c securedCluster, name string) {
	t.Helper()
	noteMiB(t, c.side, name, residentBytes(c.processes())/float64(len(c.servers)))
}
