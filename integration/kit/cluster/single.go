package cluster

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"testing"

	"kvorum/integration/kit/loopback"
	"kvorum/integration/kit/peer"
	"kvorum/integration/kit/process"
	_ "kvorum/internal/testkit/testdisk" // The nodes must not depend on how full the machine's disk is.
)

// Server is the process of a kvorum or Apache Kafka node.
type Server interface {
	Controller
	fmt.Stringer // name for failure messages
	Process() *process.Process
	DataDir() string
}

// Single is a formatted cluster of one combined kvorum or Apache Kafka node.
type Single struct {
	Server
	ClusterID string
	Bootstrap string // client listener

	ControllerListener string
}

// singleDefaults returns properties merged over the defaults for a single node: a replication factor of 1 and no initial rebalance delay.
func singleDefaults(properties map[string]string) map[string]string {
	p := map[string]string{
		"offsets.topic.replication.factor":         "1",
		"transaction.state.log.replication.factor": "1",
		"transaction.state.log.min.isr":            "1",
		"group.initial.rebalance.delay.ms":         "0",
	}
	maps.Copy(p, properties)
	return p
}

// FormatSingleKvorum formats a combined kvorum node. The properties are added to its server.properties.
func FormatSingleKvorum(ctx context.Context, t testing.TB, properties map[string]string) *Single {
	t.Helper()
	return FormatSingleOf(ctx, t, Binary(t), properties)
}

// FormatSingleOf is like FormatSingleKvorum, but uses the given kvorum binary.
func FormatSingleOf(ctx context.Context, t testing.TB, binary string, properties map[string]string) *Single {
	t.Helper()
	addresses := loopback.Addresses(t, 2)
	client, controller := addresses[0], addresses[1]
	p := map[string]string{
		"process.roles":                       "broker,controller",
		"node.id":                             "1",
		"controller.quorum.bootstrap.servers": controller,
		"listeners":                           fmt.Sprintf("PLAINTEXT://%s,CONTROLLER://%s", client, controller),
		"advertised.listeners":                fmt.Sprintf("PLAINTEXT://%s,CONTROLLER://%s", client, controller),
		"listener.security.protocol.map":      "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT",
		"controller.listener.names":           "CONTROLLER",
		"inter.broker.listener.name":          "PLAINTEXT",
	}
	maps.Copy(p, singleDefaults(properties))
	n := &Node{ID: 1, Binary: binary, Dir: filepath.Join(t.TempDir(), "node"), Address: controller, Client: client, Properties: p}
	s := &Single{Server: n, ClusterID: randomID(t), Bootstrap: client, ControllerListener: controller}
	n.Format(ctx, t, s.ClusterID, "--standalone", "")
	return s
}

// FormatSingleApache formats a combined Apache Kafka node.
func FormatSingleApache(ctx context.Context, t testing.TB, kit *peer.Kit, d *peer.Driver, properties map[string]string) *Single {
	t.Helper()
	addresses := loopback.Addresses(t, 2)
	n := &peer.Node{
		Kit: kit, ID: 1, ClusterID: randomID(t), Dir: filepath.Join(t.TempDir(), "node"),
		Listener: addresses[0], Controller: addresses[1], Bootstrap: addresses[1:], Properties: singleDefaults(properties),
	}
	n.Format(ctx, t, d)
	return &Single{Server: n, ClusterID: n.ClusterID, Bootstrap: n.Listener, ControllerListener: n.Controller}
}

// StartReady starts the node and waits until it serves requests.
func (s *Single) StartReady(ctx context.Context, t testing.TB) {
	t.Helper()
	s.Start(t)
	s.WaitReady(ctx, t)
}
