//go:build processes

package security

import (
	"fmt"
	"testing"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/manual"
)

// TestCARotation replaces both CAs of the README's cluster. It adds the new Raft CA too late on purpose, which the health check must report.
func TestCARotation(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	d := cluster.StartReference(ctx, t)
	for _, c := range manual.Read(t, "docs/operate/security.md").Section(t, "CA rotation")[0].Commands {
		d.Must(ctx, c.Line)
	}
	onEachNode := func(line string) { d.Must(ctx, "set -e; for node in node-1 node-2 node-3; do "+line+"; done") }
	onEachNode("cat next/authorities/ca.pem >> $node/ca.pem")
	d.Must(ctx, "sed -i '/^ssl.truststore.certificates/,/END CERTIFICATE/d' admin.properties")
	d.Must(ctx, "echo ssl.truststore.location=$PWD/node-1/ca.pem >> admin.properties")

	onEachNode("cp next/$node/raft.pem $node/")
	for _, n := range d.Nodes {
		d.Await(ctx, "kvorum cluster health", fmt.Sprintf("the Raft certificate of controller %d is not signed", n.ID))
	}
	if out, err := d.Run(ctx, "kvorum cluster health"); err == nil {
		t.Errorf("the cluster is reported as healthy:\n%s", out)
	}
	onEachNode("cat next/authorities/raft-ca.pem >> $node/raft-ca.pem")
	d.AwaitHealthy(ctx)

	onEachNode("cp next/$node/listener.pem next/authorities/ca.pem next/authorities/raft-ca.pem $node/")
	d.AwaitHealthy(ctx)
	for _, n := range d.Nodes {
		n.Stop(t)
		n.Start(t)
		d.AwaitHealthy(ctx)
	}
}
