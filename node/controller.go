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

// drainTime is how long connections may finish what they are at when the
// process is told to stop.
const drainTime = 5 * time.Second

// controllerRole is a node's controller: opened, and not running yet.
type controllerRole struct {
	*running
	slots     *listener.Slots  // of its listeners together
	quotas    *listener.Quotas // the rates of addresses
	sockets   sockets
	address   net.Addr   // of the first listener
	own       netip.Addr // from where this node's broker reaches it
	instance  uint64     // of the controller's identity
	store     *metadatalog.Store
	log       *raft.Host
	migration *run.Runner          // nil unless the cluster leaves ZooKeeper
	expiry    prometheus.Collector // nil where the Raft port has no certificate
	audit     *listener.Audit
	ctl       *quorum.Controller
	serving   chan struct{} // closed when the listeners accept
	// wanted asks for a vote; nil where nobody does so by himself.
	wanted *kmsg.AddRaftVoterRequest
	// rescued is the checkpoint that was written from memory after the metadata log was deleted; nil if there is none.
	rescued atomic.Pointer[string]
	// ahead reads the newest snapshot while raft starts.
	ahead *quorum.ReadAhead
	// certificates are what the listeners with TLS show, by their names.
	certificates map[string]*secure.Server
	logins       map[string]*secure.Logins
}

// openController makes the controller from the ground: its ports, the store of the
// metadata log, raft on it, what leaves ZooKeeper, and the loop that decides. It waits for
// room on the disk. close ends all of it.
func (n *running) openController(ctx context.Context) (_ *controllerRole, err error) {
	if err := beginAnew(n.cfg, n.options.Logger); err != nil {
		return nil, err
	}
	identity, _, err := ReadController(n.cfg)
	if err != nil {
		return nil, err
	}
	raftConfig, err := RaftConfig(n.cfg, n.meta, identity, n.options.Logger)
	if err != nil {
		return nil, err
	}
	autoJoin := identity.Joins && n.cfg.Raft.AutoJoin && !identity.Removed
	raftConfig.Disk, raftConfig.ReplacesLost = n.disk, autoJoin
	if err := n.disk.AwaitRoom(ctx); err != nil {
		return nil, err
	}
	if err := n.refuseSecondQuorum(ctx, identity); err != nil {
		return nil, err
	}
	c := &controllerRole{running: n, instance: identity.Instance, expiry: certificateExpiry(raftConfig.Renewed), serving: make(chan struct{})}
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
	if err := c.openLog(ctx, raftConfig); err != nil {
		return nil, err
	}
	if c.migration, err = openMigration(n.cfg.Migration, n.meta, n.dialer.Dial, n.options.Logger); err != nil {
		return nil, err
	}
	c.audit = listener.NewAudit(n.options.Logger.With("component", "quorum"), n.cfg.Authorizer).To(n.trails, nil)
	cfg, err := c.config(identity)
	if err != nil {
		return nil, err
	}
	cfg.Ahead = c.ahead
	if c.ctl, err = quorum.New(cfg); err != nil {
		return nil, err
	}
	if autoJoin {
		c.wanted = voterRequest(n.meta, cfg.Core.Endpoints)
	}
	return c, nil
}

// ownAddress is from where a connection to an address of this machine comes.
func ownAddress(a net.Addr) netip.Addr {
	if tcp, ok := a.(*net.TCPAddr); ok && !tcp.IP.IsUnspecified() {
		return tcp.AddrPort().Addr().Unmap()
	}
	return netip.AddrFrom4([4]byte{127, 0, 0, 1})
}

// openLog opens the store and starts raft on it.
func (c *controllerRole) openLog(ctx context.Context, cfg raft.Config) (err error) {
	o := metadatalog.Options{Log: cfg.Logger, NoRoom: c.disk.NoRoom}
	if c.store, err = metadatalog.Open(filepath.Join(cfg.Dir, nodedir.StoreDir), o); err != nil {
		return err
	}
	if err := c.checkMark(); err != nil {
		return err
	}
	if c.ahead, err = quorum.BeginToRead(cfg.Dir); err != nil {
		return err
	}
	log, err := raft.New(cfg, c.store)
	if err != nil {
		return err
	}
	if err := log.Start(ctx); ctx.Err() != nil && err != nil {
		return fmt.Errorf("%w: %w", errNotBegun, err)
	} else if err != nil {
		return err
	}
	c.log = log
	return nil
}

