package node_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin/storage"
	"kvorum/config"
	"kvorum/internal/kafka"
	_ "kvorum/internal/testkit/testdisk" // The nodes must not depend on how full the machine's disk is.
	"kvorum/internal/testkit/testleak"
	"kvorum/internal/testkit/testparallel"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/nodedir"
	"kvorum/node"
	"kvorum/quorum/controller"
)

func TestMain(m *testing.M) {
	testparallel.Raise()
	testleak.Main(m)
}

// testTimeout is a generous limit for operations that are normally fast, to allow for slow machines.
const testTimeout = time.Minute

// combined formats a directory and returns the configuration of a combined node on ephemeral ports.
func combined(t *testing.T, lines ...string) *config.Node {
	t.Helper()
	return combinedAt(t, image.MaxMetadataVersion, lines...)
}

// combinedAt is like combined for a cluster that starts at the given metadata.version.
func combinedAt(t *testing.T, level image.MetadataVersion, lines ...string) *config.Node {
	t.Helper()
	dir := t.TempDir()
	properties, err := config.Parse("process.roles=broker,controller\nnode.id=1\n" +
		"controller.quorum.bootstrap.servers=127.0.0.1:0\n" +
		"listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0\ncontroller.listener.names=CONTROLLER\n" +
		"offsets.topic.replication.factor=1\noffsets.topic.num.partitions=3\ngroup.initial.rebalance.delay.ms=0\n" +
		"transaction.state.log.replication.factor=1\ntransaction.state.log.min.isr=1\n" +
		"kvorum.metadata.propagation.max.wait.ms=60000\n" + // changes are visible on response, even on a busy machine
		"log.dirs=" + filepath.Join(dir, "node") + "\n" + strings.Join(lines, "\n"))
	if err != nil {
		t.Fatal(err)
	}
	cfg, err := config.ParseNode(properties)
	if err != nil {
		t.Fatal(err)
	}
	format(t, cfg, level)
	return cfg
}

// format formats a controller's directories for a new cluster.
func format(t *testing.T, cfg *config.Node, level image.MetadataVersion) {
	t.Helper()
	f := &storage.Format{
		ClusterID: kafka.UUID{1, 2, 3}.String(), NodeID: cfg.ID, LogDirs: cfg.LogDirs, MetadataLogDir: cfg.MetadataLogDir, Controller: true,
		Voters: []nodedir.Voter{{ID: cfg.ID, Host: "127.0.0.1", Port: 1, Listener: "CONTROLLER"}},
	}
	var err error
	if f.Bootstrap, err = controller.NewBootstrap(level, nil, nil); err != nil {
		t.Fatal(err)
	}
	if _, err := f.Run(); err != nil {
		t.Fatal(err)
	}
}

// run starts a node and returns its client address. The returned function stops the node and returns its error.
func run(t *testing.T, cfg *config.Node) (address string, stop func() error) {
	t.Helper()
	serving, stop := runNode(t, cfg)
	return serving.Client.String(), stop
}

// runNode is like run but returns all of the node's addresses.
func runNode(t *testing.T, cfg *config.Node) (at node.Serving, stop func() error) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	serving, ended := make(chan node.Serving, 1), make(chan error, 1)
	var output io.Writer = io.Discard
	if testing.Verbose() {
		output = os.Stderr
	}
	go func() {
		ended <- node.Run(ctx, cfg, node.Options{
			Logger: slog.New(slog.NewTextHandler(output, nil)), ShutdownTimeout: 2 * time.Second,
			Ready: func(s node.Serving) { serving <- s },
		})
	}()
	stopped := false
	stop = func() error {
		if stopped {
			return nil
		}
		stopped = true
		cancel()
		return <-ended
	}
	t.Cleanup(func() { stop() })
	select {
	case at = <-serving:
	case err := <-ended:
		stopped = true
		t.Fatalf("the node stopped: %v", err)
	case <-time.After(testTimeout):
		t.Fatal("timed out waiting for the node to serve")
	}
	return at, stop
}

func client(t *testing.T, address string, o ...kgo.Opt) *kgo.Client {
	t.Helper()
	c, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(address)}, o...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// TestNodeServes checks that a combined node serves produce and group consume requests, and that records and offsets survive a restart.
func TestNodeServes(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 3*testTimeout)
	defer cancel()
	cfg := combined(t)
	address, stop := run(t, cfg)
	produce(ctx, t, address, 0, 10)
	consume(ctx, t, address, 0, 10)
	if err := stop(); err != nil {
		t.Fatal(err)
	}
	address, stop = run(t, cfg)
	produce(ctx, t, address, 10, 15)
	consume(ctx, t, address, 10, 15)
	if err := stop(); err != nil {
		t.Fatal(err)
	}
}

func produce(ctx context.Context, t *testing.T, address string, from, to int) {
	t.Helper()
	c := client(t, address, kgo.AllowAutoTopicCreation(), kgo.DefaultProduceTopic("orders"))
	for i := from; i < to; i++ {
		if err := c.ProduceSync(ctx, kgo.StringRecord(fmt.Sprint(i))).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	c.Close()
}

// consume consumes from the group's committed offset and commits the new offset.
func consume(ctx context.Context, t *testing.T, address string, from, to int) {
	t.Helper()
	c := client(t, address, kgo.ConsumerGroup("readers"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit(),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	next := from
	for next < to {
		fetches := c.PollFetches(ctx)
		if err := errors.Join(fetches.Err(), ctx.Err()); err != nil {
			t.Fatal(err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if string(r.Value) != fmt.Sprint(next) {
				t.Fatalf("record %d is %q", next, r.Value)
			}
			next++
		})
	}
	if err := c.CommitUncommittedOffsets(ctx); err != nil {
		t.Fatal(err)
	}
	c.Close()
}

// TestPortInUse checks that a node fails to start if its port is in use, and releases what it had opened.
func TestPortInUse(t *testing.T) {
	t.Parallel()
	other, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	cfg := combined(t)
	cfg.Listeners[0].Bind.Port = uint16(other.Addr().(*net.TCPAddr).Port)
	err = node.Run(t.Context(), cfg, node.Options{Logger: slog.New(slog.NewTextHandler(io.Discard, nil))})
	if err == nil || !strings.Contains(err.Error(), "address already in use") {
		t.Errorf("got %v, want an address-in-use error", err)
	}
}
