package core

import (
	"maps"
	"strings"
	"testing"

	"kvorum/config"
	"kvorum/protocol/mirror"
)

// values parses NAME=VALUE pairs that are separated by spaces.
func values(text string) map[string]string {
	parsed := map[string]string{}
	for pair := range strings.FieldsSeq(text) {
		name, value, _ := strings.Cut(pair, "=")
		parsed[name] = value
	}
	return parsed
}

func TestNewTopicPinsTheFollowedConfigs(t *testing.T) {
	const defaults = "cleanup.policy=delete retention.ms=604800000 retention.bytes=-1 "
	for name, c := range map[string]struct{ source, set, findings string }{
		"the same values":    {defaults + "min.cleanable.dirty.ratio=0.50", "", "[]"},
		"local configs":      {defaults + "min.insync.replicas=2 remote.storage.enable=true flush.ms=1 segment.ms=1", "", "[]"},
		"a longer retention": {defaults + "retention.ms=2592000000", "retention.ms:2592000000", "[]"},
		"an unknown config":  {defaults + "confluent.placement.constraints=x", "", "[unsupported-config]"},
		"no configs":         {"", "retention.ms:-1", "[unsupported-config]"},
		"no policy":          {"retention.ms=1000 retention.bytes=1000", "retention.ms:-1", "[unsupported-config]"},
		"an invalid retention": {
			defaults + "cleanup.policy=compact delete.retention.ms=-1", "cleanup.policy:compact delete.retention.ms:" + centuryMs, "[unsupported-config]",
		},
		"an older timestamp limit": {
			defaults + timestampDifference + "=5 " + timestampBefore + "=" + unlimited, timestampAfter + ":5 " + timestampBefore + ":5", "[]",
		},
	} {
		configs, findings := SourceConfigs{}, &Findings{}
		for name, value := range values(c.source) {
			configs[name] = SourceConfig{Value: value, Override: true}
		}
		set := NewTopic(sourceTopic("t", 1, 1), configs.Followed("t", findings)).Set
		if set[cleanupPolicy] == "" || set[retentionMs] == "" || set[retentionBytes] == "" {
			t.Errorf("%s: the topic depends on the destination's defaults: %v", name, set)
		}
		maps.DeleteFunc(set, func(name, value string) bool { v, _ := config.Layers{}.Topic(nil, name); return v.String() == value })
		equal(t, name+", apart from the defaults", set, "map["+c.set+"]")
		equal(t, name, kinds(findings), c.findings)
	}
}

func TestFollowAsksBeforeDeletingRecords(t *testing.T) {
	const compact = "cleanup.policy=compact "
	for name, c := range map[string]struct {
		stored, overrides, source string
		// set is written immediately, and accepted is written after a confirmation.
		set, accepted string
	}{
		"an override lasts":      {"retention.ms=5", "retention.ms=9", "retention.ms=5", "", ""},
		"longer retention":       {"retention.ms=5", "retention.ms=5", "retention.ms=-1", "retention.ms:-1", ""},
		"shorter retention":      {"retention.ms=-1", "retention.ms=-1", "retention.ms=5", "", "retention.ms:5"},
		"shorter than the local": {"retention.ms=5", "retention.ms=9", "retention.ms=7", "", "retention.ms:7"},
		"a size limit":           {"retention.bytes=-1", "", "retention.bytes=5", "retention.bytes:-1", "retention.bytes:5"},
		"a default is pinned":    {"retention.bytes=-1", "", "retention.bytes=-1", "retention.bytes:-1", ""},
		"a shorter default":      {"retention.ms=-1", "", "retention.ms=-1", "retention.ms:-1", ""},
		"a longer default":       {"retention.ms=5", "", "retention.ms=5", "retention.ms:604800000", "retention.ms:5"},
		"compaction":             {"cleanup.policy=delete", "", compact, "cleanup.policy:", "cleanup.policy:compact"},
		"no more compaction":     {compact, compact, "cleanup.policy=delete", "cleanup.policy:", "cleanup.policy:delete"},
		"a change is reverted":   {"cleanup.policy=", "cleanup.policy=", "cleanup.policy=delete", "", "cleanup.policy:delete"},
		"deletion":               {compact, compact, "cleanup.policy=compact,delete", "", "cleanup.policy:compact,delete"},
		"less cleanup":           {"", "cleanup.policy=compact,delete", compact + "retention.ms=5", "cleanup.policy:compact retention.ms:5", ""},
		"tombstones":             {compact, compact + "delete.retention.ms=9", compact + "delete.retention.ms=5", "", "delete.retention.ms:5"},
		"compaction lag":         {compact, compact + "min.compaction.lag.ms=9", compact + "min.compaction.lag.ms=5", "", "min.compaction.lag.ms:5"},
		"unused tombstones":      {"", "", "delete.retention.ms=5", "delete.retention.ms:5", ""},
		"unreadable configs":     {"retention.ms=5", "retention.ms=5", "", "", ""},
	} {
		local, findings := LocalTopic{Topic: mirror.Topic{Configs: values(c.stored)}, Partitions: 1, Overrides: values(c.overrides)}, &Findings{}
		report, changed := Follow(sourceTopic("t", 1, 1), values(c.source), local, config.Layers{}, false, findings)
		equal(t, name, report.Set, "map["+c.set+"]")
		if pending := len(findings.List()) > 0; pending != (c.accepted != "") || changed != (c.set != "") {
			t.Errorf("%s: got changed=%t and findings %v", name, changed, findings.List())
		}
		local.Configs = report.Configs
		maps.Copy(local.Overrides, report.Set)
		report, _ = Follow(sourceTopic("t", 1, 1), values(c.source), local, config.Layers{}, true, findings)
		equal(t, name+" after the confirmation", report.Set, "map["+c.accepted+"]")
	}
}
