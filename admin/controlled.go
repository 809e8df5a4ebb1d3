package admin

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
)

// Brokers hand what only the active controller can do on to it, and where there is none
// they wait for one, for as long as the request says. Who asked sees a timeout that
// tells nothing. So a question that takes long brings up another one, whether there is
// a controller; and if there is none the command ends with that.

// needController are the requests that brokers hand to the active controller.
var needController = []kmsg.Key{
	kmsg.CreateTopics, kmsg.DeleteTopics, kmsg.CreatePartitions, kmsg.AlterConfigs, kmsg.IncrementalAlterConfigs, kmsg.ElectLeaders,
	kmsg.AlterPartitionAssignments, kmsg.ListPartitionReassignments, kmsg.UnregisterBroker, kmsg.CreateACLs, kmsg.DeleteACLs,
	kmsg.AlterClientQuotas, kmsg.AlterUserSCRAMCredentials, kmsg.CreateDelegationToken, kmsg.RenewDelegationToken, kmsg.ExpireDelegationToken,
	kmsg.UpdateFeatures, kmsg.UnregisterController,
}

// longWait is after what time somebody looks whether there is a controller: what a
// controller does takes milliseconds.
const longWait = time.Second

// controlled counts the requests under way that need a controller. It is a hook of the
// client, so that no command has to think of it.
type controlled struct {
	waiting atomic.Int32
	made    atomic.Bool // there was one
	// none is what was found out of the controllers, if that is that none is active.
	none atomic.Pointer[NoController]
}

// OnBrokerWrite implements kgo.HookBrokerWrite.
func (w *controlled) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if slices.Contains(needController, kmsg.Key(key)) {
		w.begin()
	}
}

func (w *controlled) begin() {
	w.made.Store(true)
	w.waiting.Add(1)
}

// OnBrokerE2E implements kgo.HookBrokerE2E: it comes when the request has its answer,
// or will have none.
func (w *controlled) OnBrokerE2E(_ kgo.BrokerMetadata, key int16, _ kgo.BrokerE2E) {
	if slices.Contains(needController, kmsg.Key(key)) {
		w.end()
	}
}

func (w *controlled) end() { w.waiting.Add(-1) }

// within bounds one answer. It ends early where the answer waits for a controller, and
// none is active.
func (c *Cluster) within(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(ctx, c.access.Timeout)
	look := time.AfterFunc(longWait, func() {
		if c.controlled.waiting.Load() > 0 && c.noController(ctx) != nil {
			cancel()
		}
	})
	return ctx, func() { look.Stop(); cancel() }
}

// noController asks for the state of the quorum, and returns what it finds if that is
// that no controller is active.
func (c *Cluster) noController(ctx context.Context) *NoController {
	_, _, err := quorumFrom(ctx, c.access.Brokers[0], false, patience, c.access.reach()...)
	var none *NoController
	if !errors.As(err, &none) {
		return nil
	}
	if other, ok := c.access.quorumElsewhere(ctx); ok {
		none.Isolated, none.Connected = c.access.Brokers[0], other.address
	} else if ctx.Err() != nil {
		return nil // The other brokers had no time to respond.
	}
	c.controlled.none.Store(none)
	return none
}

// Explain returns the error of a command: err itself, or if that is a timeout and no
// controller is active, that, which is why a command that needs one has failed and may
// be why another one has.
func (c *Cluster) Explain(ctx context.Context, err error) error {
	waited := timedOut(err) || errors.Is(err, context.Canceled) || errors.Is(err, kerr.RequestTimedOut) || errors.Is(err, kafka.RequestTimedOut)
	if !waited || ctx.Err() != nil {
		return err
	}
	none := c.controlled.none.Load()
	if none == nil {
		none = c.noController(ctx)
	}
	switch {
	case none == nil:
		return err
	case c.controlled.made.Load():
		return none
	}
	return fmt.Errorf("%w; %w", err, none)
}
