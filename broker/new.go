package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/controllers"
	"kvorum/broker/handler"
	"kvorum/broker/incarnation"
	"kvorum/broker/lifecycle"
	"kvorum/broker/lifecycle/core"
	"kvorum/broker/metadata"
	metacore "kvorum/broker/metadata/core"
	"kvorum/broker/storage/sidecar"
	"kvorum/config"
	"kvorum/config/external"
	"kvorum/internal/clock"
	"kvorum/internal/diskspace"
	"kvorum/internal/kafka"
	"kvorum/internal/problem"
	"kvorum/listener"
	"kvorum/protocol"
	"kvorum/security/link"
	"kvorum/snapshot/loader"
)

// Config holds the configuration and dependencies of a broker.
type Config struct {
	// Node is the node's configuration. Node.Broker must not be nil.
	Node      *config.Node
	ClusterID string
	// Source supplies the images of a combined node from its local controller. It is nil on a broker-only node, which fetches the metadata log.
	Source loader.Source
	// MetadataLog is the committed log behind the images of Source. It must be set if Source is set.
	MetadataLog loader.Log
	// Confirmed is closed once the images from Source contain all metadata that was committed before startup. It must be set if Source is set.
	Confirmed <-chan struct{}
	// KRaftVersion returns the quorum's kraft.version, which is not part of the images. It must be set if Source is set. A broker-only node reads the
	// version from the metadata log.
	KRaftVersion func() int16
	// Disk is the disk of the node's metadata log. The caller must keep it running until the broker has stopped. Log directories on the same disk share
	// it.
	Disk *diskspace.Disk
	// Controller is the node's local controller, which handles forwarded client requests while it is active. It is nil if the node has no controller.
	Controller controllers.LocalController
	// NodeProblems returns the problems of the node's external dependencies and of its own controller. It may be nil.
	NodeProblems func() []problem.Problem
	// CheckMetadata verifies the node's metadata log on the device. It returns any corruption, after reporting it and starting its repair. It may be nil.
	CheckMetadata func(context.Context) error
	// KeepMark runs on a combined node for as long as the log directories are open, with their copies of the metadata mark. It may be nil.
	KeepMark func(context.Context, []sidecar.Value)
	// MetadataFailed is metadatalog.Options.OnFailure for the broker's own copy of the metadata log.
	MetadataFailed func(error)
	// Finder locates the active controller. If it is nil, the broker queries the controllers listed in Node.
	Finder controllers.Finder
	// Authorizer authorizes client requests. If it is nil, all requests are allowed.
	Authorizer handler.Authorizer
	// Budget limits the memory used by requests. A combined node has one budget for all its listeners.
	Budget *listener.Budget
	// Dialer connects to controllers and to other brokers.
	Dialer *link.Dialer
	// Events receives the listeners' events.
	Events listener.Events
	// Intercept is passed to the listeners. See listener.Config.
	Intercept listener.Interceptor
	// Trail receives audit events in addition to the log. It may be nil.
	Trail listener.AuditTrail
	// Listen binds a listener's address. If it is nil, the broker listens on TCP.
	Listen func(ctx context.Context, network, address string) (net.Listener, error)
	// ShutdownTimeout limits the controlled shutdown. Zero means DefaultShutdownTimeout.
	ShutdownTimeout time.Duration
	// Ready is called once, when the broker starts to serve clients. It may be nil.
	Ready  func()
	Logger *slog.Logger
}

// New creates a broker and binds its ports. The broker serves no requests and contacts no other node before Run. The caller must call Run, or the
// sockets stay open.
func New(ctx context.Context, cfg Config) (*Broker, error) {
	if cfg.Node.Broker == nil {
		panic("broker: New called for a node without the broker role")
	}
	cfg.ShutdownTimeout = cmp.Or(cfg.ShutdownTimeout, DefaultShutdownTimeout)
	b := &Broker{
		cfg: cfg, startedAt: time.Now(), jumps: clock.NewJumpMeter(), visible: metadata.NewVisible(), failed: make(chan error, 1),
		identity: incarnation.Start{Epoch: kafka.NoBrokerEpoch, Previous: kafka.NoBrokerEpoch},
	}
	b.logger = external.RedactingLogger(cfg.Logger, b.Redact).With("component", "broker")
	if err := b.assemble(ctx); err != nil {
		return nil, errors.Join(err, b.closeAll(ctx))
	}
	return b, nil
}

