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
	"kvorum/broker/incarnation"
	"kvorum/broker/lifecycle"
	"kvorum/broker/lifecycle/core"
	"kvorum/broker/metadata"
	"kvorum/internal/kafka"
	"kvorum/listener"
	"kvorum/listener/secure"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/loader"
	"kvorum/protocol"
)

const (
	// DefaultShutdownTimeout is how long the controllers may take to give leave
	// (BrokerServer.shutdown waits 5 minutes).
	DefaultShutdownTimeout = 5 * time.Minute
	// drainTime is how long connections may finish what they are at when the broker
	// stops.
	drainTime = 5 * time.Second
)

// Broker is one broker. Make it with New, run it once with Run.
type Broker struct {
	cfg    Config
	logger *slog.Logger
	began  time.Time

	// heartbeats has a connection of its own, so that nothing is in its way;
	// requests are the broker's other ones, forwarding those of its clients.
	heartbeats, requests, forwarding *controllers.Client
	registrar                        *lifecycle.Registrar
	// registration is what it registers with.
	registration *kmsg.BrokerRegistrationRequest

	source    loader.Source
	fetcher   *metadata.Fetcher // source's; nil in a combined node
	visible   *metadata.Visible
	publisher *publisher

	services
	// begun is as whom this broker starts, and memories where that is kept; waits is why
	// it waits for a controller instead of serving alone.
	begun    incarnation.Start
	memories *lifecycle.Memories
	waits    atomic.Pointer[string]
	// failed takes the first reason why the broker cannot go on.
	failed    chan error
	listeners []*listener.Listener
	// certificates are what the listeners with TLS show.
	certificates []*secure.Server
	logins       []*secure.Logins // of the listeners with SASL
	slots        *listener.Slots  // of all listeners together
	hosts        *hostLimits
	groupLags    groupLags
}

// State is where the broker stands in its life.
func (b *Broker) State() core.State { return b.registrar.State() }

// Image is the newest metadata that the whole broker goes by.
func (b *Broker) Image() *image.Image { return b.visible.Load() }

// Features is what ApiVersions says: the levels of the image that every publisher
// has acted on, by whose offset the controllers know what this broker has applied.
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

// introduction is what a listener says in ApiVersions: Features, and whose they are.
func (b *Broker) introduction() protocol.Features {
	f := b.Features()
	f.ClusterID, f.NodeID = b.cfg.ClusterID, int32(b.cfg.Node.ID)
	return f
}

// kraftVersion is the quorum's kraft.version, 0 until it is known.
func (b *Broker) kraftVersion() int16 {
	if b.fetcher != nil {
		return b.fetcher.KRaftVersion()
	}
	return b.cfg.KRaftVersion()
}

// Run runs the broker until ctx ends; then it asks the controllers for leave,
// finishes what its clients have asked for and stops. The error says why it could
// not start or go on.
func (b *Broker) Run(ctx context.Context) error {
	work, abandon := context.WithCancel(context.WithoutCancel(ctx))
	defer abandon()
	group, work := errgroup.WithContext(work)
	stopServices := b.runServices(context.WithoutCancel(ctx))
	if b.fetcher != nil {
		group.Go(func() error { return b.fetcher.Run(work) })
	}
	group.Go(func() error { return b.confirm(work) })
	group.Go(func() error {
		err := b.registrar.Run(work, b.registration, b.memories)
		abandon() // it ends when the broker may stop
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
			b.registrar.Tell(core.StopWanted{})
		case err := <-b.failed:
			return err
		case <-work.Done():
		}
		return nil
	})
	err := group.Wait()
	return errors.Join(err, b.stop(ctx, stopServices))
}

// fail ends Run with err.
func (b *Broker) fail(err error) {
	select {
	case b.failed <- err:
	default: // the first reason is enough
	}
}

// start takes the broker to where it serves. ctx ends when it is to stop, work
// when it has to.
func (b *Broker) start(ctx, work context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer context.AfterFunc(work, cancel)()
	defer cancel()
	ctx, timely := context.WithTimeoutCause(ctx, b.cfg.Node.Broker.StartupTimeout, errSlowStart)
	defer timely()
	if err := b.arrive(ctx); err != nil {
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

// errSlowStart ends a broker that took too long to come to where it serves.
var errSlowStart = errors.New("the start took longer than server.max.startup.time.ms")

// arrive follows the metadata log until the broker is one that may lead: by the word
// of the controllers, or by its own where there are none and it may.
func (b *Broker) arrive(ctx context.Context) error {
	alone := b.alone(ctx)
	if alone {
		b.replicas.Distrust()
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
			<-ctx.Done() // the loader's own error ends the broker: it says why
			return ctx.Err()
		}
		return fmt.Errorf("follow the metadata log: %w", err)
	}
	b.registrar.Tell(core.Ready{Alone: alone})
	if err := b.registrar.Wait(ctx, core.Running); err != nil {
		return err
	}
	if alone {
		b.logger.Warn("no controller can be reached: the broker serves from its own copy of the metadata log",
			"offset", b.visible.Load().At().Offset)
		return nil
	}
	return b.publisher.waitUnfenced(ctx)
}

// confirm waits for the controllers to confirm the image by which the broker serves
// alone.
func (b *Broker) confirm(ctx context.Context) error {
	if b.waitConfirmed(ctx) == nil {
		b.publisher.confirm()
	}
	return nil
}

// waitConfirmed waits until the images hold what was committed before.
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

// stop ends everything in the order of its use.
func (b *Broker) stop(ctx context.Context, stopServices func()) error {
	err := b.closeListeners(ctx)
	if b.fetcher == nil { // else its loader has ended
		if stopped := b.source.RemovePublisher(context.WithoutCancel(ctx), b.publisher); !errors.Is(stopped, loader.ErrStopped) {
			err = errors.Join(err, stopped)
		}
	}
	b.shares.Close()
	b.deadLetters.Close()
	b.groups.Close()
	b.transactions.Close()
	b.persister.Close()
	b.endOffsets.couriers.Close()
	b.shareStates.Close()
	stopServices()
	return errors.Join(err, b.closeAll(ctx))
}

// closeAll closes what New opened; closing twice does nothing.
func (b *Broker) closeAll(ctx context.Context) error {
	err := b.closeListeners(ctx)
	for _, c := range []*controllers.Client{b.heartbeats, b.requests, b.forwarding} {
		c.Close()
	}
	if b.fetcher != nil {
		err = errors.Join(err, b.fetcher.Close())
	}
	return errors.Join(err, b.closeDirs())
}
