//go:build processes

package deletion

import (
	"context"
	"strings"
	"testing"
	"time"

	"kvorum/integration/kit/cluster"
)

func TestPausedNodeLearnsOfAPurge(t *testing.T) {
	b := format(t, cluster.Binary(t))
	b.start("")
	b.fill(10, time.Now())
	b.Must(b.ctx, "kvorum topic delete "+topic+" --yes")
	_, row, _ := strings.Cut(b.Must(b.ctx, "kvorum topic deleted"), "\n"+topic)
	b.faulty.Pause()
	b.Eventually("the other nodes have purged the topic", func(ctx context.Context) error {
		_, _ = b.Run(ctx, "kvorum topic purge --yes -- "+strings.Fields(row)[0]) // The command fails because of node 3.
		_, err := b.On(b.Nodes[0]).Run(ctx, "! ls data | grep ^"+topic)
		return err
	})
	b.faulty.Resume()
	b.Eventually("node 3 has purged the topic", func(ctx context.Context) error {
		_, err := b.On(b.faulty).Run(ctx, "! ls data | grep ^"+topic)
		return err
	})
}
