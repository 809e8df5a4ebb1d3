//go:build linux

package steps

import (
	"context"
	"encoding/json"
	"errors"

	"kvorum/integration/torture/site"
	"kvorum/integration/torture/timeline"
	"kvorum/protocol/loss"
)

// UnexplainedLoss is the check that a cluster records a loss only after a fault that can cause it.
const UnexplainedLoss timeline.Check = "unexplained-loss"

// attendLosses follows docs/operate/losses.md. It excuses nothing: the audit still requires every acknowledged record.
func attendLosses(ctx context.Context, c *site.Cluster, h site.Health) error {
	if !h.Mentions("loss-recorded") && !h.Mentions("loss-unaccepted") && !h.Mentions("awaiting-replicas") {
		return nil
	}
	list := c.Run(ctx, "cluster losses list -o json")
	var all []loss.Loss
	if err := errors.Join(list.Err(), json.Unmarshal([]byte(list.Stdout), &all)); err != nil {
		return err
	}
	for _, l := range all {
		if !explained(c, l) {
			c.Site.Timeline.Fail(UnexplainedLoss, "%s of %s: %s, offsets %q", l.Subject(), c.Name, l.Cause, l.Offsets())
		}
	}
	return errors.Join(c.Run(ctx, "cluster losses accept --all --yes").Err(), c.Run(ctx, "cluster losses clear --all --yes").Err())
}

func explained(c *site.Cluster, l loss.Loss) bool {
	switch l.Cause {
	case loss.RemoteSegment:
		return c.ObjectsLost.Load()
	case loss.AuditEvents: // Any outage of the destination can overflow the buffer.
		return true
	}
	return c.Damaged() || c.MayHaveForked(l.Subject())
}
