package broker

import (
	"kvorum/broker/faults"
	faultscore "kvorum/broker/faults/core"
	"kvorum/broker/redirect"
	redirectcore "kvorum/broker/redirect/core"
	"kvorum/internal/kafka"
	"kvorum/listener"
)

// newRedirector returns the component that sends clients to other brokers while this broker is isolated or has a stalled disk.
func (b *Broker) newRedirector() *redirect.Redirector {
	own := b.cfg.Node.Broker
	return redirect.New(redirect.Config{
		Self: kafka.BrokerID(b.cfg.Node.ID), Grace: max(own.UnreachableTimeout, 2*own.Fetch.MaxWait), Listener: own.InterBrokerListener().Name, Logger: b.logger,
		Observe: func() redirectcore.Observation {
			o := redirectcore.Observation{Image: b.visible.Load(), DiskStalled: b.diskFaults().Stalled, LeaseExpired: b.replicas.LeaseExpired()}
			for _, p := range b.faults.Unreachable() {
				o.Unreachable = append(o.Unreachable, p.Broker)
			}
			return o
		},
		Unpark: func(id kafka.BrokerID) { b.replicas.Unpark(faultscore.Link{Peer: id, Direction: faultscore.Inbound}) },
		FailPending: func(s *redirect.State, diskStalled bool) {
			for _, l := range b.listeners {
				l.Abort(func(r *listener.Request) listener.Disposition { return b.handlers.Disposition(s, r) }, diskStalled)
			}
		},
		Dial: b.cfg.brokerDialer("redirect"),
	})
}

// faultObserver also passes the fault monitor's conclusions to the redirector.
type faultObserver struct {
	faults.Observer
	redirector *redirect.Redirector
}

// SetStoppedPeers implements faults.Observer. The monitor also calls it when the unreachable peers change.
func (o faultObserver) SetStoppedPeers(stopped []kafka.BrokerID) {
	o.Observer.SetStoppedPeers(stopped)
	o.redirector.PeersChanged(stopped)
}
