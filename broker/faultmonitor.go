package broker

import (
	"context"
	"slices"
	"time"

	"kvorum/broker/controllers"
	"kvorum/broker/faults"
	faultscore "kvorum/broker/faults/core"
	"kvorum/config"
	"kvorum/internal/kafka"
)

// newFaultMonitor returns the monitor of this broker's peers and disks. It reports to the bootstrap controllers and to the active controller, which may
// have joined the quorum later.
func (b *Broker) newFaultMonitor(bootstrap []kafka.Endpoint, finder controllers.Finder) *faults.Monitor {
	own := b.cfg.Node.Broker
	return faults.New(faults.Config{
		Config: faultscore.Config{
			Self: kafka.BrokerID(b.cfg.Node.ID), TimeoutMs: own.UnreachableTimeout.Milliseconds(), FetchWaitMs: own.Fetch.MaxWait.Milliseconds(),
		},
		Listener: own.InterBrokerListener().Name, BrokerEpoch: b.registrar.Epoch, Link: b.toControllers(), Logger: b.logger,
		MinISR: func() int { return int(b.layers.Load().Number("min.insync.replicas")) },
		Disks:  b.diskFaults,
		Controllers: func(ctx context.Context) []kafka.Endpoint {
			ctx, cancel := context.WithCancel(ctx)
			cancel() // the finder then returns only a leader that it already knows
			if active, err := finder.Leader(ctx); err == nil {
				return append(slices.Clone(bootstrap), active.Address)
			}
			return bootstrap
		},
	})
}

// leaseDuration returns the length of the broker's lease for acks=1 writes, or 0 if they need no lease.
func leaseDuration(own *config.Broker) time.Duration {
	if own.AcksOneWithoutQuorum {
		return 0
	}
	return own.UnreachableTimeout
}

// RecordControllerContact records that the active controller's log ended at end when it responded to a request that was sent at the given time. This
// renews the broker's lease for acks=1 writes. It is safe for concurrent use and does not block.
func (b *Broker) RecordControllerContact(sent time.Time, end kafka.Offset) {
	b.replicas.RecordControllerContact(sent, end)
}

var faultMetrics = []metric[*Broker]{
	gauge("kvorum_broker_unreachable_brokers", "Leaders and followers that this broker cannot reach and that are not fenced.",
		func(b *Broker) int { return len(b.faults.Unreachable()) }),
	gauge("kvorum_broker_parked_peers", "Leaders and followers with which all replica fetches are parked, because the shared partitions are idle.",
		func(b *Broker) int { return b.faults.ParkedPeers() }),
	gauge("kvorum_broker_redirecting_clients", "1 if the broker sends clients to other brokers because it is isolated or has a stalled disk, otherwise 0.",
		func(b *Broker) int { return flag(b.redirector.State() != nil) }),
	gauge("kvorum_broker_lease_expired", "1 if the broker's metadata may be stale, so that acks=1 writes wait for the in-sync followers, otherwise 0.",
		func(b *Broker) int { return flag(b.replicas.LeaseExpired()) }),
}
