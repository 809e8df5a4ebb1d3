package kvorumtest

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"kvorum/config"
	"kvorum/config/external"
	_ "kvorum/internal/testkit/testdisk" // The nodes must not depend on how full the machine's disk is.
)

// Option configures a cluster. Pass options to Start, StartCluster or New.
type Option func(*options)

type options struct {
	properties  []string
	perNode     map[int][]string // per-node properties, by node ID
	logger      *slog.Logger
	topics      []Topic
	multiBroker bool // the cluster has more than one broker
}

// Property sets a server.properties config on every node. Your value overrides this package's default.
func Property(key, value string) Option {
	return func(o *options) { o.properties = append(o.properties, key+"="+value) }
}

// PropertyOf is like Property but applies only to the node with the given ID.
func PropertyOf(id int, key, value string) Option {
	return func(o *options) { o.perNode[id] = append(o.perNode[id], key+"="+value) }
}

// Logger sends the nodes' logs to your logger. By default, warnings and errors go to the test's output, or to stderr if you use New.
func Logger(logger *slog.Logger) Option {
	return func(o *options) { o.logger = logger }
}

func optionsOf(opts []Option) *options {
	o := &options{
		perNode: map[int][]string{},
		logger:  slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn})),
	}
	for _, opt := range opts {
		opt(o)
	}
	return o
}

// anyPort is the listener address of a node that has never been started.
const anyPort = "127.0.0.1:0"

// node returns the parsed server.properties of m. controller is the address of the cluster's controller, or empty if m is the controller.
func (o *options) node(m *member, controller string) (*config.Node, error) {
	defaults := map[string]string{
		"process.roles": "broker,controller", "node.id": strconv.Itoa(m.id), "controller.quorum.bootstrap.servers": anyPort,
		"listeners": "PLAINTEXT://" + m.client + ",CONTROLLER://" + m.controller, "controller.listener.names": "CONTROLLER",
		"offsets.topic.replication.factor": "1", "offsets.topic.num.partitions": "4", "group.initial.rebalance.delay.ms": "0",
		"transaction.state.log.replication.factor": "1", "transaction.state.log.min.isr": "1", "transaction.state.log.num.partitions": "4",
		"share.coordinator.state.topic.replication.factor": "1", "share.coordinator.state.topic.min.isr": "1",
		"share.coordinator.state.topic.num.partitions": "4",
		"log.dirs": filepath.ToSlash(m.dir), "kvorum.disk.min.free.bytes": "0", "kvorum.disk.reserve.bytes": "0",
	}
	defaults[config.LogFlushBeforeAck] = "false" // A test's data does not outlive a power loss.
	if o.multiBroker {
		// Speed up controlled shutdown, which waits until the heartbeats of the other brokers show that they have seen it.
		defaults["broker.heartbeat.interval.ms"] = "100"
	}
	if controller != "" {
		defaults["process.roles"], defaults["controller.quorum.bootstrap.servers"] = "broker", controller
		defaults["listeners"] = "PLAINTEXT://" + m.client
	} else {
		// Make a change visible on all brokers before the client gets its response, even on a busy machine.
		defaults["kvorum.metadata.propagation.max.wait.ms"] = "10000"
	}
	var text strings.Builder
	for _, p := range slices.Concat(o.properties, o.perNode[m.id]) {
		key, _, _ := strings.Cut(p, "=")
		delete(defaults, key)
		fmt.Fprintln(&text, p)
	}
	for key, value := range defaults {
		fmt.Fprintf(&text, "%s=%s\n", key, value)
	}
	properties, err := config.Parse(text.String())
	if err != nil {
		return nil, err
	}
	return external.LoadNode(properties, "")
}
