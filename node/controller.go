package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/listener"
	"kvorum/listener/quota"
	"kvorum/listener/secure"
	"kvorum/metadatalog"
	"kvorum/metadatalog/nodedir"
	"kvorum/migration/run"
	"kvorum/protocol"
	"kvorum/quorum"
	"kvorum/quorum/raft"
)

// drainTimeout is how long connections have to finish their in-flight requests during shutdown.
const drainTimeout = 5 * time.Second

// controllerRole is a node's controller. openController creates it, and run starts it.
type controllerRole struct {
	*running
	slots     *listener.Slots  // connection slots shared by all controller listeners
	quotas    *listener.Quotas // per-IP connection rate quotas
	sockets   sockets
	address   net.Addr   // address of the first listener
	own       netip.Addr // source address of requests from this node's broker
	instance  uint64     // from the controller's identity file
	store     *metadatalog.Store
	log       *raft.Host
	migration *run.Runner          // nil unless the cluster is migrating from ZooKeeper
	expiry    prometheus.Collector // nil if the Raft listener has no certificate
	audit     *listener.Audit
	ctl       *quorum.Controller
	serving   chan struct{} // closed when the listeners accept connections
	// addVoter is the request that adds this controller as a voter. It is nil unless auto-join applies.
	addVoter *kmsg.AddRaftVoterRequest
	// rescued is the path of the checkpoint that was written from memory after the metadata log was deleted, or nil if there is none.
	rescued atomic.Pointer[string]
	// ahead reads the latest snapshot while Raft starts.
	ahead *quorum.ReadAhead
	// certificates holds the TLS state of the TLS listeners, by listener name.
	certificates map[string]*secure.Server
	logins       map[string]*secure.Logins
}

// openController builds the controller from the bottom up: its ports, the metadata log store, Raft, the ZooKeeper migration, and the event loop. It
// first waits for free disk space. Call close to release everything.
func (n *running) openController(ctx context.Context) (_ *controllerRole, err error) {
	if err := rejoinIfRemoved(n.cfg, n.options.Logger); err != nil {
		return nil, err
	}
	identity, err := readIdentity(n.cfg)
	if err != nil {
		return nil, err
	}
	raftConfig, raftFiles, err := raftConfigWithFiles(n.cfg, n.meta, identity, n.options.Logger)
	if err != nil {
		return nil, err
	}
	autoJoin := identity.Joins && n.cfg.Raft.AutoJoin && !identity.Removed
	raftConfig.Disk, raftConfig.OnFailure = n.disk, n.integrity.fail
	raftConfig.IfVoterExists = successionOf(identity, autoJoin)
	raftConfig.VerifyCheckpoint = n.integrity.checkCheckpoint
	if err := n.disk.WaitForSpace(ctx); err != nil {
		return nil, err
	}
	if err := n.rejectSecondQuorum(ctx, identity); err != nil {
		return nil, err
	}
	c := &controllerRole{running: n, instance: identity.Instance, serving: make(chan struct{})}
	if raftFiles != nil {
		c.expiry = raftFiles.expiryMetric()
		n.dependencies.poll("Raft certificates", raftFiles.check(n.cfg.ID))
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, c.close())
		}
	}()
	if err := c.openCertificates(); err != nil {
		return nil, err
	}
	if c.slots, err = listener.SlotsOf(ctx, &n.cfg.Connections); err != nil {
		return nil, err
	}
	if c.sockets, err = bindSockets(ctx, n.cfg.Listeners); err != nil {
		return nil, err
	}
	c.address = c.sockets[n.cfg.Listeners[0].Name].Addr()
	c.own = ownAddress(c.address)
	if err := c.openLog(ctx, raftConfig); errors.Is(err, raft.ErrSuperseded) {
		return nil, recordSuperseded(n.cfg, err)
	} else if err != nil {
		return nil, err
	}
	if c.migration, err = openMigration(n.cfg.Migration, n.meta, n.dialer.Dial, n.options.Logger); err != nil {
		return nil, err
	}
	c.audit = listener.NewAudit(n.options.Logger.With("component", "quorum"), n.cfg.Authorizer).WithTrail(n.trails, nil)
	cfg, err := c.config(identity)
	if err != nil {
		return nil, err
	}
	cfg.Ahead = c.ahead
	if c.ctl, err = quorum.New(cfg); err != nil {
		return nil, err
	}
	c.ctl.RelayProblems(c.relayedProblems)
	if autoJoin {
		c.addVoter = voterRequest(n.meta, cfg.Core.Endpoints)
	}
	return c, nil
}

