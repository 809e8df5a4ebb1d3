//go:build processes

package monitoring

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin/health"
	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/loopback"
	"kvorum/internal/problem"
)

func (q query) mirrored() bool { return strings.Contains(q.expr, "kvorum_mirror_") }

// TestMirrorMonitoring breaks a real mirror, and checks the panels, the alerts, the health findings and their remedies.
func TestMirrorMonitoring(t *testing.T) {
	t.Parallel()
	requirePrometheus(t)
	ctx, cancel := context.WithTimeout(t.Context(), 5*waitTimeout)
	defer cancel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	address := loopback.Address(t)
	source, destination := cluster.FormatSingleKvorum(ctx, t, nil), cluster.FormatSingleKvorum(ctx, t, map[string]string{"kvorum.metrics.listener": address})
	source.StartReady(ctx, t)
	destination.StartReady(ctx, t)
	p, producer := startPrometheus(ctx, t, []string{address}), client(t, source.Bootstrap)
	kvorum := func(line string) ([]byte, error) {
		return exec.CommandContext(ctx, cluster.Binary(t), strings.Fields(line+" -b "+destination.Bootstrap)...).Output()
	}
	run := func(line string) {
		t.Helper()
		if out, err := kvorum(line); err != nil {
			exit, _ := errors.AsType[*exec.ExitError](err)
			t.Fatalf("%s: %v\n%s%s", line, err, out, exit.Stderr)
		}
	}
	// awaitHealth waits until the findings and the warnings about mirrors have the given kinds, and returns the report.
	awaitHealth := func(want ...problem.Kind) (h health.Report) {
		t.Helper()
		p.wait(fmt.Sprint("health reports ", want), nil, func() ([]string, error) {
			out, _ := kvorum("cluster health -o json") // An unhealthy cluster makes it exit with status 2.
			h = health.Report{}
			err := json.Unmarshal(out, &h)
			var got []problem.Kind
			for _, f := range slices.Concat(h.Findings, h.Warnings) {
				if f.Of == health.OfMirrors {
					got = append(got, problem.Kind(f.Kind))
				}
			}
			if !slices.Equal(got, want) {
				return []string{string(out)}, err
			}
			return nil, err
		})
		return h
	}
	produce := func() { must(producer.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: []byte("order")}).FirstErr()) }
	_, err := kadm.NewClient(producer).CreateTopic(ctx, 1, 1, nil, topic)
	must(err)
	produce()
	run("mirror create dr --topics orders|taken --source " + source.Bootstrap)

	queries := slices.DeleteFunc(dashboard(t), func(q query) bool { return !q.mirrored() })
	_, rules := alerts(t)
	for _, r := range rules {
		if q := (query{from: r.Alert, expr: r.Expr}); q.mirrored() {
			q.expr, _, _ = strings.Cut(q.expr, " > ") // Without its threshold, a rule has data on a healthy mirror.
			queries = append(queries, q)
		}
	}
	queries = append(queries, query{from: "the first record", expr: "kvorum_mirror_bytes_total > 0"})
	p.wait("the panels and the alerts have data", nil, func() (still []string, _ error) {
		for _, q := range queries {
			if err := p.checkHasData(q); err != nil {
				still = append(still, fmt.Sprintf("%s: %v", q.from, err))
			}
		}
		return still, nil
	})
	awaitHealth()

	run("mirror pause dr")
	if !awaitHealth(problem.MirrorPaused).Healthy {
		t.Error("a pause makes the cluster unhealthy")
	}
	p.wait("the leader has paused", nil, func() ([]string, error) {
		return nil, p.checkHasData(query{expr: `kvorum_mirror_partitions{state="paused"} == 1`})
	})
	produce()
	produce()
	var start kadm.Offsets
	start.AddOffset(topic, 0, 2, -1)
	deleted, err := kadm.NewClient(producer).DeleteRecords(ctx, start)
	must(errors.Join(err, deleted.Error()))
	run("topic create taken")
	_, err = kadm.NewClient(producer).CreateTopic(ctx, 1, 1, nil, "taken")
	must(err)
	run("mirror resume dr")
	h := awaitHealth(problem.MirrorGap, problem.MirrorTopicExists)
	if h.Healthy {
		t.Error("the cluster is healthy although its mirror has stopped")
	}
	p.fires(nil, "KvorumMirrorStopped", "KvorumMirrorNeedsAttention")
	run("cluster maintenance stop --broker 1 --when-healthy") // This is the startup probe of a broker pod.
	for _, f := range slices.Backward(h.Findings) {           // The resume comes last, because it starts a synchronization.
		run(strings.TrimPrefix(strings.Split(f.Remedy, "`")[1], "kvorum ") + " --yes")
	}
	awaitHealth()

	source.Kill()
	p.fires(nil, "KvorumMirrorFetchFailing")
}

func TestSlowMirrorAlerts(t *testing.T) {
	requirePrometheus(t)
	if out, err := exec.CommandContext(t.Context(), "promtool", "test", "rules", "testdata/mirror-alerts.yml").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}
