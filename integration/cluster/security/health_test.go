//go:build processes

package security

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"kvorum/admin/health"
	"kvorum/integration/kit/cluster"
)

// healthOf runs the health check, and requires an exit status that agrees with the report.
func healthOf(ctx context.Context, t *testing.T, d *cluster.Deployment, flags string) (h health.Report) {
	t.Helper()
	out, err := d.Run(ctx, "kvorum cluster health -o json 2>/dev/null"+flags)
	if json.Unmarshal([]byte(out), &h) != nil || h.Healthy != (err == nil) {
		t.Fatalf("the health check ended with %v and printed:\n%s", err, out)
	}
	return h
}

func isUnknown(f health.Finding) bool { return f.Kind == "check-unknown" }

func TestSecuredClusterIsHealthyAsSoonAsItHasRestarted(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	d := cluster.StartReference(ctx, t)
	for _, n := range d.Nodes {
		n.Stop(t)
	}
	for _, n := range d.Nodes {
		n.Start(t)
	}
	client := kadm.NewClient(d.NewClient())
	var h health.Report
	d.Eventually("all nodes to be back", func(ctx context.Context) error {
		err := cluster.CheckPartitions(ctx, client, cluster.Topic, func(p kadm.PartitionDetail) bool { return p.Leader >= 0 && len(p.ISR) == len(p.Replicas) })
		if err != nil {
			return err
		}
		if h = healthOf(ctx, t, d, ""); slices.ContainsFunc(h.Findings, func(f health.Finding) bool { return !isUnknown(f) }) {
			return fmt.Errorf("the findings are %+v", h.Findings)
		}
		return nil
	})
	if !h.Healthy || len(h.Warnings) > 0 {
		t.Errorf("the first check after the nodes were back found %+v and %+v", h.Findings, h.Warnings)
	}
}

func TestRefusedChecksAreUnknown(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	d := cluster.StartReference(ctx, t)
	d.Must(ctx, "echo secret >password && kvorum user create monitor --password=file:password")
	d.Must(ctx, "kvorum acl create --allow User:monitor --operation describe cluster")
	d.Must(ctx, "kvorum acl create --allow User:monitor --operation describe topic:"+cluster.Topic)
	d.Must(ctx, "echo record | kvorum topic produce "+cluster.Topic+" && kvorum topic consume "+cluster.Topic+" -g readers -n 1")
	d.Must(ctx, "kvorum acl create --allow User:monitor --operation describe,describe-configs topic:__consumer_offsets")
	d.AwaitHealthy(ctx)
	const monitor = " -X user=monitor -X pass=file:password"
	if h := healthOf(ctx, t, d, monitor); len(h.Findings) != 1 || !isUnknown(h.Findings[0]) || !slices.Equal(h.Findings[0].Brokers, []int32{1, 2, 3}) {
		t.Errorf("without DESCRIBE_CONFIGS on the cluster, the findings are %+v", h.Findings)
	}

	d.Must(ctx, "kvorum acl create --allow User:monitor --operation describe-configs cluster")
	d.AwaitHealthy(ctx, monitor)
	if h := healthOf(ctx, t, d, monitor); len(h.Warnings) != 1 || !isUnknown(h.Warnings[0]) || !strings.Contains(h.Warnings[0].Problem, cluster.Topic) {
		t.Errorf("without DESCRIBE_CONFIGS on the topic, the warnings are %+v", h.Warnings)
	}
	if out, err := d.Run(ctx, "kvorum cluster maintenance status --broker 1 2>&1"+monitor); err == nil || !strings.Contains(out, "DESCRIBE_CONFIGS") {
		t.Errorf("without min.insync.replicas, the restart check ended with %v and printed:\n%s", err, out)
	}
}

func TestHealthReportsAStandbyControllerThatRejectsTheClient(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	d := cluster.FormatSixProcesses(ctx, t, cluster.Binary(t))
	const login = `org.apache.kafka.common.security.plain.PlainLoginModule required username="node" password="secret" user_node="secret";`
	for _, n := range d.Nodes {
		n.AddProperties(t, map[string]string{
			"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT", "sasl.mechanism.controller.protocol": "PLAIN",
			"listener.name.controller.sasl.enabled.mechanisms": "PLAIN", "listener.name.controller.plain.sasl.jaas.config": login,
		})
	}
	d.Start(ctx)
	if h := healthOf(ctx, t, d, ""); !h.Healthy || slices.ContainsFunc(h.Warnings, isUnknown) {
		t.Fatalf("the check of an intact cluster found %+v and %+v", h.Findings, h.Warnings)
	}

	active := d.ActiveController(ctx)
	standby := d.Controllers[slices.IndexFunc(d.Controllers, func(n *cluster.Node) bool { return n != active })]
	if err := os.Rename(filepath.Join(standby.DataDir(), "__cluster_metadata-0"), filepath.Join(t.TempDir(), "lost")); err != nil {
		t.Fatal(err)
	}
	d.Eventually("health to report the standby's lost metadata log", func(ctx context.Context) error {
		h := healthOf(ctx, t, d, "")
		if !slices.ContainsFunc(h.Findings, func(f health.Finding) bool { return f.Kind == "controller-storage-lost" }) {
			return fmt.Errorf("the findings are %+v", h.Findings)
		}
		return nil
	})
}
