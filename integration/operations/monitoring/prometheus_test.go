//go:build processes

package monitoring

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"kvorum/integration/kit/loopback"
	"kvorum/integration/kit/process"
	"kvorum/internal/testkit/testtier"
)

// prometheus is a real Prometheus server configured with the files in deploy/monitoring.
type prometheus struct {
	*testing.T
	ctx     context.Context
	dir     string
	address string
	process *process.Process
	fired   map[string]bool // alerts that have fired
}

// startPrometheus validates the unmodified files with promtool and starts Prometheus.
func startPrometheus(ctx context.Context, t *testing.T, targets []string) *prometheus {
	t.Helper()
	for _, check := range []string{"config prometheus.yml", "rules alerts.yml"} {
		cmd := exec.CommandContext(ctx, "promtool", append([]string{"check"}, strings.Fields(check)...)...)
		cmd.Dir = files
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("promtool check %s: %v\n%s", check, err, out)
		}
	}
	p := &prometheus{T: t, ctx: ctx, dir: t.TempDir(), address: loopback.Address(t), fired: map[string]bool{}}
	p.writeFastRules()
	p.scrape(targets)
	p.process = process.Start(t, process.Spec{
		Name: "prometheus", Path: "prometheus", Log: filepath.Join(p.dir, "prometheus.log"),
		Args: []string{
			"--config.file=" + filepath.Join(p.dir, "prometheus.yml"), "--storage.tsdb.path=" + filepath.Join(p.dir, "data"),
			"--web.listen-address=" + p.address, "--log.level=warn",
		},
	})
	return p
}

// writeFastRules writes a copy of the alerting rules that fire immediately and use 30-second instead of 15-minute ranges.
func (p *prometheus) writeFastRules() {
	p.Helper()
	f, _ := alerts(p.T)
	for _, g := range f.Groups {
		for i := range g.Rules {
			g.Rules[i].For = ""
			g.Rules[i].Expr = strings.ReplaceAll(g.Rules[i].Expr, "[15m]", "[30s]")
		}
	}
	p.write("alerts.yml", f)
}

// scrape writes prometheus.yml with the given targets and a scrape interval of one second, and reloads Prometheus.
func (p *prometheus) scrape(targets []string) {
	p.Helper()
	var c struct {
		Global map[string]string `yaml:"global"`
		Rules  []string          `yaml:"rule_files"`
		Scrape []struct {
			Job    string `yaml:"job_name"`
			Static []struct {
				Targets []string
				Labels  map[string]string
			} `yaml:"static_configs"`
		} `yaml:"scrape_configs"`
	}
	if err := yaml.Unmarshal(read(p.T, filepath.Join(files, "prometheus.yml")), &c); err != nil {
		p.Fatal(err)
	}
	c.Global = map[string]string{"scrape_interval": "1s", "evaluation_interval": "1s"}
	c.Scrape[0].Static[0].Targets = targets
	p.write("prometheus.yml", c)
	if p.process != nil {
		p.process.Signal(syscall.SIGHUP)
	}
}

func (p *prometheus) write(name string, content any) {
	p.Helper()
	text, err := yaml.Marshal(content)
	if err == nil {
		err = os.WriteFile(filepath.Join(p.dir, name), text, 0o644)
	}
	if err != nil {
		p.Fatal(err)
	}
}

// sample is one series in a query result.
type sample struct {
	Metric map[string]string
	Value  [2]any // the timestamp, and the value as a string
}

