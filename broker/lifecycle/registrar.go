package lifecycle

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/lifecycle/core"
	"kvorum/internal/kafka"
	"kvorum/protocol/errors"
)

// Controllers is the way to the active controller.
type Controllers interface {
	// Do sends a request to the active controller, whoever that is, until one has
	// answered or ctx ends.
	Do(ctx context.Context, req kmsg.Request) (kmsg.Response, error)
	// DoNoted is Do for a request that must not leave before note has returned nil.
	DoNoted(ctx context.Context, req kmsg.Request, note func() error) (kmsg.Response, error)
}

// Registrar runs a core.Lifecycle: it keeps its time, sends its requests and tells
// everybody its state. The goroutine of Run owns the core. All else is safe for
// concurrent use, also before Run.
type Registrar struct {
	core        *core.Lifecycle
	controllers Controllers
	logger      *slog.Logger
	timeout     time.Duration // of one request

	// registration is the request of this process, and memories where its answer is
	// kept. They are Run's.
	registration *kmsg.BrokerRegistrationRequest
	memories     *Memories

	renewing sync.Mutex // keeps Renewed events in the order of their incarnations

	events chan core.Event
	done   chan struct{}

	// heard is when an active controller has last answered, turned when the loop has
	// last done something; nil for never. They are for the metrics.
	heard, turned atomic.Pointer[time.Time]

	state   atomic.Int32 // core.State
	epoch   atomic.Int64 // kafka.BrokerEpoch
	mu      sync.Mutex
	changed chan struct{} // closed at the next change of state
}

// New returns the registrar of a broker that has not started. No request of it takes
// longer than timeout.
func New(rules core.Config, controllers Controllers, timeout time.Duration, logger *slog.Logger) *Registrar {
	r := &Registrar{
		core: core.New(rules), controllers: controllers, logger: logger, timeout: timeout,
		// The senders are the loop's own request, the publisher, the directories and
		// whoever stops the broker; each waits for room.
		events: make(chan core.Event, 16), done: make(chan struct{}), changed: make(chan struct{}),
	}
	r.epoch.Store(int64(kafka.NoBrokerEpoch))
	return r
}

// Tell gives the loop an event, unless it has ended. Before Run there is room for 16.
func (r *Registrar) Tell(ev core.Event) {
	select {
	case r.events <- ev:
	case <-r.done:
	}
}

// RenewAfterLoss makes the broker register as after an unclean shutdown, unless its registration already covers the loss
// (incarnation.Start.AfterLoss). It reports whether fresh is the new incarnation ID. The change is durable when
// RenewAfterLoss returns, so the next process completes the registration after a crash.
func (r *Registrar) RenewAfterLoss(memories *Memories, fresh kafka.UUID, served bool) bool {
	r.renewing.Lock()
	defer r.renewing.Unlock()
	renewed := memories.renew(fresh, served)
	if renewed {
		r.Tell(core.Renewed{ID: fresh})
	}
	return renewed
}

// State is where the broker stands.
func (r *Registrar) State() core.State { return core.State(r.state.Load()) }

// Epoch is the broker epoch, NoBrokerEpoch before the registration.
func (r *Registrar) Epoch() kafka.BrokerEpoch { return kafka.BrokerEpoch(r.epoch.Load()) }

// HeardAt is when an active controller has last answered; zero for never.
func (r *Registrar) HeardAt() time.Time { return at(&r.heard) }

// TurnedAt is when the loop has last done something; zero for never.
func (r *Registrar) TurnedAt() time.Time { return at(&r.turned) }

func at(t *atomic.Pointer[time.Time]) time.Time {
	if p := t.Load(); p != nil {
		return *p
	}
	return time.Time{}
}

// mark notes that something has happened now.
func mark(t *atomic.Pointer[time.Time]) {
	now := time.Now() // with its monotonic reading
	t.Store(&now)
}

