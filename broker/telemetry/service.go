// Package telemetry receives the metrics that clients push to a broker (KIP-714). It is the shell around package core: it serializes access to the
// store, decodes payloads outside the lock, and passes accepted pushes to the OTLP forwarder. The request handlers, the DescribeClients request and
// the Prometheus collector use it.
package telemetry

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"

	"kvorum/broker/telemetry/core"
	"kvorum/broker/telemetry/otlp"
	"kvorum/broker/telemetry/payload"
	"kvorum/config"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/internal/problem"
	"kvorum/metadatalog/image"
	"kvorum/protocol/clients"
	"kvorum/protocol/errcode"
)

// Config holds the configuration and dependencies of a Service.
type Config struct {
	config.Telemetry
	Broker    kafka.BrokerID
	ClusterID string
	Clock     clock.Clock
	Logger    *slog.Logger
}

// Service handles the telemetry requests of one broker. It is safe for concurrent use. A nil Service means that telemetry is disabled, and supports
// Run, Publish, Problems, Instances and Metrics.
type Service struct {
	cfg       Config
	forwarder *otlp.Forwarder // nil if no endpoint is configured
	decoders  *decoders

	mu       sync.Mutex
	store    *core.Store
	problems []problem.Problem // the subscriptions that cannot be evaluated
	counts   Counts
}

// Counts holds the numbers of requests since the broker started.
type Counts struct {
	// Gets and Pushes count the requests by their error code.
	Gets, Pushes map[errcode.Code]int64
	// PushedBytes is the size of the accepted pushes, as the clients sent them.
	PushedBytes int64
}

// New returns the service of a broker, or nil if telemetry is disabled.
func New(cfg Config) (*Service, error) {
	if !cfg.Enabled {
		return nil, nil
	}
	s := &Service{
		cfg: cfg, decoders: newDecoders(), store: core.NewStore(core.DefaultLimits(cfg.MaxBytes)),
		counts: Counts{Gets: map[errcode.Code]int64{errcode.None: 0}, Pushes: map[errcode.Code]int64{errcode.None: 0}},
	}
	if cfg.OTLP.URL == "" {
		return s, nil
	}
	var err error
	s.forwarder, err = otlp.New(otlp.Config{OTLP: cfg.OTLP, MaxBytes: cfg.MaxBytes, Broker: cfg.Broker, ClusterID: cfg.ClusterID, Logger: cfg.Logger})
	return s, err
}

// Run forwards pushes until ctx is canceled. It returns immediately if no endpoint is configured.
func (s *Service) Run(ctx context.Context) {
	if s != nil && s.forwarder != nil {
		s.forwarder.Run(ctx)
	}
}

// Publish applies the subscriptions of an image if they changed.
func (s *Service) Publish(c *image.Changes, im *image.Image) {
	if s == nil {
		return
	}
	for change := range c.Configs() {
		if change.Either().Resource.Type == image.ResourceClientMetrics {
			s.loadSubscriptions(im)
			return
		}
	}
}

