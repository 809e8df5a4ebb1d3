package declared

import (
	"strings"
	"testing"
)

var kafkaDefaults = map[string]string{
	"cleanup.policy": "delete", "retention.ms": "604800000", "retention.bytes": "-1", "min.compaction.lag.ms": "0", "delete.retention.ms": "86400000",
}

// TestPlanFlagsDataLoss checks that a change is flagged if, and only if, it deletes records that the topic would otherwise retain.
func TestPlanFlagsDataLoss(t *testing.T) {
	for _, c := range []struct {
		overrides, declared string
		defaults            map[string]string
		want                string
	}{
		{"", "retention.ms: 1000", kafkaDefaults, "retention.ms changes from 604800000 to 1000: older records are deleted"},
		{"", "retention.ms: 0", kafkaDefaults, "from 604800000 to 0"},
		{"", "retention.ms: 604800000", kafkaDefaults, ""},
		{"", "retention.ms: -1", kafkaDefaults, ""},
		{"", "retention.bytes: 1000", kafkaDefaults, "retention.bytes changes from -1 to 1000"},
		{"", "segment.ms: 1000", kafkaDefaults, ""},
		{"retention.ms=-1", "", kafkaDefaults, "from -1 to 604800000"},
		{"retention.ms=5", "", kafkaDefaults, ""},
		{"", "cleanup.policy: compact", kafkaDefaults, "only the latest record of each key"},
		{"", "cleanup.policy: [delete, compact]", kafkaDefaults, "only the latest record of each key"},
		{"cleanup.policy=compact", "", kafkaDefaults, "from compact to delete: records beyond the retention limits are deleted"},
		{"cleanup.policy=compact", "cleanup.policy: delete, retention.ms: -1", kafkaDefaults, ""},
		{"cleanup.policy=compact,delete", "cleanup.policy: compact", kafkaDefaults, ""},
		{"cleanup.policy=compact", "cleanup.policy: compact, retention.ms: 1", kafkaDefaults, ""},
		{"cleanup.policy=compact", "cleanup.policy: compact, delete.retention.ms: 1", kafkaDefaults, "tombstones are removed sooner"},
		{"cleanup.policy=compact min.compaction.lag.ms=9", "cleanup.policy: compact", kafkaDefaults, "overwritten records are removed sooner"},
		{"remote.storage.enable=true", "", kafkaDefaults, "remote segments are deleted"},
		{"retention.ms=5", "", nil, "the cluster's default could not be read"},
		{"retention.ms=5", "retention.ms: 6", nil, ""},
	} {
		overrides := map[string]string{}
		for _, pair := range strings.Fields(c.overrides) {
			key, value, _ := strings.Cut(pair, "=")
			overrides[key] = value
		}
		want, err := Read([]Source{{"f", "owns: {topics: a}\ntopics: {a: {configs: {" + c.declared + "}}}"}}, nil)
		if err != nil {
			t.Fatal(err)
		}
		plan, err := Compare(want, &State{Topics: map[string]TopicState{"a": {Configs: overrides}}, TopicDefaults: c.defaults}, true)
		if err != nil || len(plan.Topics) != 1 {
			t.Fatalf("%q to %q: %+v, %v", c.overrides, c.declared, plan, err)
		}
		if got := strings.Join(plan.Topics[0].DataLoss, "; "); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%q to %q: data loss %q, want %q", c.overrides, c.declared, got, c.want)
		}
	}
}
