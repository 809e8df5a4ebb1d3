//go:build processes

package bench

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
)

// securedCluster is the README's cluster in either implementation: three combined nodes with TLS and SASL.
type securedCluster struct {
	*cluster.Deployment
	side    side
	servers []cluster.Server
}

func securedKvorum(d *cluster.Deployment) securedCluster {
	return securedCluster{d, kvorum, column(d.Nodes, func(n *cluster.Node) cluster.Server { return n })}
}

// formatSecuredWith formats the README's cluster with a kvorum binary. It removes deleted topics at once, so that they do not fill the disk.
func formatSecuredWith(t *testing.T, binary string) securedCluster {
	t.Helper()
	d := cluster.FormatReference(t.Context(), t, binary, nil)
	for _, n := range d.Nodes {
		n.Arguments = append(n.Arguments, "--override", "kvorum.topic.restore.window.ms=0", "--override", "log.segment.delete.delay.ms=1000")
	}
	return securedKvorum(d)
}

func formatSecured(t *testing.T, s side) securedCluster {
	t.Helper()
	if s == kvorum {
		return formatSecuredWith(t, cluster.Binary(t))
	}
	d, nodes := cluster.FormatApacheReference(t.Context(), t, requireApache(t), nil, map[string]string{"log.segment.delete.delay.ms": "1000"})
	return securedCluster{d, apache, column(nodes, func(n *peer.Node) cluster.Server { return n })}
}

// started starts the nodes and returns the cluster when they are ready.
func (c securedCluster) started(t *testing.T) securedCluster {
	t.Helper()
	cluster.StartReady(c.Context(t.Context()), t, c.servers...)
	return c
}

func (c securedCluster) implementation() side { return c.side }

func (c securedCluster) processes() []running {
	return column(c.servers, func(n cluster.Server) running { return n })
}

func (c securedCluster) openTopic(t *testing.T, w dataWorkload) dataTopic {
	t.Helper()
	admin, topic := kadm.NewClient(c.NewClient()), name()
	if _, err := admin.CreateTopic(t.Context(), w.partitions, 3, w.configs(), topic); err != nil {
		t.Fatal(err)
	}
	return dataTopic{name: topic, bootstrap: c.Bootstrap()[0], brokers: c.processes(), security: c.Security, remove: func() {
		defer admin.Close()
		if _, err := admin.DeleteTopic(t.Context(), topic); err != nil {
			t.Error(err)
		}
		awaitIdleNodes(t, c.processes())
	}}
}
