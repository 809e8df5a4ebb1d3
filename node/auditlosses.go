package node

import (
	"context"
	"time"

	"kvorum/broker/ledger"
	"kvorum/internal/clock"
	"kvorum/protocol/loss"
)

// auditLossInterval limits how often a flood of audit events writes to the metadata log.
const auditLossInterval = 5 * time.Second

// recordAuditLosses records that the audit log has dropped events, until ctx is done. A dedicated controller has no file for such a loss, and keeps it in
// memory until the active controller has recorded it.
func (n *running) recordAuditLosses(ctx context.Context, c *controllerRole, b *brokerRole) {
	if n.cfg.Audit.File == "" && n.cfg.Audit.Topic == "" {
		return
	}
	var kept *ledger.Ledger
	if b != nil {
		kept = b.Ledger()
	} else {
		kept = ledger.New(func() error { return nil }, n.options.Logger)
		defer clock.StartAfter(ctx, 0, func(ctx context.Context) { kept.Run(ctx, c.ctl.SendToActive, clock.System) })()
	}
	for clock.Sleep(ctx, auditLossInterval) {
		if dropped := n.trails.Dropped(); dropped > n.auditDrops {
			n.auditDrops = dropped
			kept.Add(loss.OfAuditEvents(n.cfg.ID, time.Now().UnixMilli()))
		}
	}
}
