// Package scrub controls the brokers' scrubbers, which read stored records to find corruption. Call [Start] and then [Scrub.Wait] to check records now,
// and [Describe] to see a broker's progress and its unrepaired corruption.
package scrub

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"kvorum/admin/cluster"
	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
	"kvorum/internal/clock"
	"kvorum/protocol"
	"kvorum/protocol/scrubbing"
)

// ErrUnsupported is the error for a broker without a scrubber.
var ErrUnsupported = errors.New("the broker runs Apache Kafka or a kvorum release without a scrubber")

const (
	// The time between two polls grows from minPoll to maxPoll.
	minPoll, maxPoll = 100 * time.Millisecond, 2 * time.Second
	// restartTimeout is how long Wait waits for a broker that has stopped responding. A broker resumes its scrub after a restart.
	restartTimeout = time.Minute
	// retryTimeout is how long Wait waits for blocked repairs, which may only need a retry or a leader change.
	retryTimeout = 10 * time.Second
)

// Broker is the state of a scrub on one broker. Its Repairs counts the repairs since Start.
type Broker struct {
	ID int32 `json:"broker"`
	scrubbing.Status
	// Unsupported is true if the broker has no scrubber. Error is set if another broker did not report its state.
	Unsupported bool   `json:"unsupported,omitempty"`
	Error       string `json:"error,omitempty"`

	respondedAt  time.Time // zero if the scrub did not start
	activeAt     time.Time // when the broker was last scrubbing or repairing
	totalRepairs int64
}

// Scrub is a scrub on all brokers.
type Scrub struct {
	Brokers []Broker `json:"brokers"`

	access     conn.Access
	registered []cluster.BrokerInfo // parallel to Brokers
	query      scrubbing.Query
}

// Describe returns the state of the scrubber at an address. It requires DESCRIBE on the cluster.
func Describe(ctx context.Context, c connection.Cluster, address string) (status scrubbing.Status, err error) {
	err = request(ctx, conn.Of(c).Access, address, protocol.KeyDescribeScrub, "", scrubbing.Query{}, &status)
	return status, err
}

// Start starts a scrub on every broker, and fails if no broker accepts it. It requires ALTER on the cluster.
func Start(ctx context.Context, c connection.Cluster, q scrubbing.Query) (*Scrub, error) {
	if len(q.Topics) > 0 {
		if err := conn.Of(c).CheckTopics(ctx, q.Topics); err != nil {
			return nil, err
		}
	}
	registered, err := cluster.Registered(ctx, conn.Of(c))
	if err != nil {
		return nil, err
	}
	s := &Scrub{Brokers: make([]Broker, len(registered)), access: conn.Of(c).Access, registered: registered, query: q}
	failures := make([]error, len(registered))
	conn.EachBroker(registered, func(i int, info *cluster.BrokerInfo) {
		b := &s.Brokers[i]
		b.ID, b.Findings = info.ID, []scrubbing.Finding{}
		switch failures[i] = request(ctx, s.access, info.Address(), protocol.KeyStartScrub, scrubbing.StartSubject, q, &b.Status); {
		case failures[i] == nil:
			b.respondedAt, b.totalRepairs, b.Repairs = time.Now(), b.Repairs, 0
		case errors.Is(failures[i], ErrUnsupported):
			b.Unsupported = true
		default:
			b.Error = failures[i].Error()
		}
	})
	if len(failures) > 0 && !slices.Contains(failures, nil) {
		return nil, fmt.Errorf("no broker started the scrub: broker %d: %w", registered[0].ID, failures[0])
	}
	return s, nil
}

// Wait updates Brokers until the scrub has finished and no repair is in progress. It calls progress after each update.
func (s *Scrub) Wait(ctx context.Context, progress func()) error {
	for pause := minPoll; slices.ContainsFunc(s.Brokers, Broker.busy); pause = min(pause*5/4, maxPoll) {
		if !clock.Sleep(ctx, pause) {
			return ctx.Err()
		}
		if s.poll(ctx); !slices.ContainsFunc(s.Brokers, Broker.busy) {
			s.poll(ctx) // The last broker to finish may have found a gap on a broker that had already responded.
		}
		progress()
	}
	return ctx.Err()
}

func (b Broker) busy() bool {
	if b.Error != "" {
		return time.Since(b.respondedAt) < restartTimeout
	}
	return b.active() || b.has(scrubbing.Blocked) && time.Since(b.activeAt) < retryTimeout
}

func (b Broker) active() bool { return b.Pending > 0 || b.has(scrubbing.Repairing) }

func (b Broker) has(state scrubbing.State) bool {
	return slices.ContainsFunc(b.Findings, func(f scrubbing.Finding) bool { return f.State == state })
}

func (s *Scrub) poll(ctx context.Context) {
	conn.EachBroker(s.registered, func(i int, info *cluster.BrokerInfo) {
		b := &s.Brokers[i]
		if b.respondedAt.IsZero() {
			return
		}
		var status scrubbing.Status
		if err := request(ctx, s.access, info.Address(), protocol.KeyDescribeScrub, "", s.query, &status); err != nil {
			b.Error = err.Error()
			return
		}
		if b.active() {
			b.activeAt = time.Now()
		}
		total := status.Repairs
		status.Bytes, status.Repairs = b.Bytes, b.Repairs+max(total-b.totalRepairs, 0) // A restart resets the counter.
		b.Status, b.Error, b.respondedAt, b.totalRepairs = status, "", time.Now(), total
	})
}

func request(ctx context.Context, access conn.Access, address string, key protocol.Key, subject string, query, result any) error {
	return conn.BrokerAPI{Key: key, Subject: subject, Unsupported: ErrUnsupported}.Query(ctx, access, address, query, result)
}
