package migration

import (
	"errors"
	"strings"
	"testing"

	"kvorum/internal/kafka"
)

func TestOldClients(t *testing.T) {
	v39 := BrokerFacts{ID: 1, Version: "v3.9"}
	for name, c := range map[string]struct {
		facts ClusterFacts
		want  []string // expected substrings; nil means no finding
	}{
		"no old clients detected": {ClusterFacts{Brokers: []BrokerFacts{v39}}, []string{"before Kafka 2.1", "DeprecatedRequestsPerSec"}},
		"old group members": {ClusterFacts{Brokers: []BrokerFacts{v39}, Clients: ClientFacts{Old: []string{"billing at /10.0.0.1 (group g)"}}},
			[]string{"billing at /10.0.0.1 (group g)"}},
		"request log disabled": {ClusterFacts{Brokers: []BrokerFacts{v39}, Clients: ClientFacts{RequestLogDisabled: []kafka.BrokerID{1}}},
			[]string{"not set on broker 1", "kafka.request.logger=INFO"}},
		"group listing fails": {ClusterFacts{Brokers: []BrokerFacts{v39}, Clients: ClientFacts{Err: errors.New("no answer")}}, []string{"no answer"}},
		"Kafka 4.x brokers":   {ClusterFacts{Brokers: []BrokerFacts{{ID: 1, Version: "v4.1"}}}, nil},
	} {
		got := checkClients(&c.facts)
		if len(got) > 1 || (len(got) == 1) != (c.want != nil) || len(got) == 1 && (got[0].Severity == Blocker) != (c.facts.Clients.Err != nil) {
			t.Errorf("%s: %+v", name, got)
			continue
		}
		for _, text := range c.want {
			if !strings.Contains(got[0].Text+got[0].Do, text) {
				t.Errorf("%s: %q not found in %+v", name, text, got[0])
			}
		}
	}
}
