package broker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"kvorum/broker/controllers"
	"kvorum/broker/faults"
	"kvorum/broker/incarnation"
	"kvorum/broker/lifecycle"
	"kvorum/broker/lifecycle/core"
	"kvorum/broker/metadata"
	"kvorum/broker/redirect"
	"kvorum/broker/strays"
	"kvorum/internal/kafka"
	"kvorum/listener"
	"kvorum/listener/secure"
	"kvorum/metadatalog/image"
	"kvorum/protocol"
	"kvorum/snapshot/loader"
)

const (
	// DefaultShutdownTimeout is how long the broker waits for the active controller to approve a controlled shutdown (BrokerServer.shutdown waits 5
	// minutes).
	DefaultShutdownTimeout = 5 * time.Minute
	// drainTime is how long connections have to finish their in-flight requests when the broker stops.
	drainTime = 5 * time.Second
)

// ErrDecommissioned is the error of Run if the broker cannot start because it was decommissioned.
var ErrDecommissioned = core.ErrDecommissioned

// Broker is a single broker. Create it with New and call Run once.
type Broker struct {
	cfg       Config
	logger    *slog.Logger
	startedAt time.Time

	// heartbeats has a dedicated connection, so that no other request can delay a heartbeat. requests carries the broker's other requests, and
	// forwarding carries those forwarded for clients.
	heartbeats, requests, forwarding *controllers.Client
	registrar                        *lifecycle.Registrar
	// registration is the request that the broker registers with.
	registration *kmsg.BrokerRegistrationRequest

	source     loader.Source
	fetcher    *metadata.Fetcher // feeds source; nil on a combined node
	visible    *metadata.Visible
	publisher  *publisher
	faults     *faults.Monitor
	redirector *redirect.Redirector
	strays     *strays.Collector

	services
	// identity is the incarnation that this broker starts as, and incarnationFiles persists it. waitReason is the reason why the broker waits for a
	// controller instead of serving without a quorum.
	identity         incarnation.Start
	incarnationFiles *lifecycle.IncarnationFiles
	waitReason       atomic.Pointer[string]
	// failed receives the first fatal error.
	failed    chan error
	listeners []*listener.Listener
	// certificates holds the certificates of the TLS listeners.
	certificates []*secure.Server
	logins       []*secure.Logins // one per SASL listener
	slots        *listener.Slots  // connection slots, shared by all listeners
	hosts        *hostLimits
	groupLags    groupLags
}

// State returns the broker's lifecycle state.
func (b *Broker) State() core.State { return b.registrar.State() }

// Image returns the latest metadata image that all components of the broker have applied.
func (b *Broker) Image() *image.Image { return b.visible.Load() }

// Features returns the features that ApiVersions reports. The levels come from the image that every publisher has applied. The broker reports the
// offset of the same image to the controllers.
func (b *Broker) Features() protocol.Features {
	f := protocol.Features{Epoch: int64(kafka.NoOffset)}
	for _, s := range image.SupportedFeatures() {
		f.Supported = append(f.Supported, protocol.SupportedFeature{Name: s.Name, Min: s.MinSupportedVersion, Max: s.MaxSupportedVersion})
	}
	im := b.visible.Load()
	for name, level := range im.Features() {
		f.Finalized = append(f.Finalized, protocol.FinalizedFeature{Name: name, Level: level})
	}
	if level := b.kraftVersion(); level > 0 {
		f.Finalized = append(f.Finalized, protocol.FinalizedFeature{Name: image.FeatureKRaftVersion, Level: level})
	}
	f.Epoch = int64(im.At().Offset)
	return f
}

// apiVersionsInfo returns what a listener reports in ApiVersions: the result of Features plus the cluster ID and node ID.
func (b *Broker) apiVersionsInfo() protocol.Features {
	f := b.Features()
	f.ClusterID, f.NodeID = b.cfg.ClusterID, int32(b.cfg.Node.ID)
	return f
}

// kraftVersion returns the quorum's kraft.version, or 0 if it is not known yet.
func (b *Broker) kraftVersion() int16 {
	if b.fetcher != nil {
		return b.fetcher.KRaftVersion()
	}
	return b.cfg.KRaftVersion()
}

// Run runs the broker until ctx is canceled. It then requests a controlled shutdown, finishes in-flight client requests and stops. It returns an
// error if the broker could not start or continue.
func (b *Broker) Run(ctx context.Context) error {
	work, abandon := context.WithCancel(context.WithoutCancel(ctx))
	defer abandon()
	group, work := errgroup.WithContext(work)
	stopServices := b.runServices(context.WithoutCancel(ctx))
	if b.fetcher != nil {
		group.Go(func() error { return b.fetcher.Run(work) })
	}
	group.Go(func() error { return b.confirm(work) })
	group.Go(func() error { b.strays.Run(work); return nil })
	registered := make(chan error, 1)
	group.Go(func() error {
		err := b.registrar.Run(work, b.registration, b.incarnationFiles)
		registered <- err
		abandon() // the registrar returns once the broker may stop
		return err
	})
	group.Go(func() error {
		err := b.start(ctx, work)
		switch {
		case err == nil:
			b.producerIDs.Run(work, b.replicas.Unconfirmed())
		case ctx.Err() == nil && work.Err() == nil:
			return err
		}
		return nil
	})
	group.Go(func() error {
		select {
		case <-ctx.Done():
			b.registrar.Notify(core.ShutdownRequested{})
		case err := <-b.failed:
			return err
		case <-work.Done():
		}
		return nil
	})
	err := group.Wait()
	if cause := <-registered; errors.Is(cause, ErrDecommissioned) { // start may have failed first, because the registrar ended
		err = fmt.Errorf("%w; to use it again, run `kvorum cluster decommission %d --cancel`, or format new log directories", cause, b.cfg.Node.ID)
	}
	return errors.Join(err, b.stop(ctx, stopServices))
}

