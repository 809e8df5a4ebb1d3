package config

import (
	"slices"
	"testing"
)

// Topics from older Apache Kafka versions can have configs and values that kvorum does not accept. These must not block other changes, and operators
// must be able to see and delete them.
func TestLegacyTopicConfigs(t *testing.T) {
	old := map[string]string{"message.format.version": "2.8-IV1", "segment.bytes": "100000", "my.key": "x"}
	with := func(key, value string) map[string]string {
		m := without(old, key)
		if value != "" {
			m[key] = value
		}
		return m
	}
	for _, c := range []struct {
		name     string
		proposed map[string]string
		want     string
	}{
		{"another config changes", with("retention.ms", "3600000"), ""},
		{"the legacy config is deleted", with("message.format.version", ""), ""},
		{"the legacy value is deleted", with("segment.bytes", ""), ""},
		{"the legacy config changes", with("message.format.version", "3.0-IV1"), "Unknown topic config name: message.format.version"},
		{"the legacy value changes", with("segment.bytes", "99999"), "Invalid value 99999 for configuration segment.bytes: Value must be at least 1048576"},
		{"a legacy config is added", with("message.downconversion.enable", "true"), "Unknown topic config name: message.downconversion.enable"},
	} {
		got := ""
		if err := ValidateTopicChange(old, c.proposed, Layers{}); err != nil {
			got = err.Error()
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
	entries := Layers{}.DescribeTopic(old)
	i := slices.IndexFunc(entries, func(e Entry) bool { return e.Name == "message.format.version" })
	if i < 0 || entries[i].Value == nil || *entries[i].Value != "2.8-IV1" || entries[i].Source != FromTopic {
		t.Errorf("message.format.version is not shown: %+v", entries[max(i, 0)])
	}
	if last := entries[len(entries)-1]; last.Name != "my.key" || last.Value != nil || !last.Sensitive {
		t.Errorf("unknown config is described as %+v, want it hidden", last)
	}
}
