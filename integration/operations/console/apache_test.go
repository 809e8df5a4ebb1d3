//go:build processes

package console

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
)

// TestConsoleWithApacheKafka opens every page against an Apache Kafka node. Each page must show data or explain that the cluster lacks the feature.
func TestConsoleWithApacheKafka(t *testing.T) {
	b := launch(t)
	kit := peer.Require(t, peer.V44)
	node := cluster.FormatSingleApache(t.Context(), t, kit, kit.StartDriver(t), nil)
	node.StartReady(t.Context(), t)
	client := cluster.NewClient(t, kgo.SeedBrokers(node.Bootstrap), kgo.AllowAutoTopicCreation())
	defer client.Close()
	cluster.Produce(t.Context(), t, client, order(1, "orders"))
	var offsets kadm.Offsets
	offsets.AddOffset("orders", 0, 0, -1)
	if err := kadm.NewClient(client).CommitAllOffsets(t.Context(), "billing", offsets); err != nil {
		t.Fatal(err)
	}
	s := &shop{TB: t, ctx: t.Context(), brokers: []*cluster.Node{{Binary: cluster.Binary(t), Client: node.Bootstrap}}}
	address := s.console("--read-only=false")
	host, _, _ := strings.Cut(address, "?")
	p := b.tab(t)
	p.visit(address)
	for path, want := range map[string]string{
		"": "healthy", "topics": "orders", "topics/orders": "leader", "topics/orders/records?from=start": "oat milk", "deleted": "No restorable topics",
		"topics/orders/records?q=oat&committed=1": "Found 1 match", "topics/orders/records/0/0": "oat milk",
		"groups": "billing", "groups/billing": "orders", "quorum": "leader", "quorum/changes?node=/topics": "Topic orders created",
		"quorum/diff?node=/topics": "Topic orders created", "security": "Quotas", "migration": "No migration",
		"brokers": "1 of 1", "brokers/1": "orders", "brokers/1/configs": "Kafka default", "brokers/1/change": "log.retention.ms",
		"topics/orders/change": "Effective: 7 d", "create-topic": "Effective: 7 d", "reassignments": "No partitions", "transactions": "no transactional IDs",
		"balancer": "has no balancer", "clients": "do not report their clients", "mirrors": "does not support mirrors",
		"security/acls": "unsecured", "security/users": "No SCRAM users", "security/quotas": "No quotas",
	} {
		p.visit(host + path)
		p.shows(want)
		p.auditPage("apache/" + path)
		if text := p.text("document.querySelector('main [role=alert]')?.textContent ?? ''"); text != "" {
			t.Errorf("/%s: %s", path, text)
		}
	}
	p.checkNoErrors(host)
}