// ownAddress returns the source address of a local connection to a.
func ownAddress(a net.Addr) netip.Addr {
	if tcp, ok := a.(*net.TCPAddr); ok && !tcp.IP.IsUnspecified() {
		return tcp.AddrPort().Addr().Unmap()
	}
	return netip.AddrFrom4([4]byte{127, 0, 0, 1})
}

// openLog opens the metadata log store and starts Raft on it.
func (c *controllerRole) openLog(ctx context.Context, cfg raft.Config) (err error) {
	o := metadatalog.Options{Log: cfg.Logger, WaitForSpace: c.disk.WaitToRetry, Verify: true, OnFailure: c.integrity.storeFailed}
	if c.store, err = metadatalog.Open(filepath.Join(cfg.Dir, nodedir.StoreDir), o); err != nil {
		return err
	}
	if err := c.checkMark(c.readMark(c.instance).Offset, c.store.EndOffset()); err != nil {
		return err
	}
	if c.ahead, err = quorum.StartReadAhead(cfg.Dir); err != nil {
		return err
	}
	log, err := raft.New(cfg, c.store)
	if err != nil {
		return err
	}
	if err := log.Start(ctx); ctx.Err() != nil && err != nil {
		return fmt.Errorf("%w: %w", errStoppedDuringStartup, err)
	} else if err != nil {
		return err
	}
	c.log = log
	return nil
}

// rejoinIfRemoved resets a controller that was removed from the quorum, so that it rejoins as an observer. It keeps its directory but becomes a new
// Raft replica.
func rejoinIfRemoved(cfg *config.Node, logger *slog.Logger) error {
	dir := filepath.Join(cfg.MetadataLogDir, nodedir.MetadataDir)
	was, err := raft.ResetRemoved(dir, func(others map[kafka.NodeID]string) error {
		identity, err := nodedir.ReadIdentity(dir)
		if err != nil {
			return err
		}
		identity.Instance = newInstance(identity.Instance)
		identity.Others = others
		identity.Superseded = false
		identity.Joins, identity.Removed, identity.Voters, identity.Bootstrap, identity.EpochBase = true, true, nil, nil, 0
		return nodedir.WriteIdentity(dir, identity)
	})
	if was {
		logger.Info("this controller was removed from the quorum, rejoining as an observer", "directory", dir)
	}
	return err
}

// newInstance returns a random formatting instance that differs from old.
func newInstance(old uint64) uint64 {
	for {
		if instance := randomSeed()[0]; instance != 0 && instance != old {
			return instance
		}
	}
}

// errStoppedDuringStartup reports that a controller was stopped while it was waiting for the other controllers.
var errStoppedDuringStartup = errors.New("node stopped before it finished starting")

// errRemovedFromQuorum stops a node whose controller was removed from the quorum. Run then restarts the node.
var errRemovedFromQuorum = errors.New("this controller was removed from the quorum")

// watchRemoval calls end if this controller is removed from the quorum before ctx is canceled.
func (c *controllerRole) watchRemoval(ctx context.Context, end context.CancelCauseFunc) {
	select {
	case <-c.log.Removed():
		end(errRemovedFromQuorum)
	case <-ctx.Done():
	}
}

// close releases whatever openController has opened, even after a partial failure. The controller must not be running.
func (c *controllerRole) close() error {
	if c.migration != nil {
		c.migration.Close()
	}
	if c.log != nil {
		c.log.Close()
	}
	if c.ahead != nil {
		c.ahead.Wait()
	}
	var err error
	if c.store != nil {
		err = c.store.Close()
	}
	return errors.Join(err, c.sockets.close())
}

