package migration

import (
	"errors"
	"slices"
	"strings"
	"testing"
)

func TestCatalogFindings(t *testing.T) {
	configs := func(policy, ms, bytes string) map[string]string {
		return map[string]string{"cleanup.policy": policy, "retention.ms": ms, "retention.bytes": bytes}
	}
	for name, c := range map[string]struct {
		catalog  CatalogFacts
		severity Severity
		text     string // empty if there is no finding
	}{
		"no topic":    {},
		"unlimited":   {catalog: CatalogFacts{Configs: configs("delete", "-1", "-1")}},
		"no policy":   {catalog: CatalogFacts{Configs: configs("", "5", "5")}},
		"retention":   {CatalogFacts{Configs: configs("delete", "5", "0")}, Note, "has retention.ms=5 and retention.bytes=0:"},
		"compaction":  {CatalogFacts{Configs: configs("compact", "5", "-1")}, Note, "has cleanup.policy=compact:"},
		"trimmed":     {CatalogFacts{Configs: configs("delete", "-1", "-1"), Trimmed: []int32{1, 4}}, Later, "(partition 1, 4)"},
		"query fails": {CatalogFacts{Err: errors.New("denied")}, Blocker, "denied"},
	} {
		f := facts(t, loadTree(t, "before"))
		f.Catalog = c.catalog
		for plan, all := range map[string][]Finding{"ZooKeeper": NewPlan(f).Findings, "KRaft": f.KvorumBrokers()} {
			got := slices.DeleteFunc(all, func(x Finding) bool { return x.Check != "remote-catalog" })
			if len(got) != min(len(c.text), 1) || len(got) == 1 && (got[0].Severity != c.severity || !strings.Contains(got[0].Text, c.text)) {
				t.Errorf("%s in %s mode: got %+v", name, plan, got)
			}
		}
	}
}