// Wait returns when the state is reached or passed, or with ctx's error.
func (r *Registrar) Wait(ctx context.Context, s core.State) error {
	for {
		r.mu.Lock()
		changed := r.changed
		r.mu.Unlock()
		if r.State() >= s {
			return nil
		}
		select {
		case <-changed:
		case <-r.done:
			return fmt.Errorf("the broker's lifecycle ended in state %s", r.State())
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Run is the loop of a broker that registers with a request and keeps in its directories
// what comes of it. It ends when the broker may stop (nil), with the error that ends the
// broker, or when ctx ends, which is no way to stop a broker but to abandon it.
func (r *Registrar) Run(ctx context.Context, registration *kmsg.BrokerRegistrationRequest, memories *Memories) error {
	r.registration, r.memories = registration, memories
	ctx, stop := context.WithCancel(ctx)
	var requests sync.WaitGroup
	defer requests.Wait()
	defer stop()
	defer close(r.done)
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	started := time.Now()
	var ev core.Event = core.Tick{} // what begins it comes as an event
	for {
		out := r.core.Step(time.Since(started).Milliseconds(), ev)
		if out.Note != "" {
			r.logger.Info(out.Note, "state", r.core.State())
		}
		r.publish()
		mark(&r.turned)
		if out.Failed != nil {
			return out.Failed
		}
		if r.core.State() == core.ShuttingDown {
			return nil
		}
		if out.Register {
			requests.Go(func() { r.register(ctx, out.Incarnation) })
		}
		if h := out.Heartbeat; h != nil {
			requests.Go(func() { r.send(ctx, h) })
		}
		if out.WakeAtMs != 0 {
			timer.Reset(time.Duration(out.WakeAtMs)*time.Millisecond - time.Since(started))
		}
		select {
		case ev = <-r.events:
		case <-timer.C:
			ev = core.Tick{}
		case <-ctx.Done():
			return nil
		}
	}
}

// publish makes the core's state everybody's.
func (r *Registrar) publish() {
	r.epoch.Store(int64(r.core.Epoch()))
	if now := r.core.State(); core.State(r.state.Swap(int32(now))) == now {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	close(r.changed)
	r.changed = make(chan struct{})
}

func (r *Registrar) register(ctx context.Context, renewed kafka.UUID) {
	timed, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	req := *r.registration
	if !renewed.IsZero() {
		req.IncarnationID, req.PreviousBrokerEpoch = renewed, int64(kafka.NoBrokerEpoch)
	}
	body, err := r.controllers.Do(timed, &req)
	if err != nil {
		r.Tell(core.Registered{Err: err})
		return
	}
	mark(&r.heard)
	resp := body.(*kmsg.BrokerRegistrationResponse)
	if resp.ErrorCode == 0 {
		if err := r.memories.registered(req.IncarnationID, kafka.BrokerEpoch(resp.BrokerEpoch)); err != nil {
			r.logger.Error("the registration could not be written down: after a kill this broker has to register anew", "error", err)
		}
	}
	r.Tell(core.Registered{Epoch: kafka.BrokerEpoch(resp.BrokerEpoch), Code: errors.Code(resp.ErrorCode)})
}

func (r *Registrar) send(ctx context.Context, h *core.Heartbeat) {
	timed, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	req := kmsg.NewPtrBrokerHeartbeatRequest()
	req.BrokerID, req.BrokerEpoch, req.CurrentMetadataOffset = r.registration.BrokerID, int64(h.Epoch), int64(h.Offset)
	req.WantFence, req.WantShutdown = h.WantFence, h.WantShutDown
	for _, id := range h.Offline {
		req.OfflineLogDirs = append(req.OfflineLogDirs, id)
	}
	body, err := r.ask(timed, req)
	if err != nil {
		r.Tell(core.Answered{Err: err})
		return
	}
	mark(&r.heard)
	resp := body.(*kmsg.BrokerHeartbeatResponse)
	r.Tell(core.Answered{Fenced: resp.IsFenced, ShouldShutDown: resp.ShouldShutdown, Code: errors.Code(resp.ErrorCode)})
}

// ask sends a heartbeat. That a controller is asked for leave to stop is noted before
// it can hear that, and not where there is none: who asked nobody may go on as who it
// is after its next start.
func (r *Registrar) ask(ctx context.Context, req *kmsg.BrokerHeartbeatRequest) (kmsg.Response, error) {
	if !req.WantShutdown {
		return r.controllers.Do(ctx, req)
	}
	return r.controllers.DoNoted(ctx, req, r.memories.leaving)
}