// run runs the controller until ctx is canceled. If it is the active controller and another one can take over, run returns only after the leadership
// transfer.
func (c *controllerRole) run(ctx context.Context) error {
	after, end := context.WithCancel(context.WithoutCancel(ctx))
	defer end()
	group, after := errgroup.WithContext(after)
	group.Go(func() error { return c.ctl.Run(after) })
	group.Go(func() error { return c.serve(after) })
	group.Go(func() error {
		c.rescueMetadata(after)
		return nil
	})
	group.Go(func() error {
		select {
		case err := <-c.log.Diverged():
			return err
		case <-after.Done():
			return nil
		}
	})
	if c.addVoter != nil {
		group.Go(func() error {
			c.autoJoinQuorum(after)
			return nil
		})
	}
	group.Go(func() error {
		defer end()
		select {
		case <-ctx.Done():
			c.log.HandOver(after)
		case <-after.Done(): // another goroutine failed
		}
		return nil
	})
	return group.Wait()
}

// events returns the meter's listener callbacks, extended to notify the controller of closed connections.
func (c *controllerRole) events() listener.Events {
	events := c.meter.Events()
	counted := events.Closed
	events.Closed = func(p listener.Peer, why listener.Reason) {
		counted(p, why)
		c.ctl.ConnectionClosed(p, why)
	}
	return events
}

// serve serves the controller listeners until ctx is canceled.
func (c *controllerRole) serve(ctx context.Context) error {
	handlers := c.ctl.Handlers()
	group, ctx := errgroup.WithContext(ctx)
	c.quotas = listener.NewQuotas(quota.Window(c.cfg.Quotas))
	group.Go(func() error {
		c.limitAddresses(ctx)
		return nil
	})
	for i := range c.cfg.Listeners {
		l := &c.cfg.Listeners[i]
		accepting, err := c.listen(ctx, l, handlers)
		if err != nil {
			return fmt.Errorf("listen on %s for %s: %w", l.Bind, l.Name, err)
		}
		if l.SASL == nil {
			accepting.Serve(ctx)
		}
		group.Go(func() error {
			if l.SASL != nil && c.ctl.AwaitLog(ctx) { // the metadata log holds the user credentials
				accepting.Serve(ctx)
			}
			<-ctx.Done()
			drain, stop := context.WithTimeout(context.WithoutCancel(ctx), drainTimeout)
			defer stop()
			return accepting.Close(drain)
		})
	}
	for _, certificate := range c.certificates {
		group.Go(func() error {
			certificate.Watch(ctx)
			return nil
		})
	}
	for _, logins := range c.logins {
		group.Go(func() error {
			logins.Watch(ctx)
			return nil
		})
	}
	close(c.serving)
	return group.Wait()
}

// listen creates the listener for l on its already bound socket.
func (c *controllerRole) listen(ctx context.Context, l *config.Listener, handlers *protocol.Handlers[listener.Handler]) (*listener.Listener, error) {
	maximum := listener.ConnectionLimit(vfs.DescriptorLimit(), len(c.cfg.Listeners))
	limits := config.Layers{Static: c.cfg.Static}.Limits(l.Name)
	return listener.New(ctx, listener.Config{
		Name: l.Name, Addr: l.Bind.String(), Listen: c.sockets.take(l.Name), TLS: c.tls(l.Name), Authenticate: c.authenticate(l.Name),
		Handlers: handlers, Features: c.ctl.Features, Budget: c.budget, Slots: c.slots, Quotas: c.quotas,
		MaxConnections: min(limits.Max, maximum), MaxConnectionRate: limits.Rate, IdleTimeout: max(0, c.cfg.Connections.MaxIdle),
		MaxRequestBytes: c.cfg.MaxRequestBytes, MaxLoginBytes: l.SASL.Message(), SlowRequest: c.cfg.SlowRequest,
		PasswordGrace: l.SASL.Grace(), IsNode: c.isNode, Events: c.events(), Audit: c.audit, Log: c.options.Logger,
	})
}
