package cluster

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"strings"
)

// FormatBroker formats an additional broker for a reference cluster on loopback addresses, by the steps in "Adding a broker" in the manual. The caller
// starts the broker, and adds it to Nodes and Brokers.
func (d *Deployment) FormatBroker(ctx context.Context, id int32) *Node {
	d.t.Helper()
	first := d.Nodes[0]
	firstHost, port, _ := strings.Cut(first.Client, ":")
	host := fmt.Sprint(firstHost[:strings.LastIndexByte(firstHost, '.')+1], id)
	d.Must(ctx, fmt.Sprintf("kvorum tls issue --broker %d@%s", id, host))
	p := d.Properties(filepath.Join(filepath.Base(first.Dir), "server.properties"))
	maps.DeleteFunc(p, func(key, _ string) bool { return strings.HasPrefix(key, "kvorum.raft.") })
	for _, key := range []string{"listeners", "advertised.listeners"} {
		listeners, _, _ := strings.Cut(p[key], ",CONTROLLER://")
		p[key] = strings.ReplaceAll(listeners, firstHost+":", host+":")
	}
	p["process.roles"], p["node.id"] = "broker", fmt.Sprint(id)
	delete(p, "log.dirs") // Format runs in another working directory, so it sets an absolute path.
	n := &Node{
		ID: id, Binary: first.Binary, Dir: filepath.Join(d.Dir, fmt.Sprint("node-", id)), Client: host + ":" + port, Properties: p, Arguments: first.Arguments,
	}
	n.Format(ctx, d.t, d.Properties(filepath.Join(filepath.Base(first.Dir), "data", "meta.properties"))["cluster.id"])
	return n
}
