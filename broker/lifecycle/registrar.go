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
	"kvorum/protocol"
	"kvorum/protocol/errcode"
	"kvorum/protocol/owntag"
)

// Controllers sends requests to the active controller.
type Controllers interface {
	// Do sends a request to the current active controller, and retries until one responds or ctx is done.
	Do(ctx context.Context, req kmsg.Request) (kmsg.Response, error)
	// DoWithPreSend is like Do, but sends the request only after note has returned nil.
	DoWithPreSend(ctx context.Context, req kmsg.Request, note func() error) (kmsg.Response, error)
}

// Registrar is the shell around a core.Lifecycle. It runs the timers, sends the requests and publishes the state. The goroutine that calls Run owns
// the core. All other methods are safe for concurrent use, even before Run is called.
type Registrar struct {
	core        *core.Lifecycle
	controllers Controllers
	addReports  func(*kmsg.BrokerHeartbeatRequest)
	logger      *slog.Logger
	timeout     time.Duration // per request

	// registration is the registration request of this process, and memories persists the response. Run owns both.
	registration *kmsg.BrokerRegistrationRequest
	memories     *IncarnationFiles

	renewing sync.Mutex // keeps Renewed events in the order of their incarnations

	events chan core.Event
	done   chan struct{}

	// lastResponse is the time of the last response from an active controller, and lastStep is the time of the loop's last step. Each is nil until it
	// first happens. They feed the metrics.
	lastResponse, lastStep atomic.Pointer[time.Time]

	decommissioned atomic.Bool

	state   atomic.Int32 // core.State
	epoch   atomic.Int64 // kafka.BrokerEpoch
	mu      sync.Mutex
	changed chan struct{} // closed at the next state change
}

// New returns the registrar for a broker that has not started yet. timeout limits each request. addReports adds kvorum's own fields to each heartbeat.
func New(rules core.Config, controllers Controllers, addReports func(*kmsg.BrokerHeartbeatRequest), timeout time.Duration, logger *slog.Logger) *Registrar {
	r := &Registrar{
		core: core.New(rules), controllers: controllers, addReports: addReports, logger: logger, timeout: timeout,
		// Events come from the loop's own request, the metadata publisher, the log directories and the shutdown path. A sender blocks while the channel is
		// full.
		events: make(chan core.Event, 16), done: make(chan struct{}), changed: make(chan struct{}),
	}
	r.epoch.Store(int64(kafka.NoBrokerEpoch))
	return r
}

// Notify delivers an event to the loop, unless the loop has exited. Up to 16 events can be queued before Run is called.
func (r *Registrar) Notify(ev core.Event) {
	select {
	case r.events <- ev:
	case <-r.done:
	}
}

// RenewAfterLoss makes the broker register as after an unclean shutdown, unless its registration already covers the loss
// (incarnation.Start.AfterLoss). It reports whether fresh is the new incarnation ID. The change is durable when
// RenewAfterLoss returns, so the next process completes the registration after a crash.
func (r *Registrar) RenewAfterLoss(memories *IncarnationFiles, fresh kafka.UUID, topic string, served bool) bool {
	r.renewing.Lock()
	defer r.renewing.Unlock()
	renewed := memories.renew(fresh, topic, served)
	if renewed {
		r.Notify(core.Renewed{ID: fresh})
	}
	return renewed
}

// State returns the broker's lifecycle state.
func (r *Registrar) State() core.State { return core.State(r.state.Load()) }

// Epoch returns the broker epoch, or NoBrokerEpoch if the broker is not registered yet.
func (r *Registrar) Epoch() kafka.BrokerEpoch { return kafka.BrokerEpoch(r.epoch.Load()) }

// Decommissioned reports whether the controllers reject the broker's registration because it was decommissioned.
func (r *Registrar) Decommissioned() bool { return r.decommissioned.Load() }

// LastResponseAt returns the time of the last response from an active controller, or the zero time if there was none.
func (r *Registrar) LastResponseAt() time.Time { return loadTime(&r.lastResponse) }

// LastStepAt returns the time of the loop's last step, or the zero time if there was none.
func (r *Registrar) LastStepAt() time.Time { return loadTime(&r.lastStep) }

