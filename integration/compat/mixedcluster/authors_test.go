//go:build processes

package mixedcluster

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"strings"

	"kvorum/integration/kit/cluster"
)

// authors checks that the metadata log records the author of each topic, regardless of which broker implementation forwarded the request.
func (w *fixture) authors(q *cluster.Quorum) {
	for i, by := range w.nodes {
		topic := fmt.Sprintf("/topics/each-%d", i)
		out, err := exec.CommandContext(w.ctx, cluster.Binary(w), "metadata", "blame", topic, "-o", "json", "--bootstrap-controller",
			strings.Join(q.Addresses, ",")).Output()
		w.NoError(err)
		var changes []struct {
			Author *struct{ Principal, Client, Forwarder, Request string }
		}
		w.NoError(json.Unmarshal(out, &changes))
		if len(changes) != 1+len(w.nodes) {
			w.Errorf("%s created through %s: unexpected number of changes %d", topic, by.name, len(changes))
		}
		for _, c := range changes {
			if c.Author == nil || c.Author.Principal != "User:ANONYMOUS" || c.Author.Client == "" || c.Author.Forwarder == "" ||
				c.Author.Request != "CreateTopics" {
				w.Errorf("%s created through %s: unexpected author %+v", topic, by.name, c.Author)
			}
		}
	}
}
