package main

import (
	"flag"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/config"
)

var recordRelease = flag.Bool("record", false, "add the current state to testdata/released, for a release")

// released checks that everything recorded for earlier releases still exists, because scripts, applications and dashboards depend on it. Additions
// are allowed. Removing a line from testdata/released is a breaking change. Some items appear only after a while, so released retries until the
// timeout.
func released(t *testing.T, name string, timeout time.Duration, list func() []string) {
	t.Helper()
	file := filepath.Join("testdata", "released", name)
	text, err := os.ReadFile(file)
	if err != nil && !*recordRelease {
		t.Fatal(err)
	}
	want := strings.Split(strings.TrimSpace(string(text)), "\n")
	var missing []string
	for deadline := time.Now().Add(timeout); ; time.Sleep(100 * time.Millisecond) {
		has := list()
		if *recordRelease {
			all := slices.DeleteFunc(append(want, has...), func(line string) bool { return line == "" })
			slices.Sort(all)
			if err := os.WriteFile(file, []byte(strings.Join(slices.Compact(all), "\n")+"\n"), 0o666); err != nil {
				t.Fatal(err)
			}
			return
		}
		missing = slices.DeleteFunc(slices.Clone(want), func(line string) bool { return slices.Contains(has, line) })
		if len(missing) == 0 || time.Now().After(deadline) {
			break
		}
	}
	for _, line := range missing {
		t.Errorf("missing %q, which an earlier release had", line)
	}
}

// TestReleasedCommandsExist checks that all released commands and flags still exist.
func TestReleasedCommandsExist(t *testing.T) {
	t.Parallel()
	released(t, "commands.txt", 0, func() []string { return commandLines(wholeCommand()) })
}

// wholeCommand returns the root command, including the completion command that cobra adds at run time.
func wholeCommand() *cobra.Command {
	root := rootCommand()
	root.InitDefaultCompletionCmd()
	return root
}

func commandLines(c *cobra.Command) []string {
	lines := []string{c.CommandPath()}
	each := func(f *pflag.Flag) {
		line := c.CommandPath() + " --" + f.Name
		if f.Shorthand != "" {
			lines = append(lines, line+" is -"+f.Shorthand)
		}
		if f.NoOptDefVal == "" {
			line += " VALUE"
		}
		lines = append(lines, line)
	}
	c.LocalFlags().VisitAll(each)
	c.InheritedFlags().VisitAll(each)
	for _, sub := range c.Commands() {
		lines = append(lines, commandLines(sub)...)
	}
	return lines
}

// TestReleasedConfigsExist checks that every released config can still be set in the same scopes.
func TestReleasedConfigsExist(t *testing.T) {
	t.Parallel()
	released(t, "keys.txt", 0, func() []string {
		var lines []string
		for where, scope := range map[string]config.Scope{
			"server.properties": config.ScopeNode, "all brokers": config.ScopeCluster, "one broker": config.ScopeBroker,
			"topic": config.ScopeTopic, "group": config.ScopeGroup, "client metrics": config.ScopeClientMetrics,
		} {
			for _, k := range config.Keys(scope) {
				lines = append(lines, where+": "+k.Name)
			}
		}
		return lines
	})
}

// TestReleasedMetricsExist checks that all released metrics, labels and HTTP paths still exist.
func TestReleasedMetricsExist(t *testing.T) {
	t.Parallel()
	at := freeAddress(t)
	broker := kvorumtest.Start(t,
		kvorumtest.Property("kvorum.metrics.listener", at), kvorumtest.Property("kvorum.metrics.partitions.enable", "true"))
	for _, args := range [][]string{
		{"topic", "create", "orders", "-b", broker},
		{"topic", "produce", "orders", "-b", broker},
		{"topic", "consume", "orders", "-b", broker, "-g", "readers", "-n", "1"},
	} {
		if r := kvorumReads(t, "hello\n", args...); r.code != exit.OK {
			t.Fatalf("%v: %+v", args, r)
		}
	}
	producer, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.DefaultProduceTopic("orders"))
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	var lines []string // Some metrics exist only during startup, and others only afterwards.
	released(t, "metrics.txt", time.Minute, func() []string {
		for range 20 { // The reference latency is absent until the broker has measured enough requests.
			if err := producer.ProduceSync(t.Context(), kgo.StringRecord("hello")).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
		for _, path := range []string{"/metrics", "/health", "/ready"} {
			status, text := fetched(t, "http://"+at+path)
			if lines = append(lines, "GET "+path+": "+status); path == "/metrics" {
				lines = append(lines, seriesOf(text)...)
			}
		}
		slices.Sort(lines)
		lines = slices.Compact(lines)
		return lines
	})
}

func fetched(t *testing.T, url string) (status, text string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err != nil {
		t.Fatal(err)
	}
	return res.Status, string(body)
}

var (
	series = regexp.MustCompile(`(?m)^((?:kafka|kvorum)_\w+)(?:\{(.*)\})? \S+$`)
	label  = regexp.MustCompile(`(\w+)="(?:[^"\\]|\\.)*"`)
)

// seriesOf returns the name of each series followed by its label names.
func seriesOf(text string) []string {
	var lines []string
	for _, m := range series.FindAllStringSubmatch(text, -1) {
		line := m[1]
		for _, l := range label.FindAllStringSubmatch(m[2], -1) {
			line += " " + l[1]
		}
		lines = append(lines, line)
	}
	return lines
}
