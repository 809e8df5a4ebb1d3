package broker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"time"

	"kvorum/broker/controllers"
	"kvorum/broker/handler"
	"kvorum/broker/lifecycle"
	"kvorum/broker/lifecycle/core"
	"kvorum/broker/metadata"
	metacore "kvorum/broker/metadata/core"
	"kvorum/config"
	"kvorum/internal/diskspace"
	"kvorum/internal/problem"
	"kvorum/listener"
	"kvorum/metadatalog/loader"
	"kvorum/protocol/link"
)

// Config is what a broker is made of.
type Config struct {
	// Node is the configuration; its Broker is not nil.
	Node      *config.Node
	ClusterID string
	// Source is where a combined node's images come from: its own controller. Nil
	// for a broker alone, which fetches the metadata log.
	Source loader.Source
	// Confirmed is closed when the images of Source hold everything that was committed
	// before. It is set where Source is.
	Confirmed <-chan struct{}
	// KRaftVersion is the quorum's kraft.version, which is not in the images. It is
	// set where Source is: a broker alone reads it in the log.
	KRaftVersion func() int16
	// Disk is that of the node's metadata log. Its owner runs it until the broker has
	// gone. Log directories on the same disk share it.
	Disk *diskspace.Disk
	// Controller is the node's own, which takes the requests of clients while it is active;
	// nil where there is none.
	Controller controllers.Own
	// ControllerProblems returns the problems of the node's own controller; nil if the node has none.
	ControllerProblems func() []problem.Problem
	// Finder knows the active controller. Nil asks those that Node names.
	Finder controllers.Finder
	// Authorizer decides what clients may do; nil: everything.
	Authorizer handler.Authorizer
	// Budget bounds the requests in memory; a combined node has one for all its
	// listeners.
	Budget *listener.Budget
	// Dialer connects to controllers and to other brokers.
	Dialer *link.Dialer
	// Events are told what the listeners serve.
	Events listener.Events
	// Intercept is that of the listeners: listener.Config.
	Intercept listener.Interceptor
	// Trail takes audit events besides the log; may be nil.
	Trail listener.AuditTrail
	// Listen binds; nil is TCP.
	Listen func(ctx context.Context, network, address string) (net.Listener, error)
	// ShutdownTimeout bounds the controlled shutdown; 0 is DefaultShutdownTimeout.
	ShutdownTimeout time.Duration
	// Ready is called once, when the broker serves its clients; may be nil.
	Ready  func()
	Logger *slog.Logger
}

// New takes the ports of a broker; nothing is served and nobody is told before
// Run. The caller must Run it, or its sockets stay open.
func New(ctx context.Context, cfg Config) (*Broker, error) {
	if cfg.Node.Broker == nil {
		panic("broker: New for a node without the role of a broker")
	}
	if cfg.ShutdownTimeout == 0 {
		cfg.ShutdownTimeout = DefaultShutdownTimeout
	}
	b := &Broker{
		cfg: cfg, logger: cfg.Logger.With("component", "broker"), began: time.Now(), visible: metadata.NewVisible(), failed: make(chan error, 1),
	}
	if err := b.assemble(ctx); err != nil {
		return nil, errors.Join(err, b.closeAll(ctx))
	}
	return b, nil
}

// assemble makes the parts of a broker, each of those before it. logOwner says where that
// cannot be.
func (b *Broker) assemble(ctx context.Context) error {
	quorum := metacore.QuorumOf(b.cfg.Node)
	finder, fetching := b.cfg.Finder, metadata.Config{Quorum: quorum, Learned: func(controllers.Leader) {}}
	var discovery *controllers.Discovery
	if finder == nil {
		discovery = controllers.NewDiscovery(b.cfg.ClusterID, b.toControllers(), quorum)
		// What is heard with the metadata log helps other requests.
		finder, fetching.Learned, fetching.Successor = discovery, discovery.Learned, discovery.Successor
	}
	b.reach(finder)
	b.openDisks() // before anything is written: a full disk gives up its reserve for the start
	if err := b.openMetadata(fetching); err != nil {
		return err
	}
	if discovery != nil && b.fetcher != nil {
		discovery.Refuse(b.fetcher.Refuses)
	}
	owner := new(logOwner)
	if err := b.openDirs(owner); err != nil {
		return err
	}
	if err := b.remember(); err != nil {
		return err
	}
	b.openServices()
	owner.replicas, owner.failed = b.replicas, b.directoryFailed
	if err := b.bind(ctx); err != nil {
		return err
	}
	endpoints, err := b.endpoints()
	if err != nil {
		return err
	}
	b.registration = lifecycle.NewRegistration(b.cfg.Node, b.cfg.ClusterID, b.begun, endpoints, sorted(b.dirs.Online()))
	b.publisher = &publisher{broker: b}
	return nil
}

// toControllers is how this broker speaks to controllers.
func (b *Broker) toControllers() link.Options {
	return b.cfg.to("controller", fmt.Sprint(b.cfg.Node.ID))
}

// reach makes the ways to the active controller, and what knows where the broker stands
// with it.
func (b *Broker) reach(finder controllers.Finder) {
	own, options := b.cfg.Node.Broker, b.toControllers()
	directory := own.DirectoryFailureTimeout.Milliseconds()
	if own.ServeWithoutQuorum {
		directory = 0 // its other partitions go on; a controller hears of it when there is one
	}
	b.heartbeats = controllers.NewClient(finder, options, 1, own.RequestTimeout)
	b.registrar = lifecycle.New(core.Config{
		IntervalMs: own.HeartbeatInterval.Milliseconds(), RegistrationMs: own.RegistrationTimeout.Milliseconds(),
		ControlledShutdown: own.ControlledShutdown, ShutdownMs: b.cfg.ShutdownTimeout.Milliseconds(),
		DirectoryMs: directory, Patient: own.ServeWithoutQuorum,
	}, b.heartbeats, own.SessionTimeout/2, b.logger)
	b.requests = controllers.NewClient(finder, options, 8, own.RequestTimeout)
	b.forwarding = controllers.NewForwarding(finder, options, own.RequestTimeout, b.silence, b.cfg.Controller)
}

// openMetadata finds where the images come from: the controller in this process, or a copy
// of the metadata log that this broker keeps. c says how the controllers are found.
func (b *Broker) openMetadata(c metadata.Config) error {
	if b.cfg.Source != nil {
		b.source = b.cfg.Source
		return nil
	}
	var err error
	c.Node, c.ClusterID, c.Link, c.Disk, c.Logger = b.cfg.Node, b.cfg.ClusterID, b.toControllers(), b.cfg.Disk, b.logger
	b.fetcher, err = metadata.Open(c)
	if err == nil {
		b.source = b.fetcher.Source()
	}
	return err
}
