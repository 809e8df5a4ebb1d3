// Package kvorumtest runs a real Kafka-compatible cluster inside your Go test process, on the loopback interface. The controller, metadata log,
// brokers and log files are all real, not fakes.
//
//	func TestOrders(t *testing.T) {
//		client, err := kgo.NewClient(kgo.SeedBrokers(kvorumtest.Start(t)), kgo.AllowAutoTopicCreation())
//		...
//
// Call Start for a single broker, or StartCluster for several. Call New if you have no testing.TB, such as in TestMain, an example or a program. Pass
// the Topics option to start with topics and records. Use Cluster.Inject to fail or delay requests or to drop connections, and Cluster.Stop and
// Cluster.Start to stop and restart brokers.
//
// The nodes run through package node, the same code that the kvorum command uses.
package kvorumtest

import (
	"context"
	"log/slog"
	"testing"
)

// Start starts a single node that is both controller and broker, on free ports, and returns the bootstrap address for your clients. The node is
// serving when Start returns. It stops and its files are removed when the test ends. Any error fails the test.
func Start(t testing.TB, opts ...Option) (bootstrap string) {
	t.Helper()
	return StartCluster(t, 1, opts...).Bootstrap
}

// StartCluster is like Start but starts the given number of brokers and returns the Cluster. Use it to test replication, partition reassignment,
// broker restarts or injected faults.
func StartCluster(t testing.TB, brokers int, opts ...Option) *Cluster {
	t.Helper()
	log := Logger(slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn})))
	c, err := New(context.Background(), brokers, append([]Option{log}, opts...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	})
	return c
}
