package controllers

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/metadata/core"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/security/link"
)

// probeTimeout is the timeout for querying one controller for the leader (controller.quorum.request.timeout.ms).
const probeTimeout = 2 * time.Second

// Discovery finds the active controller by probing the quorum. Any controller, kvorum or Apache Kafka, responds to a metadata log Fetch at epoch 0
// with the leader that it knows. Only one probe round runs at a time, and all waiting callers share its result.
type Discovery struct {
	options   link.Options
	clusterID string
	quorum    core.Quorum

	// rejects reports whether leaders of the given epoch must be ignored. If it is nil, all leaders are accepted.
	rejects func(kafka.LeaderEpoch) bool
	// check returns an error if a response must be ignored. If it is nil, all responses are accepted.
	check func(*kmsg.FetchResponse) error

	mu      sync.Mutex
	known   *Leader
	highest kafka.LeaderEpoch // highest epoch in any accepted response
	probing chan struct{}     // closed when the current probe round ends; nil between rounds
}

// NewDiscovery returns a Finder that probes the controllers of quorum.
func NewDiscovery(clusterID string, options link.Options, quorum core.Quorum) *Discovery {
	return &Discovery{options: options, clusterID: clusterID, quorum: quorum}
}

// Restrict hides the controllers that the broker does not follow, so that it neither registers with them nor acts on their responses. rejects identifies
// their epochs, and check their Fetch responses. It must be called before the first call to Leader.
func (f *Discovery) Restrict(rejects func(kafka.LeaderEpoch) bool, check func(*kmsg.FetchResponse) error) {
	f.rejects, f.check = rejects, check
}

// Leader implements Finder.
func (f *Discovery) Leader(ctx context.Context) (Leader, error) {
	for attempt := 1; ; attempt++ {
		known, round, mine := f.join()
		if known != nil {
			return *known, nil
		}
		if mine {
			f.probeAll(ctx, round)
		} else {
			select {
			case <-round:
			case <-ctx.Done():
				return Leader{}, ctx.Err()
			}
		}
		f.mu.Lock()
		known = f.known
		f.mu.Unlock()
		if known != nil {
			return *known, nil
		}
		if !clock.Sleep(ctx, retryBackoff.Jittered(attempt, rand.Float64())) {
			return Leader{}, ctx.Err()
		}
	}
}

// join returns the leader if it is known, and otherwise the current probe round. mine is true if the caller started the round and must run it.
func (f *Discovery) join() (known *Leader, round chan struct{}, mine bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.known != nil && f.rejects != nil && f.rejects(f.known.Epoch) {
		f.known = nil
	}
	if f.known != nil {
		return f.known, nil, false
	}
	if f.probing == nil {
		f.probing, mine = make(chan struct{}), true
	}
	return nil, f.probing, mine
}

// Stale implements Finder.
func (f *Discovery) Stale(l Leader) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.known != nil && *f.known == l {
		f.known = nil
	}
}

// Learned records a leader that another component, such as the metadata fetcher, has discovered. It ignores leaders of older epochs.
func (f *Discovery) Learned(l Leader) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if l.Epoch < f.highest || !l.Address.Known() || f.rejects != nil && f.rejects(l.Epoch) {
		return
	}
	f.highest, f.known = l.Epoch, &l
}

// probeAll probes all bootstrap addresses concurrently and then ends the round.
func (f *Discovery) probeAll(ctx context.Context, round chan struct{}) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	var probes sync.WaitGroup
	for _, address := range f.quorum.Bootstrap {
		probes.Go(func() {
			l, err := f.probe(ctx, address)
			if err != nil || l.ID < 0 {
				return // the next round retries
			}
			f.Learned(l)
			if l.Address == address || len(f.quorum.Bootstrap) == 1 {
				cancel() // the leader itself has responded
			}
		})
	}
	probes.Wait()
	f.mu.Lock()
	f.probing = nil
	f.mu.Unlock()
	close(round)
}

// probe queries one controller for the current leader.
func (f *Discovery) probe(ctx context.Context, address kafka.Endpoint) (Leader, error) {
	c, err := link.Open(ctx, address, f.options)
	if err != nil {
		return Leader{}, err
	}
	defer c.Close()
	body, err := c.Do(ctx, f.probeRequest())
	if err != nil {
		return Leader{}, err
	}
	resp := body.(*kmsg.FetchResponse)
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 || f.check != nil && f.check(resp) != nil {
		return Leader{ID: kafka.NoNode}, nil
	}
	part := &resp.Topics[0].Partitions[0]
	return f.quorum.LeaderOf(address, resp, part), nil
}

// probeRequest returns the Fetch request that queries for the leader.
func (f *Discovery) probeRequest() *kmsg.FetchRequest {
	req := core.NewFetch(f.clusterID)
	req.ReplicaID, req.ReplicaState.ID = -1, -1
	return req
}
