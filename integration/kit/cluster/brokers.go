package cluster

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/integration/kit/loopback"
	"kvorum/integration/kit/peer"
)

// firstKvorumBroker is the ID of the first kvorum broker. Apache Kafka broker IDs start at 11.
const firstKvorumBroker = 101

// FormatKvorumBrokers formats n kvorum brokers for the quorum, with IDs starting at 101. The properties are added to each server.properties.
func (q *Quorum) FormatKvorumBrokers(ctx context.Context, t testing.TB, n int, properties map[string]string) []*Node {
	t.Helper()
	dir, addresses := t.TempDir(), q.options.addresses(t, q.options.Size, n, clientPort)
	replication := fmt.Sprint(min(n, 3))
	binary := q.options.Binary
	if binary == "" {
		binary = Binary(t)
	}
	var brokers []*Node
	for i, address := range addresses {
		id := int32(firstKvorumBroker + i)
		p := map[string]string{
			"offsets.topic.replication.factor":                 replication,
			"transaction.state.log.replication.factor":         replication,
			"transaction.state.log.min.isr":                    fmt.Sprint(max(1, min(n, 3)-1)),
			"share.coordinator.state.topic.replication.factor": replication,
			"share.coordinator.state.topic.min.isr":            fmt.Sprint(max(1, min(n, 3)-1)),
			"offsets.topic.num.partitions":                     "4",
			"group.initial.rebalance.delay.ms":                 "0",
		}
		maps.Copy(p, q.brokerProperties(id, address))
		maps.Copy(p, properties)
		b := &Node{ID: id, Binary: binary, Dir: filepath.Join(dir, fmt.Sprintf("broker-%d", id)), Client: address, Properties: p,
			Wrap: q.options.wrap(q.options.Size + i)}
		b.Format(ctx, t, q.ClusterID)
		brokers = append(brokers, b)
	}
	return brokers
}

// brokerProperties returns the role and the addresses of a broker of the quorum.
func (q *Quorum) brokerProperties(id int32, address string) map[string]string {
	return map[string]string{
		"process.roles":                       "broker",
		"node.id":                             fmt.Sprint(id),
		"controller.quorum.bootstrap.servers": strings.Join(q.Addresses, ","),
		"controller.listener.names":           "CONTROLLER",
		"listeners":                           "PLAINTEXT://" + address,
		"listener.security.protocol.map":      "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT",
		"inter.broker.listener.name":          "PLAINTEXT",
	}
}

// StartKvorumBrokers formats and starts n kvorum brokers and waits until each one sees all the others.
func (q *Quorum) StartKvorumBrokers(ctx context.Context, t testing.TB, n int, properties map[string]string) []*Node {
	t.Helper()
	brokers := q.FormatKvorumBrokers(ctx, t, n, properties)
	q.RunKvorumBrokers(ctx, t, brokers)
	return brokers
}

// RunKvorumBrokers starts formatted brokers and waits until each one sees all the others.
func (q *Quorum) RunKvorumBrokers(ctx context.Context, t testing.TB, brokers []*Node) {
	t.Helper()
	for _, b := range brokers {
		b.Start(t)
	}
	waitForAll(ctx, t, brokers)
}

// waitForAll waits until each broker's metadata lists at least len(brokers) brokers.
func waitForAll(ctx context.Context, t testing.TB, brokers []*Node) {
	t.Helper()
	for _, b := range brokers {
		peer.WaitReady(ctx, t, b.String(), b.Process(), func(ctx context.Context) error {
			ids, err := peer.Brokers(ctx, b.Client)
			if err == nil && len(ids) < len(brokers) {
				err = fmt.Errorf("metadata lists brokers %v, want at least %d", ids, len(brokers))
			}
			return err
		})
	}
}

// StartCombined formats and starts n combined kvorum nodes, with IDs starting at 1, and waits until each one sees all the others. The
// properties are added to each server.properties.
func StartCombined(ctx context.Context, t testing.TB, n int, properties map[string]string) *Deployment {
	t.Helper()
	clients := loopback.Addresses(t, n)
	q := formatKvorum(ctx, t, Options{Size: n, Properties: properties}, func(i int, p map[string]string) string {
		p["process.roles"] = "broker,controller"
		p["listeners"] += ",PLAINTEXT://" + clients[i]
		p["advertised.listeners"] = p["listeners"]
		p["listener.security.protocol.map"] = "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT"
		p["inter.broker.listener.name"] = "PLAINTEXT"
		p["offsets.topic.replication.factor"] = fmt.Sprint(min(n, 3))
		p["transaction.state.log.replication.factor"], p["transaction.state.log.min.isr"] = fmt.Sprint(min(n, 3)), fmt.Sprint(max(1, min(n, 3)-1))
		p["share.coordinator.state.topic.replication.factor"] = p["transaction.state.log.replication.factor"]
		p["share.coordinator.state.topic.min.isr"] = p["transaction.state.log.min.isr"]
		p["group.initial.rebalance.delay.ms"] = "0"
		return clients[i]
	})
	q.RunKvorumBrokers(ctx, t, q.Nodes())
	return q.Deployment(t, q.Nodes()...)
}