// get sends a request to the Prometheus HTTP API.
func (p *prometheus) get(path string, data any) error {
	ctx, cancel := context.WithTimeout(p.ctx, 10*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+p.address+"/api/v1/"+path, nil)
	if err != nil {
		return err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body := struct {
		Status, Error string
		Data          any
	}{Data: data}
	if err := json.NewDecoder(resp.Body).Decode(&body); err != nil {
		return fmt.Errorf("%s: %s: %w", path, resp.Status, err)
	}
	if body.Status != "success" {
		return fmt.Errorf("%s: %s", path, body.Error)
	}
	return nil
}

// checkHasData returns an error if a query returns no data, or lacks a label that its legend uses.
func (p *prometheus) checkHasData(q query) error {
	var data struct{ Result []sample }
	if err := p.get("query?query="+url.QueryEscape(q.expr), &data); err != nil {
		return err
	}
	for _, s := range data.Result {
		for _, l := range legendLabel.FindAllStringSubmatch(q.legend, -1) {
			if s.Metric[l[1]] == "" {
				return fmt.Errorf("no label %s in %v", l[1], s.Metric)
			}
		}
		if s.Value[1] != "NaN" {
			return nil
		}
	}
	return fmt.Errorf("no data in %d series", len(data.Result))
}

// firing returns the summary of each firing alert by name.
func (p *prometheus) firing() (map[string]string, error) {
	var data struct {
		Alerts []struct {
			Labels, Annotations map[string]string
			State               string
		}
	}
	if err := p.get("alerts", &data); err != nil {
		return nil, err
	}
	all := map[string]string{}
	for _, a := range data.Alerts {
		if a.State != "firing" {
			continue
		}
		name, summary := a.Labels["alertname"], a.Annotations["summary"]
		if !p.fired[name] {
			p.Logf("%s: %s", name, summary)
		}
		if strings.Contains(summary, "<") || strings.Contains(summary, "no value") {
			p.Errorf("%s has an invalid summary: %q", name, summary)
		}
		p.fired[name], all[name] = true, summary
	}
	return all, nil
}

// wait polls until left returns nothing. If beforePoll is not nil, wait calls it before each poll.
func (p *prometheus) wait(what string, beforePoll func(), left func() ([]string, error)) {
	p.Helper()
	start := time.Now()
	for ; ; time.Sleep(200 * time.Millisecond) {
		if beforePoll != nil {
			beforePoll()
		}
		still, err := left()
		if err == nil && len(still) == 0 {
			p.Logf("%s after %v", what, time.Since(start).Round(100*time.Millisecond))
			return
		}
		if time.Since(start) > waitTimeout || p.ctx.Err() != nil {
			p.Fatalf("%s: timed out after %v: %s, %v", what, waitTimeout, strings.Join(still, "\n"), err)
		}
	}
}

// fires waits until each of the named alerts has fired. Some rules cover only 30 seconds, so the alerts need not fire at the same time.
func (p *prometheus) fires(beforePoll func(), names ...string) {
	p.Helper()
	left := slices.Clone(names)
	p.wait(strings.Join(names, ", ")+": firing", beforePoll, func() ([]string, error) {
		firing, err := p.firing()
		left = slices.DeleteFunc(left, func(name string) bool { return firing[name] != "" })
		return left, err
	})
}

// resolves waits until none of the named alerts is firing. Without names, it waits until no alert is firing.
func (p *prometheus) resolves(beforePoll func(), names ...string) {
	p.Helper()
	what := "no alert fires"
	if len(names) > 0 {
		what = strings.Join(names, ", ") + ": resolved"
	}
	p.wait(what, beforePoll, func() ([]string, error) {
		firing, err := p.firing()
		still := slices.Sorted(maps.Keys(firing))
		return slices.DeleteFunc(still, func(name string) bool { return len(names) > 0 && !slices.Contains(names, name) }), err
	})
}

// legendLabel matches a label in a dashboard series' legend format.
var legendLabel = regexp.MustCompile(`{{(\w+)}}`)

// requirePrometheus skips the test if Prometheus is not installed, or fails it if peers are required.
func requirePrometheus(t *testing.T) {
	t.Helper()
	testtier.Peers(t)
	for _, program := range []string{"prometheus", "promtool"} {
		_, err := exec.LookPath(program)
		testtier.Needs(t, program, err)
	}
}
