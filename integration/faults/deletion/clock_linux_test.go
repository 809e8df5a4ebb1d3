//go:build amd64 || arm64

package deletion

import (
	"context"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"kvorum/integration/kit/cluster"
	"kvorum/internal/clock/jump"
)

// Each node's clock is a month ahead in turn, so that the active controller's is wrong too. A month exceeds the default retention, but not the lifetime of
// the certificates.
func TestOneFastClockExpiresNothing(t *testing.T) {
	b, dir := format(t, cluster.PlantedBinary(t)), t.TempDir()
	setClock := func(n *cluster.Node, ahead time.Duration) string {
		path := filepath.Join(dir, fmt.Sprint(n.ID))
		if err := jump.Set(path, ahead); err != nil {
			t.Fatal(err)
		}
		return path
	}
	for _, n := range b.Nodes {
		n.Wrap = []string{"env", "KVORUM_CLOCK=" + setClock(n, 0)}
	}
	b.start("")
	values := b.fill(1000, time.Now())
	for _, n := range b.Nodes {
		setClock(n, 30*24*time.Hour)
		b.awaitRetentionCheck(n)
		setClock(n, 0)
		b.awaitRetentionCheck(n) // The controller then has the corrected clock, so that two clocks never appear to be wrong.
	}
	b.verify(values)
}

// awaitRetentionCheck waits until a node has completed a retention check that started after the call. The node is the only replica of a new topic, and
// deletes two expired records one after the other.
func (b *testbed) awaitRetentionCheck(n *cluster.Node) {
	b.t.Helper()
	name := fmt.Sprintf("probe-%d-%d", n.ID, time.Now().UnixNano())
	client := b.Client()
	defer client.Close()
	if err := cluster.CreateAssignedTopic(b.ctx, client, name, [][]int32{{n.ID}}); err != nil {
		b.t.Fatal(err)
	}
	b.Must(b.ctx, "kvorum topic alter-config "+name+" --set retention.bytes=0")
	for offset := range 2 {
		b.Must(b.ctx, "echo x | kvorum topic produce "+name)
		b.await("retention has run", func(ctx context.Context) error {
			_, err := b.On(n).Run(ctx, fmt.Sprintf("test ! -e data/%s-0/%020d.log", name, offset))
			return err
		})
	}
}