func (s *Service) loadSubscriptions(im *image.Image) {
	var subscriptions []config.ClientSubscription
	var problems []problem.Problem
	for stored := range im.Configs() {
		if stored.Resource.Type != image.ResourceClientMetrics {
			continue
		}
		subscription, err := config.ParseClientSubscription(stored.Values())
		if err == nil {
			subscriptions = append(subscriptions, subscription)
			continue
		}
		s.cfg.Logger.Warn("ignoring a client metrics subscription", "subscription", stored.Resource.Name, "error", err)
		problems = append(problems, problem.Problem{
			Kind:    problem.SubscriptionUnsupported,
			Summary: fmt.Sprintf("client metrics subscription %q is ignored: %v", stored.Resource.Name, err),
			Impact:  "the subscription requests no metrics from clients",
			Remedy:  "rewrite the match config of the subscription in RE2 syntax, or delete the subscription",
		})
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.store.SetSubscriptions(subscriptions)
	s.problems = problems
}

// MaxBytes returns the maximum size of a push.
func (s *Service) MaxBytes() int { return s.cfg.MaxBytes }

// Subscribe handles a GetTelemetrySubscriptions request. It returns the instance ID, which is a new one if the key has none.
func (s *Service) Subscribe(key core.Key, c core.Client) (kafka.UUID, core.Assignment, errcode.Code) {
	if key.ID.IsZero() {
		key.ID, _ = kafka.RandomUUID(rand.Reader) // The system's random source does not fail.
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	assignment, code := s.store.Get(s.cfg.Clock.Now(), key, c)
	s.counts.Gets[code]++
	return key.ID, assignment, code
}

// Push handles a PushTelemetry request. It does not retain the caller's payload. If ctx is canceled while the push waits to be decoded, the
// push is discarded as throttled.
func (s *Service) Push(ctx context.Context, p core.Push) errcode.Code {
	s.mu.Lock()
	code := s.store.Admit(s.cfg.Clock.Now(), &p)
	if code != errcode.None {
		s.counts.Pushes[code]++
	}
	s.mu.Unlock()
	if code != errcode.None {
		return code
	}
	var totals []payload.Total
	var verbatim bool
	var decompressedBytes int
	var err error
	decoded := s.decoders.runFor(ctx, core.Owner(p.Key, &p.Client).String(), func(buffer *payload.Buffer) {
		totals, verbatim, err = payload.DecodeTotals(p.Payload, s.cfg.MaxBytes, buffer)
		decompressedBytes = buffer.Len()
	})
	if !decoded {
		return s.countRejection(p.Key, errcode.ThrottlingQuotaExceeded)
	} else if err != nil {
		return s.reject(&p, err)
	}
	p.Payload.Data = bytes.Clone(p.Payload.Data) // The request's frame can be much larger than the payload.
	s.mu.Lock()
	requested := s.store.Record(s.cfg.Clock.Now(), &p, totals)
	s.counts.Pushes[errcode.None]++
	s.counts.PushedBytes += int64(len(p.Payload.Data))
	s.mu.Unlock()
	if requested && s.forwarder != nil && len(totals) > 0 {
		s.forwarder.Enqueue(&otlp.Push{Push: p, Verbatim: verbatim, DecompressedBytes: decompressedBytes})
	}
	return errcode.None
}

// reject handles a payload that could not be decoded. INVALID_RECORD makes a client stop pushing, so it is returned only for a malformed payload.
func (s *Service) reject(p *core.Push, err error) errcode.Code {
	code := errcode.InvalidRecord
	if errors.Is(err, payload.ErrTooLarge) {
		code = errcode.TelemetryTooLarge
	}
	s.cfg.Logger.Warn("rejected client metrics", "principal", clients.Text(p.Key.Principal), "client_id", clients.Text(p.Client.ClientID),
		"address", p.Client.Address, "error", err)
	return s.countRejection(p.Key, code)
}

func (s *Service) countRejection(key core.Key, code errcode.Code) errcode.Code {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.store.Reject(key, code)
	s.counts.Pushes[code]++
	return code
}

// Instances returns the client instances that have recently sent a telemetry request to this broker, ordered by principal and instance ID.
func (s *Service) Instances() []core.Instance {
	if s == nil {
		return nil
	}
	s.mu.Lock()
	all := s.store.Instances(s.cfg.Clock.Now())
	s.mu.Unlock()
	slices.SortFunc(all, func(a, b core.Instance) int {
		return cmp.Or(cmp.Compare(a.Key.Principal, b.Key.Principal), a.Key.ID.Compare(b.Key.ID))
	})
	return all
}

// Metrics decodes the latest push of an instance, and reports whether this broker has one.
func (s *Service) Metrics(key core.Key) (m payload.Metrics, ok bool) {
	if s == nil {
		return m, false
	}
	s.mu.Lock()
	encoded, ok := s.store.LastPush(s.cfg.Clock.Now(), key)
	s.mu.Unlock()
	if !ok {
		return m, false
	}
	s.decoders.run(func(buffer *payload.Buffer) {
		data, err := payload.Decode(encoded, s.cfg.MaxBytes, buffer)
		m, ok = payload.Flatten(data), err == nil
		m.Bytes = buffer.Len()
	})
	return m, ok
}

// Snapshot holds the values for one Prometheus scrape.
type Snapshot struct {
	Counts
	Store  core.Stats
	Series []core.Series
	// Forwarder is nil if no endpoint is configured.
	Forwarder *otlp.Stats
}

// Snapshot returns the current statistics and aggregates.
func (s *Service) Snapshot() Snapshot {
	var snapshot Snapshot
	if s.forwarder != nil {
		snapshot.Forwarder = new(s.forwarder.Stats())
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.cfg.Clock.Now()
	snapshot.Counts = Counts{maps.Clone(s.counts.Gets), maps.Clone(s.counts.Pushes), s.counts.PushedBytes}
	snapshot.Store, snapshot.Series = s.store.Stats(now), s.store.Series(now)
	return snapshot
}

// Problems returns the subscriptions that are ignored, and the failure of the forwarder.
func (s *Service) Problems() []problem.Problem {
	if s == nil {
		return nil
	}
	s.mu.Lock()
	problems := slices.Clone(s.problems)
	s.mu.Unlock()
	if s.forwarder != nil {
		problems = append(problems, s.forwarder.Problems()...)
	}
	return problems
}
