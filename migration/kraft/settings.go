package kraft

import (
	"fmt"
	"slices"
	"strings"

	"kvorum/internal/kafka"
	"kvorum/migration"
	"kvorum/migration/settings"
)

// SettingsSource returns the settings that the new controllers inherit from the old controllers.
func SettingsSource(old []Controller) settings.Source {
	source := settings.Source{Migration: settings.FromKRaft}
	for _, c := range old {
		source.Nodes = append(source.Nodes, c.Settings)
	}
	return source
}

// checkSettings reports the settings that do not carry over. checkFiles reports the controllers that did not respond.
func checkSettings(f *Facts) []migration.Finding {
	responded := slices.DeleteFunc(slices.Clone(f.Controllers), func(c Controller) bool { return c.Err != nil })
	return slices.Concat(migration.CompareSettings(SettingsSource(responded), nil), checkBrokerSettings(f), f.ControllerBehavior())
}

// checkBrokerSettings reports the cluster rules on which the brokers and the old controllers already disagree. The migration preserves that difference,
// although the operator may expect the brokers' value to apply.
func checkBrokerSettings(f *Facts) (out []migration.Finding) {
	if len(f.Controllers) == 0 {
		return nil
	}
	for _, name := range []string{"num.partitions", "default.replication.factor", "delete.topic.enable", "min.insync.replicas", "unclean.leader.election.enable"} {
		applied, known := f.Controllers[0].Settings.Values[name]
		var ids []kafka.BrokerID
		for i := range f.ClusterFacts.Brokers {
			b := &f.ClusterFacts.Brokers[i]
			if v, ok := b.Settings.Values[name]; ok && known && v.ClusterWide == nil && v.Text != applied.Text {
				ids = append(ids, b.ID)
			}
		}
		if len(ids) > 0 {
			out = append(out, migration.Finding{Check: "broker-setting", Severity: migration.Note, Text: fmt.Sprintf(
				"%s is %s on the controllers but differs on broker %s: the new controllers keep the old controllers' value, and kvorum brokers use their own value "+
					"for produce requests and auto-created topics", name, applied, migration.FormatList(ids))})
		}
	}
	return out
}

// withSettings adds the settings of an old controller that lines does not cover, such as a default that differs in kvorum.
func withSettings(lines []string, c *Controller) []string {
	covered := map[string]bool{}
	for _, line := range lines {
		key, _, _ := strings.Cut(line, "=")
		covered[settings.FromKRaft.Setting(key)] = true
	}
	for _, line := range SettingsSource([]Controller{*c}).Lines(currentValuePlaceholder) {
		if name, _, _ := strings.Cut(line, "="); !covered[name] {
			lines = append(lines, line)
		}
	}
	return lines
}
