// Package node runs one node of a cluster in this process: a controller, a broker, or a combined node, as configured by server.properties. It wires
// the other packages together for the command line and for tests that need a whole node. It is the only package that imports both quorum and broker.
//
// Run binds the HTTP listener and opens the disk space monitor. openController and openBroker then create the roles, in that order, because a
// combined node's broker depends on its controller. runRoles runs the roles and determines the shutdown order.
package node

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"kvorum/broker"
	"kvorum/config"
	"kvorum/internal/diskspace"
	"kvorum/internal/loglimit"
	"kvorum/listener"
	"kvorum/listener/auditfile"
	"kvorum/listener/meter"
	"kvorum/metadatalog/nodedir"
	"kvorum/security/link"
	_ "kvorum/security/mskiam" // A mirror can authenticate to its source with AWS IAM.
)

// Options configures how a node runs.
type Options struct {
	Logger *slog.Logger
	// LogFailure returns the reason that Logger cannot write its output, or nil. It must not block, and may be nil.
	LogFailure func() error
	// Ready is called once, when the node starts serving: clients if it has a broker, and brokers if it is a controller-only node. It may be nil.
	Ready func(Serving)
	// ShutdownTimeout limits a broker's controlled shutdown. Zero means Apache Kafka's default of 5 minutes.
	ShutdownTimeout time.Duration
	// Intercept intercepts the broker's requests so that tests can inject failures (see listener.Config). It does not apply to controller listeners.
	Intercept listener.Interceptor
	// Console creates the console for kvorum.console.enable. It is called on the first page request, and again if the way in which the console connects
	// to the brokers changes. If it is nil, there is no console.
	Console func(*ConsoleAccess) (Console, error)
}

// Serving holds the addresses on which a node serves.
type Serving struct {
	ClusterID string
	// Client is the address of the broker's first listener. It is nil on a controller-only node, and on a combined node that runs only its
	// controller because its broker was decommissioned.
	Client net.Addr
	// Controller is the address of the first controller listener on a combined node. It is nil on other nodes.
	Controller net.Addr
	// HTTP is the address of kvorum.metrics.listener, or nil if that is not set.
	HTTP net.Addr
}

// running holds the state that a node's roles share.
type running struct {
	cfg         *config.Node
	options     Options
	meta        *nodedir.MetaProperties
	disk        *diskspace.Disk  // the metadata log's disk
	budget      *listener.Budget // memory budget for requests
	meter       *meter.Meter     // request metrics of all listeners
	web         *web             // nil if there is no HTTP listener
	dialer      *link.Dialer     // dials other nodes
	trails      auditfile.Trails // audit log destinations
	auditLosses auditLosses      // the events that the trails have dropped
	topicWriter *auditTopic      // writer for the audit topic, if one is configured

	authorizer *authorizer // nil if authorization is disabled

	integrity       *integrity
	dependencies    dependencies
	monitoredBroker atomic.Pointer[broker.Broker] // nil if the node runs no broker
}

// Run runs the node until ctx is canceled. The node's directories must be formatted.
func Run(ctx context.Context, cfg *config.Node, o Options) error {
	o.Logger = loglimit.New(o.Logger)
	if err := nodedir.CheckMetadataLogDir(cfg.MetadataLogDir, cfg.LogDirs); err != nil {
		return err
	}
	meta, err := checkDirectories(cfg)
	if err != nil {
		return err
	}
	dialer, err := link.NewDialer(cfg.Peers, o.Logger)
	if err != nil {
		return err
	}
	port, keys, err := bindHTTP(ctx, cfg, o.Logger)
	if err != nil {
		return err
	}
	if port != nil {
		defer func() { _ = port.Close() }() // in case startup fails before the server takes over the port
	}
	disk, err := openDisk(cfg, o.Logger)
	if err != nil {
		return err
	}
	reclaimDiskSpace(cfg, disk, o.Logger)
	n := &running{cfg: cfg, options: o, meta: meta, disk: disk, budget: budgetOf(&cfg.Connections), meter: meter.New(), dialer: dialer}
	n.monitorIntegrity()
	defer n.openTrails()()
	defer n.monitorDependencies(ctx, keys)()
	n.authorizer = newAuthorizer(cfg)
	warnIfPeersUnauthorized(cfg, o.Logger)
	if port != nil {
		sources := statusSources{node: cfg.ID, disk: disk, meter: n.meter, trails: n.trails, integrity: n.integrity, problems: n.dependencyProblems, logger: o.Logger}
		n.web = serveHTTP(port, keys, sources, newConsolePort(cfg, &o, keys, func() RequestStats { return requestStats(n.meter) }))
		defer n.web.close()
	}
	for {
		once, end := context.WithCancelCause(ctx)
		err := runUnlessStalled(once, disk, closeTimeout(cfg), func(ctx context.Context) error { return n.runAndRepair(ctx, end) })
		end(nil)
		if errors.Is(err, errStoppedDuringStartup) && ctx.Err() != nil {
			o.Logger.Warn(err.Error())
			return nil
		}
		switch cause := context.Cause(once); {
		case err != nil || ctx.Err() != nil:
			return err
		case errors.Is(cause, errRemovedFromQuorum):
			o.Logger.Warn("this controller was removed from the quorum, restarting the node as an observer")
		case !errors.Is(cause, nodedir.ErrCorrupt):
			return nil
		}
		n.options.Ready = nil // Ready is called only once
	}
}

