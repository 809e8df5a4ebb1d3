//go:build processes && linux

package failover

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

const (
	// produceTimeout is how long a leader may hold a Produce request. The retry uses the same connection.
	produceTimeout = 300 * time.Millisecond
	// attemptTimeout is how long a connection may be silent while its broker remains the leader.
	attemptTimeout = time.Second
)

// router sends the requests of one probe to partition leaders. It abandons a request as soon as any broker reports another leader, so that client
// timeouts do not count toward the failover time. It keeps its other connections, because TLS and SCRAM handshakes would load the healthy nodes.
type router struct {
	leaders *leaders
	brokers map[int32]*kgo.Broker
	probe   *probe
}

func (b *testbed) newRouter(p *probe, options ...kgo.Opt) *router {
	// The request versions of Kafka 4.0 identify topics by name, and add partitions to a transaction implicitly (KIP-890).
	options = append(options, kgo.MaxVersions(kversion.V4_0_0()), kgo.ProduceRequestTimeout(produceTimeout), kgo.RequestTimeoutOverhead(attemptTimeout))
	r := &router{leaders: b.leaders, brokers: map[int32]*kgo.Broker{}, probe: p}
	for i, broker := range b.NewClient(options...).SeedBrokers() {
		r.brokers[b.brokers[i].id] = broker
	}
	return r
}

// send repeats a request until it succeeds, the leader returns an error that is not retriable, or the context is canceled.
func (r *router) send(ctx context.Context, to partition, req kmsg.Request) (kmsg.Response, error) {
	for ; ctx.Err() == nil; time.Sleep(pollInterval) {
		leader := r.leaders.of(to)
		resp, err := r.attempt(ctx, leader, to, req)
		if err == nil {
			return resp, nil
		}
		r.failed(req.Key(), to, leader, err)
		if code, ok := errors.AsType[*kerr.Error](err); ok && !code.Retriable && code != kerr.ConcurrentTransactions {
			return nil, err
		}
	}
	return nil, ctx.Err()
}

// failed records a failed attempt and requests new metadata.
func (r *router) failed(apiKey int16, to partition, leader int32, err error) {
	r.probe.failed(fmt.Sprintf("%s for %v on broker %d: %v", kmsg.NameForKey(apiKey), to, leader, err))
	r.leaders.refreshes.Add(1)
}

// attempt sends a request once.
func (r *router) attempt(ctx context.Context, leader int32, to partition, req kmsg.Request) (kmsg.Response, error) {
	if r.brokers[leader] == nil {
		return nil, kerr.LeaderNotAvailable
	}
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel()
	watching.Go(func() {
		defer cancel()
		for sleep(ctx, pollInterval) && r.leaders.of(to) == leader {
			r.leaders.refreshes.Add(1)
		}
	})
	resp, err := r.brokers[leader].Request(ctx, req)
	if err != nil {
		return nil, err
	}
	return resp, kerr.ErrorForCode(errorCode(resp))
}

// sleep waits for the given time. It returns false if the context is canceled first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}
