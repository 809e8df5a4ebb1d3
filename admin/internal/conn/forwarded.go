package conn

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/failure"
)

// Brokers forward some requests to the active controller. If no controller is active, they wait until the request times out, and the client sees a
// timeout that does not show the cause. The client therefore checks for an active controller when such a request is slow, and fails with NoController
// if there is none.

// forwardedRequests lists the requests that brokers forward to the active controller.
var forwardedRequests = []kmsg.Key{
	kmsg.CreateTopics, kmsg.DeleteTopics, kmsg.CreatePartitions, kmsg.AlterConfigs, kmsg.IncrementalAlterConfigs, kmsg.ElectLeaders,
	kmsg.AlterPartitionAssignments, kmsg.ListPartitionReassignments, kmsg.UnregisterBroker, kmsg.CreateACLs, kmsg.DeleteACLs,
	kmsg.AlterClientQuotas, kmsg.AlterUserSCRAMCredentials, kmsg.CreateDelegationToken, kmsg.RenewDelegationToken, kmsg.ExpireDelegationToken,
	kmsg.UpdateFeatures, kmsg.UnregisterController,
}

// controllerCheckDelay is the delay before the client checks for an active controller. A controller normally responds within milliseconds.
const controllerCheckDelay = time.Second

// diagnosisTimeout limits each request that looks for the cause of a timeout. It is short because the caller has already waited as long as it wanted to.
// It exceeds the second that a broker waits before it reports how long it has had no controller.
const diagnosisTimeout = 1500 * time.Millisecond

// forwardedTracker counts the in-flight requests that need the active controller. It is a client hook, so callers do not need to maintain it.
type forwardedTracker struct {
	waiting atomic.Int32
	sent    atomic.Bool // whether any such request was sent
	// none is set once a check has found that no controller is active.
	none atomic.Pointer[failure.NoController]
}

// OnBrokerWrite implements kgo.HookBrokerWrite.
func (w *forwardedTracker) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if slices.Contains(forwardedRequests, kmsg.Key(key)) {
		w.begin()
	}
}

func (w *forwardedTracker) begin() {
	w.sent.Store(true)
	w.waiting.Add(1)
}

// OnBrokerE2E implements kgo.HookBrokerE2E. It is called when a request completes or fails.
func (w *forwardedTracker) OnBrokerE2E(_ kgo.BrokerMetadata, key int16, _ kgo.BrokerE2E) {
	if slices.Contains(forwardedRequests, kmsg.Key(key)) {
		w.end()
	}
}

func (w *forwardedTracker) end() { w.waiting.Add(-1) }

// Within returns the context for one request. The context is canceled early if the request is waiting for a controller and no controller is active.
func (c *Cluster) Within(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(ctx, c.Access.Timeout)
	timer := time.AfterFunc(controllerCheckDelay, func() {
		if c.ForwardedTracker.waiting.Load() > 0 && c.noController(ctx, ResponseTimeout) != nil {
			cancel()
		}
	})
	return ctx, func() { timer.Stop(); cancel() }
}

// noController describes the quorum. It returns a NoController if no controller is active, and nil otherwise. timeout limits each request.
func (c *Cluster) noController(ctx context.Context, timeout time.Duration) *failure.NoController {
	_, _, err := QuorumFrom(ctx, c.Access.Brokers[0], false, timeout, c.Access.ConnectOptions()...)
	var none *failure.NoController
	if !errors.As(err, &none) {
		return nil
	}
	elsewhere := c.Access
	elsewhere.Timeout = min(elsewhere.Timeout, timeout)
	if other, ok := elsewhere.QuorumElsewhere(ctx); ok {
		none.Isolated, none.Connected = c.Access.Brokers[0], other.Address
	} else if ctx.Err() != nil {
		return nil // The other brokers had no time to respond.
	}
	c.ForwardedTracker.none.Store(none)
	return none
}

// Explain adds the likely cause to an error from another method. If err is a timeout and no controller is active, Explain returns a NoController:
// alone if a request needed the controller, and otherwise together with err, as a possible cause. In all other cases it returns err.
func (c *Cluster) Explain(ctx context.Context, err error) error {
	waited := timedOut(err) || errors.Is(err, context.Canceled) || errors.Is(err, kerr.RequestTimedOut) || errors.Is(err, kafka.RequestTimedOut)
	if !waited || ctx.Err() != nil {
		return err
	}
	none := c.ForwardedTracker.none.Load()
	if none == nil {
		none = c.noController(ctx, diagnosisTimeout)
	}
	switch {
	case none == nil:
		return err
	case c.ForwardedTracker.sent.Load():
		return none
	}
	return fmt.Errorf("%w; %w", err, none)
}

// WithinForwarded is like Within for a request that needs the active controller and that another client, such as kafka-go, sends.
func (c *Cluster) WithinForwarded(ctx context.Context) (context.Context, context.CancelFunc) {
	c.ForwardedTracker.begin()
	ctx, cancel := c.Within(ctx)
	return ctx, func() { cancel(); c.ForwardedTracker.end() }
}