// budgetOf returns the memory budget for requests (queued.max.request.bytes).
func budgetOf(own *config.Connections) *listener.Budget {
	if own.MaxQueuedRequestBytes >= 0 {
		return listener.NewBudget(own.MaxQueuedRequestBytes)
	}
	return listener.NewBudget(listener.DefaultBudget)
}

// run opens the node's roles and runs them until ctx is canceled. It calls end if the roles must restart.
func (n *running) run(ctx context.Context, end context.CancelCauseFunc) (err error) {
	var c *controllerRole // nil on a broker-only node
	if n.cfg.Controller {
		if c, err = n.openController(ctx); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, c.close()) }()
		watching, stop := context.WithCancel(ctx)
		watched := make(chan struct{})
		go func() {
			defer close(watched)
			c.watchRemoval(watching, end)
		}()
		defer func() {
			stop()
			<-watched
		}()
	}
	var b *brokerRole // nil on a controller-only node
	if n.cfg.Broker != nil {
		if b, err = n.openBroker(ctx, c); err != nil {
			return err
		}
	}
	defer n.watchMetadata(ctx, c, end)()
	defer n.monitorOwnPasswords(c, b)()
	return n.runRoles(ctx, c, b)
}

// runRoles runs the roles until ctx is canceled or a component fails. The broker stops first, because its controlled shutdown needs the controllers.
// Everything else stops after it.
func (n *running) runRoles(ctx context.Context, c *controllerRole, b *brokerRole) error {
	after, end := context.WithCancel(context.WithoutCancel(ctx))
	defer end()
	group, after := errgroup.WithContext(after)
	n.web.show(c, b) // before Ready, whose caller may query the HTTP listener immediately
	n.topicWriter.follow(c, b)
	group.Go(func() error { return n.watchPeers(after, c) })
	group.Go(func() error { return n.checkControllerReleases(after, c) })
	if c != nil {
		group.Go(func() error { return c.run(after) })
	}
	if c != nil && b != nil {
		group.Go(func() error { return b.source.Run(after) })
	}
	group.Go(func() error { return n.web.watch(after) })
	group.Go(func() error {
		n.announce(after, c, b)
		return nil
	})
	group.Go(func() error {
		defer end()
		defer n.recordAuditLosses(after, c, b)()
		first, cancel := context.WithCancel(ctx)
		defer context.AfterFunc(after, cancel)() // another goroutine failed
		defer cancel()
		if b != nil {
			err := b.Run(first)
			if c == nil || !errors.Is(err, broker.ErrDecommissioned) {
				return err
			}
			// The quorum may depend on this voter.
			n.options.Logger.Warn("the broker cannot start, continuing as a controller only", "error", err)
			n.forgetBroker()
			n.web.show(c, nil)
			n.announce(first, c, nil)
		}
		<-first.Done()
		return nil
	})
	return group.Wait()
}

// announce calls Options.Ready when the node starts serving.
func (n *running) announce(ctx context.Context, c *controllerRole, b *brokerRole) {
	s := Serving{ClusterID: n.meta.ClusterID}
	if n.web != nil {
		s.HTTP = n.web.port.Addr()
	}
	var serving <-chan struct{}
	switch {
	case b == nil:
		serving = c.serving
	case c != nil:
		s.Controller = c.address
		fallthrough
	default:
		serving, s.Client = b.serving, b.Addr(n.cfg.Broker.Listeners[0].Name)
	}
	select {
	case <-serving:
	case <-ctx.Done():
		select {
		case <-serving: // the node started serving just as it was stopped
		default:
			return
		}
	}
	if n.options.Ready != nil {
		n.options.Ready(s)
	}
}
