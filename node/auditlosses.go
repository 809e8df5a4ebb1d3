package node

import (
	"cmp"
	"context"
	"sync"
	"time"

	"kvorum/broker/ledger"
	"kvorum/internal/clock"
	"kvorum/protocol/loss"
)

// auditLossInterval limits how often a flood of audit events writes to the metadata log.
const auditLossInterval = 5 * time.Second

// auditLosses turns the events that the audit log has dropped into losses.
type auditLosses struct {
	mu sync.Mutex
	// noted is the number of dropped events that a ledger covers.
	noted uint64
	// broker is the ledger of a running broker. controller has the losses of a node without one, in memory, until the active controller has recorded them.
	// Either may be nil.
	broker, controller *ledger.Ledger
}

// recordAuditLosses starts to record that the audit log has dropped events. finish records the last drops. The caller must call it after the broker has
// stopped, and while the controller still runs.
func (n *running) recordAuditLosses(ctx context.Context, c *controllerRole, b *brokerRole) (finish func()) {
	if n.cfg.Audit.File == "" && n.cfg.Audit.Topic == "" {
		return func() {}
	}
	a := &n.auditLosses
	if b != nil {
		a.broker = b.Ledger()
		a.broker.OnStop(func() {
			n.noteAuditDrops()
			a.mu.Lock()
			defer a.mu.Unlock()
			a.broker = nil
		})
	}
	if c != nil && a.controller == nil { // The ledger outlives a restart of the roles.
		a.controller = ledger.New(func() error { return nil }, n.options.Logger)
	}
	stopPolling := clock.StartAfter(ctx, 0, func(ctx context.Context) {
		for clock.Sleep(ctx, auditLossInterval) {
			n.noteAuditDrops()
		}
	})
	if c == nil {
		return stopPolling
	}
	stopReporting := clock.StartAfter(ctx, 0, func(ctx context.Context) { a.controller.Run(ctx, c.ctl.SendToActive, clock.System) })
	return func() {
		stopPolling()
		stopReporting()
		n.noteAuditDrops()
		if err := a.controller.HandOver(ctx, c.ctl.SendToActive); err != nil {
			n.options.Logger.Error("audit events were dropped, and no controller has recorded the loss", "error", err)
		}
	}
}

// noteAuditDrops adds a loss to a ledger if events were dropped since the last call that had a ledger.
func (n *running) noteAuditDrops() {
	a := &n.auditLosses
	a.mu.Lock()
	defer a.mu.Unlock()
	if kept, dropped := cmp.Or(a.broker, a.controller), n.trails.Dropped(); kept != nil && dropped > a.noted {
		a.noted = dropped
		kept.Add(loss.OfAuditEvents(n.cfg.ID, time.Now().UnixMilli()))
	}
}
