package main

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/configfile"
	"kvorum/cmd/kvorum/internal/server"
	"kvorum/config"
	"kvorum/node"
)

// This file has the ways in which the tests get a cluster. In order of preference:
//   - sharedBroker, if the test needs only its own topics and groups.
//   - kvorumtest.Start or StartCluster, with the options below.
//   - startWithOrders, for reassignments.
//   - startNode, if the test needs the node's console or formats the directory itself.

// shared is the cluster of sharedBroker. TestMain closes it.
var shared struct {
	once    sync.Once
	cluster *kvorumtest.Cluster
	err     error
}

// sharedBroker returns the address of a node with default settings that parallel tests share. A test must take the names of its topics and groups
// from uniqueName, and must neither change nor depend on any other state.
func sharedBroker(t *testing.T) string {
	t.Helper()
	shared.once.Do(func() { shared.cluster, shared.err = kvorumtest.New(context.Background(), 1) })
	if shared.err != nil {
		t.Fatal(shared.err)
	}
	return shared.cluster.Bootstrap
}

var namesUsed atomic.Int32

// uniqueName returns a different name on each call.
func uniqueName(prefix string) string { return fmt.Sprint(prefix, "-", namesUsed.Add(1)) }

// withAuthorizer enables ACLs.
var withAuthorizer = kvorumtest.Property("authorizer.class.name", config.StandardAuthorizer)

// saslClients adds options that make the bootstrap listener require one of the comma-separated SASL mechanisms. The PLAIN users are ops and the
// given ones, and passwordShell has their password.
func saslClients(t *testing.T, mechanisms string, users []string, more ...kvorumtest.Option) []kvorumtest.Option {
	t.Helper()
	jaas := "PlainLoginModule required"
	for _, user := range slices.Concat([]string{"ops"}, users) {
		jaas += " user_" + user + `="secret"`
	}
	return append(more,
		kvorumtest.Property("listeners", "CLIENTS://"+freeAddress(t)+",PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0"), // fixed, for restarts
		kvorumtest.Property("listener.security.protocol.map", "CLIENTS:SASL_PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT"),
		kvorumtest.Property("sasl.enabled.mechanisms", mechanisms),
		kvorumtest.Property("listener.name.clients.plain.sasl.jaas.config", jaas+";"))
}

// startWithOrders starts three brokers, and returns a shell whose profile selects them. The topic orders has the given replicas for each partition,
// and each partition has the given number of 100 kB records.
func startWithOrders(t *testing.T, replicas [][]int32, records int, opts ...kvorumtest.Option) (*kvorumtest.Cluster, shell) {
	t.Helper()
	cluster, sh := kvorumtest.StartCluster(t, 3, opts...), newShell(t)
	sh.done(t, "profile", "create", "test", "--brokers", cluster.Bootstrap)
	noise := rand.NewChaCha8([32]byte{}) // incompressible data
	orders := kmsg.CreateTopicsRequestTopic{Topic: "orders", NumPartitions: -1, ReplicationFactor: -1}
	var all []*kgo.Record
	for p, brokers := range replicas {
		orders.ReplicaAssignment = append(orders.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(p), Replicas: brokers})
		for range records {
			value := make([]byte, 100_000)
			_, _ = noise.Read(value) // cannot fail
			all = append(all, &kgo.Record{Topic: "orders", Partition: int32(p), Value: value})
		}
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.Bootstrap), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Topics = append(create.Topics, orders)
	resp, err := create.RequestWith(t.Context(), client)
	if err == nil {
		err = kerr.ErrorForCode(resp.Topics[0].ErrorCode)
	}
	if err == nil {
		err = client.ProduceSync(t.Context(), all...).FirstErr()
	}
	if err != nil {
		t.Fatal(err)
	}
	return cluster, sh
}

// startNode runs the node of a server.properties file, whose directories must be formatted. The node runs until stop is called or the test ends.
func startNode(t *testing.T, file string, log slog.Handler) (at node.Serving, stop func()) {
	t.Helper()
	cfg, err := configfile.ReadNode(nil, file)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	t.Cleanup(cancel)
	serving, ended := make(chan node.Serving, 1), make(chan error, 1)
	go func() {
		ended <- node.Run(ctx, cfg, node.Options{
			Logger: slog.New(log), ShutdownTimeout: time.Second, Ready: func(s node.Serving) { serving <- s }, Console: server.NewConsole,
		})
	}()
	select {
	case at = <-serving:
	case err := <-ended:
		t.Fatalf("the node exited: %v", err)
	}
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(stop)
	return at, stop
}

// usedAddresses holds the addresses that freeAddress has already tried.
var usedAddresses sync.Map

// freeAddress returns an unused loopback address, a different one on each call. The port is below the ephemeral range, so the kernel does not assign
// it to another socket before the test uses it.
func freeAddress(t *testing.T) string {
	t.Helper()
	for range 1000 {
		address := fmt.Sprint("127.0.0.1:", 3000+rand.IntN(7000))
		if _, used := usedAddresses.LoadOrStore(address, true); used {
			continue
		}
		if l, err := net.Listen("tcp", address); err == nil {
			_ = l.Close()
			return address
		}
	}
	t.Fatal("no free port found")
	return ""
}

// freeAddresses returns n results of freeAddress.
func freeAddresses(t *testing.T, n int) (addresses []string) {
	t.Helper()
	for range n {
		addresses = append(addresses, freeAddress(t))
	}
	return addresses
}
