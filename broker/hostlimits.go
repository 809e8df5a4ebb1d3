package broker

import (
	"context"
	"log/slog"
	"maps"

	"kvorum/broker/internal/loop"
	"kvorum/listener"
)

// hostLimits applies the per-host connection limits (max.connections.per.ip.overrides). It resolves host names in its own goroutine, so that slow DNS
// does not block the goroutine that applies metadata.
type hostLimits struct {
	slots   *listener.Slots
	logger  *slog.Logger
	pending loop.Mailbox[map[string]int]
	current map[string]int // the limits in effect; owned by run once it has started
}

// newHostLimits returns a hostLimits. hosts must be the limits that slots already enforces.
func newHostLimits(slots *listener.Slots, hosts map[string]int, logger *slog.Logger) *hostLimits {
	return &hostLimits{slots: slots, logger: logger, pending: loop.NewMailbox[map[string]int](), current: hosts}
}

// update changes the limits asynchronously. It must not be called concurrently.
func (h *hostLimits) update(hosts map[string]int) { h.pending.Put(hosts) }

// run applies pending limits until ctx is canceled. If a host name cannot be resolved, the previous limits stay in effect until the configs change
// again.
func (h *hostLimits) run(ctx context.Context) {
	for {
		select {
		case hosts := <-h.pending:
			if maps.Equal(hosts, h.current) {
				continue
			}
			if addresses, err := listener.Addresses(ctx, hosts); err == nil {
				h.slots.SetAddresses(addresses)
				h.current = hosts
			} else if ctx.Err() == nil {
				h.logger.Error("keeping the previous per-host connection limits; set them again when every host name resolves", "error", err)
			}
		case <-ctx.Done():
			return
		}
	}
}
