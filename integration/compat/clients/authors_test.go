//go:build processes

package clients

import (
	"context"
	"encoding/json"
	"testing"

	"kvorum/integration/kit/cluster"
)

// checkAuthor checks that the metadata log records which client created the topic.
func checkAuthor(ctx context.Context, t *testing.T, node *cluster.Single, topic string) {
	t.Helper()
	out, err := output(ctx, nil, cluster.Binary(t), "metadata", "blame", "/topics/"+topic, "-o", "json", "--bootstrap-controller", node.ControllerListener)
	if err != nil {
		t.Fatal(err)
	}
	var changes []struct {
		Author *struct {
			Principal, Client, Request string
			ClientID                   string `json:"client_id"`
		}
	}
	if err := json.Unmarshal(out, &changes); err != nil || len(changes) == 0 {
		t.Fatalf("%v: %s", err, out)
	}
	for _, c := range changes {
		if c.Author == nil || c.Author.Principal != "User:ANONYMOUS" || c.Author.Client == "" || c.Author.Request != "CreateTopics" {
			t.Errorf("topic %s has unexpected author %+v", topic, c.Author)
			continue
		}
		t.Logf("topic %s was created by %+v", topic, *c.Author)
	}
}