func loadTime(t *atomic.Pointer[time.Time]) time.Time {
	if p := t.Load(); p != nil {
		return *p
	}
	return time.Time{}
}

// Wait blocks until the broker has reached or passed state s. It returns an error if ctx is done or the loop exits first.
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
			return fmt.Errorf("broker lifecycle ended in state %s", r.State())
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Run runs the lifecycle loop. It registers the broker with registration and records the result in memories. It returns nil when the broker may shut
// down, or the fatal error that stops the broker. It also returns when ctx is done, which abandons the broker without a controlled shutdown.
func (r *Registrar) Run(ctx context.Context, registration *kmsg.BrokerRegistrationRequest, memories *IncarnationFiles) error {
	r.registration, r.memories = registration, memories
	ctx, stop := context.WithCancel(ctx)
	var requests sync.WaitGroup
	defer requests.Wait()
	defer stop()
	defer close(r.done)
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	started := time.Now()
	var ev core.Event = core.Tick{} // Started or Resumed arrives as an event
	for {
		out := r.core.Step(time.Since(started).Milliseconds(), ev)
		if out.Note != "" {
			r.logger.Info(out.Note, "state", r.core.State())
		}
		r.publish()
		r.lastStep.Store(new(time.Now()))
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
			requests.Go(func() { r.heartbeat(ctx, h) })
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

// publish makes the core's state visible to other goroutines.
func (r *Registrar) publish() {
	r.epoch.Store(int64(r.core.Epoch()))
	r.decommissioned.Store(r.core.Decommissioned())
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
		req.UnknownTags = kmsg.Tags{} // The statement about the flushed logs no longer holds.
	}
	body, err := r.controllers.Do(timed, &req)
	if err != nil {
		r.Notify(core.Registered{Err: err})
		return
	}
	r.lastResponse.Store(new(time.Now()))
	resp := body.(*kmsg.BrokerRegistrationResponse)
	if resp.ErrorCode == 0 {
		r.memories.registered(req.IncarnationID, kafka.BrokerEpoch(resp.BrokerEpoch))
	}
	_, decommissioned := protocol.Tagged(&resp.UnknownTags, owntag.Decommissioned)
	r.Notify(core.Registered{Epoch: kafka.BrokerEpoch(resp.BrokerEpoch), Code: errcode.Code(resp.ErrorCode), Decommissioned: decommissioned})
}

func (r *Registrar) heartbeat(ctx context.Context, h *core.Heartbeat) {
	timed, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	req := kmsg.NewPtrBrokerHeartbeatRequest()
	req.BrokerID, req.BrokerEpoch, req.CurrentMetadataOffset = r.registration.BrokerID, int64(h.Epoch), int64(h.Offset)
	req.WantFence, req.WantShutdown = h.WantFence, h.WantShutDown
	r.addReports(req)
	for _, id := range h.Offline {
		req.OfflineLogDirs = append(req.OfflineLogDirs, id)
	}
	if h.Cordoned != nil {
		req.CordonedLogDirs = make([][16]byte, len(h.Cordoned))
		for i, id := range h.Cordoned {
			req.CordonedLogDirs[i] = id
		}
	}
	body, err := r.sendHeartbeat(timed, req)
	if err != nil {
		r.Notify(core.HeartbeatResult{Err: err})
		return
	}
	r.lastResponse.Store(new(time.Now()))
	resp := body.(*kmsg.BrokerHeartbeatResponse)
	r.Notify(core.HeartbeatResult{Fenced: resp.IsFenced, ShouldShutDown: resp.ShouldShutdown, Code: errcode.Code(resp.ErrorCode)})
}

// sendHeartbeat sends req. A controlled shutdown request is recorded on disk before a controller can receive it, but only if a controller is
// reachable. A broker whose request never reached a controller may therefore resume its incarnation at the next start.
func (r *Registrar) sendHeartbeat(ctx context.Context, req *kmsg.BrokerHeartbeatRequest) (kmsg.Response, error) {
	if !req.WantShutdown {
		return r.controllers.Do(ctx, req)
	}
	return r.controllers.DoWithPreSend(ctx, req, r.memories.recordShutdown)
}
