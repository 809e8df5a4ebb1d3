package batcher

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
)

// FeatureProbe checks whether all brokers support a feature that brokers of an older release lack. During a rolling upgrade, a client that starts using
// the feature too early could reach a broker that rejects it with a fatal error. It is safe for concurrent use.
type FeatureProbe struct {
	Self kafka.BrokerID
	Dial Dial
	// Feature names the feature in log messages.
	Feature string
	// Request is an empty request that only a broker with the feature responds to.
	Request kmsg.Request
	// NoController reports whether this broker cannot reach any controller. If it is nil, controllers are assumed to be reachable.
	NoController func() bool
	// Fenced reports whether a broker is fenced in the latest metadata image, which ends its probe. It may be nil.
	Fenced func(kafka.BrokerID) bool
	Logger *slog.Logger

	mu sync.Mutex // held during a probe, so that other callers wait for the same result
	// epochs holds the broker epochs of the brokers that passed the probe. A broker that has restarted may run a different release.
	epochs map[kafka.BrokerID]kafka.BrokerEpoch
	// retryAt is the earliest time of the next probe after a failed one. All clients wait for the same result, so one probe is enough.
	retryAt time.Time
	// failed is the broker that failed the last probe. retryAt no longer applies once callers stop listing that broker.
	failed kafka.BrokerID
	// unreachable maps each broker that could not be reached while no controller responded to the time until which it is skipped.
	unreachable map[kafka.BrokerID]time.Time
}

// ProbeTimeout is the timeout for probing one broker and the backoff before the next probe. Callers that are waiting for the result retry.
const ProbeTimeout = 500 * time.Millisecond

// unreachableBackoff is how long an unreachable broker is skipped.
const unreachableBackoff = 5 * time.Second

// errUnreachable indicates that the probe could not connect to a broker.
var errUnreachable = errors.New("broker is unreachable")

// Supported reports whether all of the given brokers, listed with their epochs, support the feature. An unreachable broker leads no partition that
// clients could use, and the controller soon fences it. If no controller responds, such a broker is ignored.
func (e *FeatureProbe) Supported(ctx context.Context, brokers map[kafka.BrokerID]kafka.BrokerEpoch) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.epochs == nil {
		e.epochs, e.unreachable = map[kafka.BrokerID]kafka.BrokerEpoch{}, map[kafka.BrokerID]time.Time{}
	}
	for id, epoch := range brokers {
		known, ok := e.epochs[id]
		if ok && known == epoch || id == e.Self || time.Now().Before(e.unreachable[id]) {
			continue
		}
		if _, listed := brokers[e.failed]; listed && time.Now().Before(e.retryAt) {
			return false
		}
		err := e.probeUnlessFenced(ctx, id)
		if errors.Is(err, ErrMoved) {
			continue
		}
		if errors.Is(err, errUnreachable) && e.NoController != nil && e.NoController() {
			e.unreachable[id] = time.Now().Add(unreachableBackoff)
			continue
		}
		if err != nil {
			e.failed, e.retryAt = id, time.Now().Add(ProbeTimeout)
			e.Logger.Info("feature is unavailable until all brokers support it", "feature", e.Feature, "broker", id, "error", err)
			return false
		}
		e.epochs[id] = epoch
	}
	return true
}

// probeUnlessFenced returns ErrMoved if the broker is fenced before it responds.
func (e *FeatureProbe) probeUnlessFenced(ctx context.Context, id kafka.BrokerID) error {
	fenced := func() bool { return e.Fenced != nil && e.Fenced(id) }
	if fenced() {
		return ErrMoved
	}
	var probing sync.WaitGroup
	defer probing.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	done := make(chan error, 1)
	probing.Go(func() { done <- e.probe(ctx, id) })
	return await(ctx, done, fenced)
}

func (e *FeatureProbe) probe(ctx context.Context, id kafka.BrokerID) error {
	ctx, cancel := context.WithTimeout(ctx, ProbeTimeout)
	defer cancel()
	conn, err := e.Dial(ctx, id)
	if err != nil {
		return errors.Join(errUnreachable, err)
	}
	defer conn.Close()
	_, err = conn.Do(ctx, e.Request)
	return err
}
