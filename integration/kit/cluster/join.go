package cluster

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"testing"

	"kvorum/integration/kit/loopback"
)

// Join formats and starts an additional kvorum node with the same roles as the first node. Its controller joins the quorum as an observer.
func (q *Quorum) Join(ctx context.Context, t testing.TB, id int32) *Node {
	t.Helper()
	first, a := q.Controllers[0].(*Node), loopback.Addresses(t, 3)
	n := &Node{ID: id, Binary: first.Binary, Dir: filepath.Join(t.TempDir(), "node"), Address: a[0], Properties: maps.Clone(first.Properties)}
	listeners := "CONTROLLER://" + a[0]
	if first.Client != "" {
		n.Client = a[1]
		listeners += ",PLAINTEXT://" + a[1]
	}
	maps.Copy(n.Properties, map[string]string{
		"node.id": fmt.Sprint(id), "listeners": listeners, "advertised.listeners": listeners,
		"kvorum.raft.listener": a[2], "kvorum.raft.voters": fmt.Sprintf("%s,%d@%s", first.Properties["kvorum.raft.voters"], id, a[2]),
	})
	n.Format(ctx, t, q.ClusterID, "--no-initial-controllers", "")
	n.Start(t)
	n.WaitReady(ctx, t)
	q.Addresses, q.Controllers = append(q.Addresses, a[0]), append(q.Controllers, n)
	return n
}