// assemble creates the components of a broker in dependency order. See logOwner for the one circular dependency.
func (b *Broker) assemble(ctx context.Context) error {
	quorum := metacore.QuorumOf(b.cfg.Node)
	finder, fetching := b.cfg.Finder, metadata.Config{Quorum: quorum, Learned: func(controllers.Leader) {}, Contact: b.RecordControllerContact}
	var discovery *controllers.Discovery
	if finder == nil {
		discovery = controllers.NewDiscovery(b.cfg.ClusterID, b.toControllers(), quorum)
		// Leader information from metadata fetches also directs other controller requests.
		finder, fetching.Learned, fetching.Successor = discovery, discovery.Learned, discovery.Successor
	}
	b.initControllerClients(finder)
	b.faults = b.newFaultMonitor(quorum.Bootstrap, finder)
	b.openDisks() // before any write, because a full disk releases its reserve for startup
	if err := b.openMetadata(fetching); err != nil {
		return err
	}
	if discovery != nil && b.fetcher != nil {
		discovery.Restrict(b.fetcher.RejectsLeader, b.fetcher.CheckHistory)
	}
	b.scheduler = b.newScheduler()
	owner := &logOwner{b: b}
	if err := b.openDirs(owner); err != nil {
		return err
	}
	if b.fetcher != nil {
		b.fetcher.ExpectHistory(slices.Collect(maps.Values(b.dirs.Histories())))
	}
	if err := b.initIncarnation(); err != nil {
		return err
	}
	if err := b.openTiering(); err != nil {
		return err
	}
	if err := b.openTelemetry(); err != nil {
		return err
	}
	b.openServices()
	b.tuneTiering(b.layers.Load().Running())
	owner.Partitions = b.replicas
	if err := b.bind(ctx); err != nil {
		return err
	}
	endpoints, err := b.endpoints()
	if err != nil {
		return err
	}
	directories := b.dirs.Online()
	slices.SortFunc(directories, kafka.DirectoryID.Compare)
	b.registration = lifecycle.NewRegistration(b.cfg.Node, b.cfg.ClusterID, b.identity, endpoints, directories)
	b.publisher = &publisher{broker: b, history: historyGuard{dirs: b.dirs}}
	return nil
}

// toControllers returns the options for connections to controllers.
func (b *Broker) toControllers() link.Options {
	return b.cfg.linkOptions("controller", fmt.Sprint(b.cfg.Node.ID))
}

// initControllerClients creates the clients for the active controller, and the registrar, which tracks the broker's lifecycle state.
func (b *Broker) initControllerClients(finder controllers.Finder) {
	own, options := b.cfg.Node.Broker, b.toControllers()
	directory := own.DirectoryFailureTimeout.Milliseconds()
	if own.ServeWithoutQuorum {
		directory = 0 // keep serving the other partitions, and report the failure when a controller is available
	}
	b.heartbeats = controllers.NewClient(finder, options, 1, own.RequestTimeout)
	defaults := config.DeletingDefaultsOf(b.cfg.Node.Static)
	addReports := func(req *kmsg.BrokerHeartbeatRequest) {
		protocol.SetSuspectLogs(req, b.replicas.SuspectLogs())
		protocol.SetDeletingDefaults(req, defaults)
	}
	b.registrar = lifecycle.New(core.Config{
		IntervalMs: own.HeartbeatInterval.Milliseconds(), RegistrationMs: own.RegistrationTimeout.Milliseconds(),
		ControlledShutdown: own.ControlledShutdown, ShutdownMs: b.cfg.ShutdownTimeout.Milliseconds(),
		DirectoryMs: directory, ServeWithoutQuorum: own.ServeWithoutQuorum,
	}, b.heartbeats, addReports, own.SessionTimeout/2, b.logger)
	b.requests = controllers.NewClient(finder, options, 8, own.RequestTimeout)
	b.forwarding = controllers.NewForwarding(finder, options, own.RequestTimeout, b.sinceControllerResponse, b.cfg.Controller)
}

// openMetadata sets the source of images: either the controller in this process or the broker's local copy of the metadata log. c specifies how to
// find the controllers.
func (b *Broker) openMetadata(c metadata.Config) error {
	if b.cfg.Source != nil {
		b.source = b.cfg.Source
		return nil
	}
	var err error
	c.Node, c.ClusterID, c.Link, c.Disk, c.Logger = b.cfg.Node, b.cfg.ClusterID, b.toControllers(), b.cfg.Disk, b.logger
	c.OnFailure = b.cfg.MetadataFailed
	b.fetcher, err = metadata.Open(c)
	if err == nil {
		b.source = b.fetcher.Source()
	}
	return err
}
