//go:build processes

package monitoring

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"kvorum/internal/testkit/testrepo"
)

// files is the directory of the monitoring files that kvorum ships.
var files = testrepo.Path("deploy/monitoring")

func read(t *testing.T, path string) []byte {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// ruleFile is the structure of alerts.yml.
type ruleFile struct {
	Groups []struct {
		Name  string
		Rules []rule
	}
}

type rule struct {
	Alert, Expr string
	For         string `yaml:",omitempty"`
	Labels      map[string]string
	Annotations map[string]string
}

// alerts reads alerts.yml.
func alerts(t *testing.T) (f ruleFile, all []rule) {
	t.Helper()
	if err := yaml.Unmarshal(read(t, filepath.Join(files, "alerts.yml")), &f); err != nil {
		t.Fatal(err)
	}
	for _, g := range f.Groups {
		all = append(all, g.Rules...)
	}
	return f, all
}

// query is a PromQL query from the dashboard or from an alerting rule.
type query struct{ from, expr, legend string }

// optional reports whether the query has data only if a feature is in use.
func (q query) optional() bool { return q.tiered() || q.mirrored() }

// dashboard returns the queries in dashboard.json, with variables substituted as Grafana does when "All" is selected.
func dashboard(t *testing.T) (queries []query) {
	t.Helper()
	var d struct {
		Panels []struct {
			Title   string
			Targets []struct{ Expr, LegendFormat string }
		}
		Templating struct {
			List []struct {
				Name, Definition string
			}
		}
	}
	if err := json.Unmarshal(read(t, filepath.Join(files, "dashboard.json")), &d); err != nil {
		t.Fatal(err)
	}
	fill := strings.NewReplacer("$cluster", ".*", "$instance", ".*", "$topic", ".*", "$request", "Produce", "$__rate_interval", "10s")
	for _, v := range d.Templating.List {
		if m := labelValues.FindStringSubmatch(v.Definition); m != nil {
			queries = append(queries, query{from: "the variable " + v.Name, expr: fill.Replace("count by (" + m[2] + ") (" + m[1] + ")")})
		}
	}
	for _, p := range d.Panels {
		for _, target := range p.Targets {
			queries = append(queries, query{"the panel " + p.Title, fill.Replace(target.Expr), target.LegendFormat})
		}
	}
	for _, q := range queries {
		if strings.Contains(q.expr, "$") {
			t.Errorf("%s uses a variable that the dashboard does not define: %s", q.from, q.expr)
		}
	}
	return queries
}

// labelValues matches Grafana's label_values query.
var labelValues = regexp.MustCompile(`^label_values\((.*), (\w+)\)$`)
