package node

import (
	"context"
	"net/netip"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker"
	"kvorum/broker/controllers"
	"kvorum/protocol"
	"kvorum/quorum"
)

// brokerRole is a node's broker. When it is created, its ports are bound but it is not serving yet.
type brokerRole struct {
	*broker.Broker
	source  *quorum.Source // metadata from the node's own controller; nil on a broker-only node
	serving chan struct{}  // closed when the broker starts serving clients
}

// openBroker creates the broker. On a combined node the broker gets its metadata from the local controller c. If c is nil the broker fetches the
// metadata log, so openBroker first waits for free disk space.
func (n *running) openBroker(ctx context.Context, c *controllerRole) (*brokerRole, error) {
	serving := make(chan struct{})
	cfg := broker.Config{
		Node: n.cfg, ClusterID: n.meta.ClusterID, Dialer: n.dialer, Budget: n.budget, Events: n.meter.Events(),
		Disk: n.disk, ShutdownTimeout: n.options.ShutdownTimeout, Intercept: n.options.Intercept, Trail: n.trails,
		Ready: func() { close(serving) }, Logger: n.options.Logger, NodeProblems: n.dependencyProblems,
		CheckMetadata: n.integrity.check, MetadataFailed: n.integrity.storeFailed,
	}
	if n.authorizer != nil {
		cfg.Authorizer = n.authorizer
	}
	var source *quorum.Source
	if c == nil {
		if err := n.disk.WaitForSpace(ctx); err != nil {
			return nil, err
		}
	} else {
		source = quorum.NewSource(c.ctl, n.cfg.Broker.ServeWithoutQuorum, c.log.Alone)
		cfg.Controller, cfg.NodeProblems, cfg.MetadataLog = c.handleForwarded, c.Problems, c.store
		cfg.Source, cfg.Confirmed, cfg.Finder, cfg.KRaftVersion = source, source.Confirmed(), localFinder{c.ctl}, c.ctl.KRaftVersion
		cfg.KeepMark = c.keepMark
	}
	b, err := broker.New(ctx, cfg)
	if err != nil {
		return nil, err
	}
	if c != nil {
		c.ctl.ObserveContact(b.RecordControllerContact)
	}
	n.monitorBroker(b)
	return &brokerRole{Broker: b, source: source, serving: serving}, nil
}

// handleForwarded handles a client request that this node's broker forwards.
func (c *controllerRole) handleForwarded(ctx context.Context, principal protocol.Principal, from netip.Addr, r *protocol.Request) kmsg.Response {
	return c.ctl.Forwarded(ctx, principal, from, c.own, r)
}

// localFinder finds the active controller through the controller in the same process.
type localFinder struct{ ctl *quorum.Controller }

// Leader implements controllers.Finder. It returns the leader that Raft reports to the local controller.
func (p localFinder) Leader(ctx context.Context) (controllers.Leader, error) {
	id, epoch, address, err := p.ctl.WaitLeader(ctx)
	return controllers.Leader{ID: id, Epoch: epoch, Address: address}, err
}

// Stale implements controllers.Finder. It does nothing, because Raft keeps the leader up to date.
func (localFinder) Stale(controllers.Leader) {}
