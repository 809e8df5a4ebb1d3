package migration

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"

	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/migration/settings"
)

// withSettings derives the settings that each broker would report from its configs, and returns f.
func withSettings(f *Facts) *Facts {
	for i := range f.Brokers {
		b := &f.Brokers[i]
		values := maps.Clone(b.Static)
		maps.Copy(values, b.Configs)
		var entries []config.Entry
		for key, value := range values {
			e := config.Entry{Name: key, Source: config.FromStatic}
			if value != "" {
				e.Value = &value
			}
			entries = append(entries, e)
		}
		b.Settings = settings.NewNode(kafka.NodeID(b.ID), entries)
	}
	return f
}

func TestDynamicConfigsThatKvorumBrokersIgnore(t *testing.T) {
	for _, key := range []string{"min.insync.replicas", "log.message.timestamp.difference.max.ms"} {
		dynamic := map[string]string{key: "2"}
		b := BrokerFacts{ID: 1, Dynamic: dynamic, Settings: settings.NewNode(1, config.Layers{Broker: dynamic}.DescribeBroker())}
		if got := checkDynamicConfigs(&ClusterFacts{Brokers: []BrokerFacts{b}}); len(got) != 1 {
			t.Errorf("%s: got %+v, want one finding", key, got)
		}
	}
}

// TestSettingsFindings checks that each finding appears, and that following its advice removes it.
func TestSettingsFindings(t *testing.T) {
	for _, c := range []struct {
		check, key, value string
		keep              bool // The advice is to add the value to the config file, rather than to remove it.
	}{
		{"controller-plugin", "principal.builder.class", "com.example.Principals", false},
		{"controller-plugin", "client.quota.callback.class", "com.example.Quotas", false},
		{"kvorum-default", "log.message.timestamp.after.max.ms", "9223372036854775807", true},
		{"setting:log.segment.bytes", "log.segment.bytes", "1000", false},
	} {
		f := facts(t, loadTree(t, "before"))
		reported := func() bool {
			return slices.ContainsFunc(NewPlan(withSettings(f)).Findings, func(f Finding) bool { return f.Check == c.check })
		}
		b := &f.Brokers[0]
		if b.Configs[c.key] = c.value; !reported() {
			t.Errorf("%s=%s does not cause a %s finding", c.key, c.value, c.check)
		}
		if c.keep {
			b.Static[c.key] = c.value
		} else {
			delete(b.Configs, c.key)
		}
		if reported() {
			t.Errorf("the %s finding remains after following the advice", c.check)
		}
	}
}

func TestPlanNamesTheNewDefaults(t *testing.T) {
	findings := NewPlan(withSettings(facts(t, loadTree(t, "before")))).Findings
	for _, want := range []string{"replication factor 3", "min.insync.replicas=2", "flush records to disk before they acknowledge", "without log.dirs"} {
		if !slices.ContainsFunc(findings, func(f Finding) bool { return f.Severity == Note && strings.Contains(f.Text, want) }) {
			t.Errorf("no note contains %q: %+v", want, findings)
		}
	}
}

// Apache Kafka reports both node.id and broker.id, although its config file has only one of them.
func TestPlanRemovesNoImpliedID(t *testing.T) {
	f := facts(t, loadTree(t, "before"))
	b := &f.Brokers[0]
	b.Static["node.id"] = b.Static["broker.id"]
	if removed := NewPlan(f).Steps[2].Nodes[0].Remove; slices.Contains(removed, "node.id") {
		t.Errorf("the plan removes %q in ZooKeeper mode", removed)
	}
	b.Static["process.roles"] = "broker"
	if removed := changeOf(b, b.kvorumNotes()).Remove; slices.Contains(removed, "broker.id") {
		t.Errorf("the plan removes %q in KRaft mode", removed)
	}
}

func TestPlannedControllersWaitForTheComparison(t *testing.T) {
	if lines := NewPlan(facts(t, loadTree(t, "before"))).Steps[1].Nodes[0].Add; !slices.Contains(lines, "kvorum.migration.start=command") {
		t.Errorf("got controller lines %q", lines)
	}
}

func TestAcceptingOneBrokerExcusesNoOtherNode(t *testing.T) {
	fenced := errors.New("the broker is fenced")
	a := ClusterFacts{Brokers: []BrokerFacts{{ID: 1, Err: fenced}, {ID: 2, Err: fenced}}}
	got := BlockingFindings(a.VerifySettings([]settings.Node{{ID: 7, Error: "connection refused"}}), false, []string{"settings-broker:1"})
	if len(got) != 2 || got[0].Check != settings.CheckComplete || got[1].Check != "settings-broker:2" {
		t.Errorf("got %+v, want blockers for controller 7 and broker 2", got)
	}
}

func TestVerifyReportsPlugins(t *testing.T) {
	a := ClusterFacts{Brokers: []BrokerFacts{{ID: 1, Configs: map[string]string{"client.quota.callback.class": "com.example.Quotas"}}}}
	if got := BlockingFindings(a.VerifySettings(nil), false, nil); len(got) != 1 || got[0].Check != "controller-plugin" {
		t.Errorf("got %+v", got)
	}
}