// beginAnew lets a controller that its quorum has removed follow it again without a vote, as
// another replica of raft, in the same directory.
func beginAnew(cfg *config.Node, logger *slog.Logger) error {
	dir := filepath.Join(cfg.MetadataLogDir, nodedir.MetadataDir)
	was, err := raft.BeginAnew(dir, func(others map[kafka.NodeID]string) error {
		identity, err := nodedir.ReadIdentity(dir)
		if err != nil {
			return err
		}
		for old := identity.Instance; identity.Instance == old || identity.Instance == 0; {
			identity.Instance = randomSeed()[0]
		}
		identity.Others = others
		identity.Joins, identity.Removed, identity.Voters, identity.Bootstrap, identity.EpochBase = true, true, nil, nil, 0
		return nodedir.WriteIdentity(dir, identity)
	})
	if was {
		logger.Info("this controller was removed from its quorum, and joins it again without a vote", "directory", dir)
	}
	return err
}

// errNotBegun says that a controller was stopped while it waited for the others.
var errNotBegun = errors.New("stopped before this node served")

// errExpelled ends a node whose controller was removed from the quorum. It is run again then.
var errExpelled = errors.New("the quorum has removed this controller")

// untilExpelled calls end when the quorum has removed this controller, unless ctx ends before.
func (c *controllerRole) untilExpelled(ctx context.Context, end context.CancelCauseFunc) {
	select {
	case <-c.log.Removed():
		end(errExpelled)
	case <-ctx.Done():
	}
}

// close ends what openController began, as far as it came; nothing of it may run
// any more.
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

// run runs the controller until ctx ends and, where this one was active and another one
// can be, until that is.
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
	if c.cfg.Broker != nil {
		group.Go(func() error {
			c.keepMark(after)
			return nil
		})
	}
	if c.wanted != nil {
		group.Go(func() error {
			c.askForVote(after)
			return nil
		})
	}
	group.Go(func() error {
		defer end()
		select {
		case <-ctx.Done():
			c.log.HandOver(after)
		case <-after.Done(): // something has failed
		}
		return nil
	})
	return group.Wait()
}

// events are the meter's, and the controller hears of connections that end.
func (c *controllerRole) events() listener.Events {
	events := c.meter.Events()
	counted := events.Closed
	events.Closed = func(p listener.Peer, why listener.Reason) {
		counted(p, why)
		c.ctl.ConnectionClosed(p, why)
	}
	return events
}

// serve serves the controller listeners until ctx ends.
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
			if l.SASL != nil && c.ctl.AwaitLog(ctx) { // it has the users
				accepting.Serve(ctx)
			}
			<-ctx.Done()
			drain, stop := context.WithTimeout(context.WithoutCancel(ctx), drainTime)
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

// listen gives a socket that is bound to its listener.
func (c *controllerRole) listen(ctx context.Context, l *config.Listener, handlers *protocol.Handlers[listener.Handler]) (*listener.Listener, error) {
	most := listener.MostConnections(vfs.DescriptorLimit(), len(c.cfg.Listeners))
	limits := config.Layers{Static: c.cfg.Static}.Limits(l.Name)
	return listener.New(ctx, listener.Config{
		Name: l.Name, Addr: l.Bind.String(), Listen: c.sockets.take(l.Name), TLS: c.tls(l.Name), Authenticate: c.authenticate(l.Name),
		Handlers: handlers, Features: c.ctl.Features, Budget: c.budget, Slots: c.slots, Quotas: c.quotas,
		MaxConnections: min(limits.Max, most), MaxConnectionRate: limits.Rate, IdleTimeout: max(0, c.cfg.Connections.MaxIdle),
		MaxRequestBytes: c.cfg.MaxRequestBytes, MaxLoginBytes: l.SASL.Message(), SlowRequest: c.cfg.SlowRequest,
		Events: c.events(), Audit: c.audit, Log: c.options.Logger,
	})
}