// fail makes Run return err.
func (b *Broker) fail(err error) {
	select {
	case b.failed <- err:
	default: // keep only the first error
	}
}

// start brings the broker to the serving state. ctx is canceled when a shutdown is requested, and work is canceled when the broker must stop.
func (b *Broker) start(ctx, work context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer context.AfterFunc(work, cancel)()
	defer cancel()
	ctx, cancelTimeout := context.WithTimeoutCause(ctx, b.cfg.Node.Broker.StartupTimeout, errSlowStart)
	defer cancelTimeout()
	if err := b.awaitRunning(ctx); err != nil {
		if context.Cause(ctx) == errSlowStart {
			return fmt.Errorf("%w=%d: state %s: %w", errSlowStart, b.cfg.Node.Broker.StartupTimeout.Milliseconds(), b.State(), err)
		}
		return err
	}
	for _, l := range b.listeners {
		l.Serve(work)
	}
	if b.cfg.Ready != nil {
		b.cfg.Ready()
	}
	return nil
}

// errSlowStart is the error of a broker that did not reach the serving state in time.
var errSlowStart = errors.New("startup took longer than server.max.startup.time.ms")

// awaitRunning follows the metadata log until the broker may lead partitions. Normally the active controller must unfence the broker. If no
// controller is reachable and the broker may serve without a quorum, it relies on its local copy of the metadata.
func (b *Broker) awaitRunning(ctx context.Context) error {
	alone := b.startsWithoutQuorum(ctx)
	if alone {
		b.markUnconfirmed()
	} else if err := b.waitConfirmed(ctx); err != nil {
		return err
	}
	var err error
	if !alone {
		err = b.waitRegistered(ctx)
	}
	if err == nil {
		err = b.source.AddPublisher(ctx, b.publisher)
	}
	if err != nil {
		if b.fetcher != nil && errors.Is(err, loader.ErrStopped) {
			<-ctx.Done() // the loader's own error, which has the cause, stops the broker
			return ctx.Err()
		}
		return fmt.Errorf("follow the metadata log: %w", err)
	}
	if err := b.publisher.refusal(); err != nil {
		return err
	}
	b.initCoordinatorTime(ctx, alone)
	b.registrar.Notify(core.Ready{WithoutQuorum: alone})
	if err := b.registrar.Wait(ctx, core.Running); err != nil {
		return err
	}
	if alone {
		b.logger.Warn("no controller is reachable, serving from the local copy of the metadata log",
			"offset", b.visible.Load().At().Offset)
		return nil
	}
	return b.publisher.waitUnfenced(ctx)
}

// markUnconfirmed marks the images as unconfirmed until the controllers confirm them. They may have done so since the broker decided to start without a
// quorum. confirm has then found nothing to do, and does not run again.
func (b *Broker) markUnconfirmed() {
	b.replicas.MarkUnconfirmed()
	select {
	case <-b.confirmed():
		b.publisher.confirm()
	default:
	}
}

// confirm waits until the controllers have confirmed the image that the broker has been serving from without a quorum, and then notifies the
// publisher.
func (b *Broker) confirm(ctx context.Context) error {
	if b.waitConfirmed(ctx) == nil {
		b.publisher.confirm()
	}
	return nil
}

// waitConfirmed waits until the images contain all metadata that was committed before the broker started.
func (b *Broker) waitConfirmed(ctx context.Context) error {
	select {
	case <-b.confirmed():
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (b *Broker) confirmed() <-chan struct{} {
	if b.fetcher != nil {
		return b.fetcher.CaughtUp()
	}
	return b.cfg.Confirmed
}

// stop shuts down the components, each one before the components that it depends on.
func (b *Broker) stop(ctx context.Context, stopServices func()) error {
	err := b.closeListeners(ctx)
	if b.fetcher == nil { // otherwise the fetcher's loader has already stopped
		if stopped := b.source.RemovePublisher(context.WithoutCancel(ctx), b.publisher); !errors.Is(stopped, loader.ErrStopped) {
			err = errors.Join(err, stopped)
		}
	}
	b.shares.Close()
	b.deadLetters.Close()
	b.groups.Close()
	b.transactions.Close()
	b.persister.Close()
	b.endOffsets.batcher.Close()
	b.leaders.close()
	b.groupLags.leaders.close()
	b.shareStates.Close()
	stopServices()
	return errors.Join(err, b.closeAll(ctx))
}

// closeAll closes everything that New opened. It is idempotent.
func (b *Broker) closeAll(ctx context.Context) error {
	err := b.closeListeners(ctx)
	for _, c := range []*controllers.Client{b.heartbeats, b.requests, b.forwarding} {
		c.Close()
	}
	if b.fetcher != nil {
		err = errors.Join(err, b.fetcher.Close())
	}
	if b.bucket != nil {
		err = errors.Join(err, b.bucket.Close())
	}
	return errors.Join(err, b.closeDirs())
}
