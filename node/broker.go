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

// brokerRole is a node's broker: its ports are taken, and nothing is served yet.
type brokerRole struct {
	*broker.Broker
	source  *quorum.Source // the images of the node's own controller; nil without one
	serving chan struct{}  // closed when the broker serves its clients
}

// openBroker makes the broker. It takes its metadata from the controller c of the same
// node; where that is nil, it fetches the metadata log, when there is room on the disk.
func (n *running) openBroker(ctx context.Context, c *controllerRole) (*brokerRole, error) {
	serving := make(chan struct{})
	cfg := broker.Config{
		Node: n.cfg, ClusterID: n.meta.ClusterID, Dialer: n.dialer, Budget: n.budget, Events: n.meter.Events(),
		Disk: n.disk, ShutdownTimeout: n.options.ShutdownTimeout, Intercept: n.options.Intercept, Trail: n.trails,
		Ready: func() { close(serving) }, Logger: n.options.Logger,
	}
	if n.authorizer != nil {
		cfg.Authorizer = n.authorizer
	}
	var source *quorum.Source
	if c == nil {
		if err := n.disk.AwaitRoom(ctx); err != nil {
			return nil, err
		}
	} else {
		source = quorum.NewSource(c.ctl, n.cfg.Broker.ServeWithoutQuorum, c.log.Alone)
		cfg.Controller, cfg.ControllerProblems = c.asked, c.Problems
		cfg.Source, cfg.Confirmed, cfg.Finder, cfg.KRaftVersion = source, source.Confirmed(), inProcess{c.ctl}, c.ctl.KRaftVersion
	}
	b, err := broker.New(ctx, cfg)
	if err != nil {
		return nil, err
	}
	return &brokerRole{Broker: b, source: source, serving: serving}, nil
}

// asked answers a request of a client of this node's broker.
func (c *controllerRole) asked(ctx context.Context, who protocol.Principal, from netip.Addr, r *protocol.Request) kmsg.Response {
	return c.ctl.Forwarded(ctx, who, from, c.own, r)
}

// inProcess tells a broker of the controller in the same process.
type inProcess struct{ ctl *quorum.Controller }

// Leader implements controllers.Finder: raft tells the controller who leads.
func (p inProcess) Leader(ctx context.Context) (controllers.Leader, error) {
	id, epoch, address, err := p.ctl.WaitLeader(ctx)
	return controllers.Leader{ID: id, Epoch: epoch, Address: address}, err
}

// Stale implements controllers.Finder: what raft says changes by itself.
func (inProcess) Stale(controllers.Leader) {}
