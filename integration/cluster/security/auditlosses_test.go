//go:build processes

package security

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"kvorum/integration/kit/cluster"
)

// TestDroppedAuditEventsFailHealthUntilCleared floods a broker with rejected changes, which the active controller audits too.
func TestDroppedAuditEventsFailHealthUntilCleared(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
	defer cancel()
	d := cluster.FormatSixProcesses(ctx, t, cluster.Binary(t))
	for _, n := range d.Nodes {
		n.AddProperties(t, map[string]string{"kvorum.audit.file": filepath.Join(n.Dir, "audit.jsonl")})
	}
	d.Start(ctx)
	admin, active, sent := kadm.NewClient(d.NewClient()), d.ActiveController(ctx), 0
	d.NoError(cluster.Until(ctx, 3*time.Minute, func(ctx context.Context) error {
		for range 2000 {
			sent++
			if _, err := admin.CreateTopics(ctx, 1, 99, nil, fmt.Sprint("rejected-", sent)); err != nil {
				return err
			}
		}
		if out, _ := d.Run(ctx, "kvorum cluster losses list"); !strings.Contains(out, fmt.Sprintf("node %d ", active.ID)) {
			return fmt.Errorf("the losses lack %s:\n%s", active, out)
		}
		return nil
	}))
	active.Stop(t)
	active.Start(t)
	d.Await(ctx, "kvorum cluster health || true", "audit events were dropped")
	d.Await(ctx, "kvorum cluster losses clear --all --yes && kvorum cluster health && echo passed", "passed")
}
