//go:build processes

package quorum

import (
	"context"
	"testing"
	"time"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
)

// TestBrokersAcceptTheVoterSet replaces two controllers while Apache Kafka brokers of both versions are running, and then adds and removes a
// controller with Apache Kafka's tool. An Apache Kafka broker exits if it does not accept a voter set.
func TestBrokersAcceptTheVoterSet(t *testing.T) {
	kits := []*peer.Kit{peer.Require(t, peer.Versions[0]), peer.Require(t, peer.Versions[1])}
	driver := kits[0].StartDriver(t)
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	s := startQuorum(ctx, t, 3, "3.9")
	brokers := s.Quorum.Brokers(ctx, t, driver, nil, kits...)
	for _, lost := range []*cluster.Node{s.node(0), s.node(1)} {
		before := s.status(lost.ID)
		lost.Kill()
		s.loseDisk(lost)
		now := s.replace(lost, before)
		cluster.StartReady(ctx, t, lost)
		s.WaitUntil("the new directory is a healthy voter", func() bool {
			q, err := s.describeQuorum()
			return err == nil && q.directory(lost.ID) == now
		})
		s.seenByAll("after-"+now[:4], brokers)
	}
	added := s.join(4)
	for _, change := range []struct {
		verb string
		of   *cluster.Node
	}{{"add", added}, {"remove", s.node(0)}} {
		if out, code := s.launchTool(kits[1], change.verb, change.of)(); code != 0 {
			t.Fatalf("%s %s: %s", change.verb, change.of, out)
		}
		s.seenByAll("after-"+change.verb, brokers)
	}
	for _, b := range brokers {
		b.Stop(t)
	}
	for _, c := range s.Quorum.Controllers {
		c.Stop(t)
	}
}

// seenByAll creates a topic and waits until every broker knows it.
func (s *operator) seenByAll(name string, brokers []*peer.Node) {
	s.t.Helper()
	s.create(name)
	for _, b := range brokers {
		s.WaitUntil(b.String()+" has applied the metadata after the voter set change", func() bool { return b.Running() && s.hasTopic(b.Listener, name) })
	}
}

// hasTopic reports whether a broker's metadata includes a topic.
func (s *operator) hasTopic(broker, topic string) bool {
	_, err := cluster.PartitionsAt(s.ctx, broker, topic)
	return err == nil
}
