//go:build processes

package security

import (
	"context"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"testing"

	"kvorum/integration/kit/cluster"
)

// TestCommandsThroughTheProfile runs the commands that need the controllers on the README's cluster, where the
// administrator's credentials are valid only on the brokers' client listener.
func TestCommandsThroughTheProfile(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	d := cluster.StartReference(ctx, t)
	if out := d.Must(ctx, "kvorum cluster health"); out != "healthy: 6 partitions, brokers 1,2,3\n" {
		t.Errorf("the output of cluster health differs from the README:\n%s", out)
	}
	const flags = " -b 10.0.0.2:9092 --command-config admin.properties"
	for _, c := range []struct{ line, want string }{
		{"kvorum quorum status", "leader"},
		{"kvorum quorum status" + flags, "leader"},
		{"kvorum quorum remove 3 --dry-run" + flags, "would be removed"},
		{"kvorum migrate kraft plan -o json | tee plan.json", "min.insync.replicas=2"},
		{"kvorum quorum backup backup", ".checkpoint"},
		{"kvorum quorum backup second" + flags, ".checkpoint"},
		{"kvorum quorum restore backup --dry-run", cluster.Topic},
		{"kvorum metadata at now /topics", cluster.Topic},
		{"kvorum metadata diff 1 now /topics", cluster.Topic},
		{"kvorum metadata blame /topics/" + cluster.Topic + flags, "User:admin"},
		{"kvorum migrate kraft verify backup/*.checkpoint --plan plan.json", "configs match"},
		{"! kvorum migrate status", "is not part of a migration"},
	} {
		if out := d.Must(ctx, c.line); !strings.Contains(out, c.want) {
			t.Errorf("%s does not print %q:\n%s", c.line, c.want, out)
		}
	}
	if timeline := consolePage(ctx, t, d, "/api/v1/quorum/changes"); !strings.Contains(timeline, cluster.Topic) {
		t.Errorf("the console's metadata history lacks the topic: %s", timeline)
	}
	node := d.On(d.Nodes[0])
	node.Must(ctx, "kvorum quorum status -c server.properties")
	node.Must(ctx, "kvorum compat kafka-metadata-quorum --bootstrap-controller 10.0.0.2:9093 --command-config server.properties describe --status")
	node.Must(ctx, "kvorum metadata at now /topics -c server.properties")
	node.Await(ctx, "kvorum cluster maintenance stop --as-node=server.properties --dry-run -o json", `"broker": 1`)
	node.Await(ctx, "kvorum cluster maintenance stop --as-node=server.properties --broker 2 --dry-run -o json", `"broker": 2`)
	d.Must(ctx, "kvorum topic create pair --partitions 3 --replicas 2")
	node.Await(ctx, "! kvorum cluster maintenance start --as-node=server.properties", "raise the replication factor")

	d.Must(ctx, "PASSWORD=secret kvorum user create ops --password=env:PASSWORD")
	d.Must(ctx, "kvorum acl create --allow User:ops --operation describe,alter,describe-configs cluster")
	const asOps = "PASSWORD=secret kvorum metadata at now /topics -X user=ops -X pass=env:PASSWORD"
	if out, err := d.Run(ctx, asOps); err == nil || !strings.Contains(out, "CLUSTER_ACTION") {
		t.Errorf("a principal without CLUSTER_ACTION was not rejected: %v\n%s", err, out)
	}
	d.Must(ctx, "kvorum acl create --allow User:ops --operation cluster-action cluster")
	d.Await(ctx, asOps, cluster.Topic)
	checkFeatureUpgrade(ctx, d)
}

// checkFeatureUpgrade enables ELR as a principal that has only ALTER, while only the config files set min.insync.replicas.
func checkFeatureUpgrade(ctx context.Context, d *cluster.Deployment) {
	const upgrade = "PASSWORD=secret kvorum cluster features upgrade -X user=upgrader -X pass=env:PASSWORD"
	d.Must(ctx, "PASSWORD=secret kvorum user create upgrader --password=env:PASSWORD")
	d.Must(ctx, "kvorum acl create --allow User:upgrader --operation alter cluster")
	d.Must(ctx, "kvorum cluster features downgrade eligible.leader.replicas.version=0 --execute")
	d.Must(ctx, "kvorum cluster config delete min.insync.replicas")
	const broker = " --profile prod -b 10.0.0.1:9092" // Another broker might not have applied the downgrade yet.
	d.Await(ctx, upgrade+broker+" --dry-run", "would change")
	d.Must(ctx, upgrade+broker+" --execute")
	d.Await(ctx, upgrade+broker+" --dry-run", "already at the requested levels")
	d.Await(ctx, "kvorum topic config describe pair min.insync.replicas"+broker+" | tr -s ' '", "min.insync.replicas 2")
}

// consolePage starts `kvorum console` with the profile and returns the response to one request.
func consolePage(ctx context.Context, t *testing.T, d *cluster.Deployment, path string) string {
	t.Helper()
	var running sync.WaitGroup
	defer running.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	running.Go(func() { _, _ = d.Run(ctx, "exec kvorum console --port 0 > console.url") }) // It runs until it is killed.
	address, err := url.Parse(strings.TrimSpace(d.Await(ctx, "cat console.url", "token=")))
	if err != nil {
		t.Fatal(err)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address.Host+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Close = true
	req.Header.Set("Authorization", "Bearer "+address.Query().Get("token"))
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(body)
}
