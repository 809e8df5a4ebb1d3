package bench

import (
	"testing"
	"time"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/loopback"
	"kvorum/integration/kit/peer"
)

// TestReplicationCombined measures failover in a cluster of three combined nodes, both when the killed node runs a standby controller and when it
// runs the active controller. It is not part of the smoke test, because the second case waits for the broker session timeout.
func TestReplicationCombined(t *testing.T) {
	if !full {
		t.Skip("skipped: requires KVORUM_BENCH=1")
	}
	for _, s := range comparedSides() {
		t.Run(string(s), func(t *testing.T) {
			c := startCombined(t, s)
			noteSpread(t, s, "Three combined nodes: node with a standby controller killed", c.killCombined(t, 1))
			noteSpread(t, s, "Three combined nodes: node with the active controller killed", c.killCombined(t, 0))
		})
	}
}

// startCombined starts three combined nodes. Each node appears in both the brokers and the quorum of the result, at the same index.
func startCombined(t *testing.T, s side) *testCluster {
	t.Helper()
	c := &testCluster{side: s, quorum: &cluster.Quorum{}}
	if s == kvorum {
		for _, n := range cluster.StartKvorumCombined(t.Context(), t, 3, nil) {
			c.quorum.Controllers, c.quorum.Addresses = append(c.quorum.Controllers, n), append(c.quorum.Addresses, n.Address)
			c.brokers, c.ids, c.clients = append(c.brokers, n), append(c.ids, n.ID), append(c.clients, n.Client)
		}
		return c
	}
	c.quorum, c.clients = s.format(t, cluster.Options{Size: 3}), loopback.Addresses(t, 3)
	for i, controller := range c.quorum.Controllers {
		n := controller.(*peer.Node)
		n.Listener = c.clients[i]
		n.Configure(t)
		c.brokers, c.ids = append(c.brokers, n), append(c.ids, n.ID)
	}
	c.quorum.Start(t.Context(), t)
	return c
}

// killCombined repeatedly kills the node at the given distance from the active controller and returns the failover times.
func (c *testCluster) killCombined(t *testing.T, distance int) (took []time.Duration) {
	t.Helper()
	for range sizes.combinedKills {
		topic := name() // every node leads two partitions of a new topic, whereas a restarted node leads none of an existing one
		createOn(t, c.clients[0], topic, 6, 3)
		detail := c.awaitISR(t, topic)
		victim := (c.quorum.Active(t.Context(), t) + distance) % len(c.brokers)
		led := c.led(detail, victim)
		if len(led) == 0 {
			t.Fatalf("node %d leads no partition of %s", c.ids[victim], topic)
		}
		awaitIdleMachine(t)
		took = append(took, c.killBroker(t, victim, topic, led))
		c.brokers[victim].Start(t)
		c.brokers[victim].WaitReady(t.Context(), t)
		c.awaitISR(t, topic)
	}
	return took
}
