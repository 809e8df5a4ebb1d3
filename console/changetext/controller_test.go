package changetext

import (
	"testing"

	"kvorum/console/widget"
	"kvorum/metadatalog/record"
)

// TestHistoryDescribesControllerState replays one story, so each row sees the values of the rows above it. An empty value removes the entry.
func TestHistoryDescribesControllerState(t *testing.T) {
	h := NewHistory("/", widget.ConfigValue)
	for _, c := range []struct{ path, value, want string }{
		{"balancer/paused", `{"principal":"User:anna","reason":"network work"}`, "Balancer paused: network work"},
		{"balancer/paused", "", "Balancer resumed"},
		{"balancer.maintenance/3", `{}`, "Broker 3 entered maintenance"},
		{"balancer.maintenance/3", "", "Broker 3 left maintenance"},
		{"balancer.decommissions/4", `{"replicas":12}`, "Decommission of broker 4 started, with 12 replicas to move"},
		{"balancer.decommissions/4", "", "Decommission of broker 4 canceled"},
		{"balancer.decommissions/4", `{"replicas":12,"finished_ms":5}`, "Decommission of broker 4 completed"},
		{"balancer.decommissions/4", "", "Decommission of broker 4 cleared, so the broker can register again"},
		{"balancer.moves/id:7", `{"topic":"orders","from":[1,2],"to":[1,3],"goal":"drain","reason":"broker 2 is leaving"}`,
			"Balancer moves orders-7 from 1,2 to 1,3 (drain): broker 2 is leaving"},
		{"balancer.moves/id:7", "", "Balancer's move of orders-7 ended"},
		{"guardrails/prod", `{"name":"prod","topics":["p.*"],"max":2}`, `Guardrail prod created: max 2; topics ["p.*"]`},
		{"guardrails/prod", `{"name":"prod","max":3}`, "Guardrail prod changed: max 2 → 3; topics removed"},
		{"guardrails/prod", "null", "Guardrail prod changed: max removed"},
		{"guardrails/prod", "", "Guardrail prod deleted"},
		{"guardrails.owners.0a/id", `{"principal":"User:anna"}`, "Owner of the topic with ID id set to User:anna"},
		{"future/key", "1", "key set to 1 (controller future)"},
	} {
		r := &record.ConfigRecord{}
		if c.value != "" {
			r.Value = &c.value
		}
		if e, _ := h.Apply("/configs/controller/"+c.path, jsonOf(r)); e.String() != c.want {
			t.Errorf("%s = %s:\ngot  %s\nwant %s", c.path, c.value, e, c.want)
		}
	}
}
