package conn

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/clock"
)

const (
	// minSilence is the shortest silence after which a node is skipped. It allows for one retransmitted SYN, which takes a second.
	minSilence = 1250 * time.Millisecond
	// latencyFactor times the highest latency of the other nodes is added to minSilence, for distant clusters and busy machines.
	latencyFactor = 3
	// silenceTick is the unit in which silence is counted. A pause of this process counts as one tick, so it is not blamed on the node.
	silenceTick = 50 * time.Millisecond
	// failoverBudget is the time after the start of an operation at which it stops waiting for another node to replace an unreachable one.
	failoverBudget = 2 * time.Second
	// maxClosedHandshakes is the number of consecutive connections that a broker may close during their setup before it is skipped.
	maxClosedHandshakes = 3
)

// Liveness is the failure detector of one short, read-only operation. It skips a node that has sent no byte on any connection although another node
// has. The first bytes are a TLS handshake or an ApiVersions response, which do not depend on the size of a result, so a node that is only slow to
// complete a request keeps its whole timeout. A skipped node is not tried again, and all requests to it fail immediately.
//
// Liveness is safe for concurrent use. A nil Liveness skips no node.
type Liveness struct {
	start time.Time

	mu      sync.Mutex
	nodes   map[string]*nodeLiveness // by HOST:PORT
	brokers map[int32]string         // the addresses of the brokers that Unreachable reports
	latency time.Duration            // the longest wait for a node's first byte, or 0 if no node has responded
}

type nodeLiveness struct {
	responded bool
	closed    int   // consecutive connections that the node closed during their setup
	failure   error // nil unless the node is currently unreachable
	skipped   bool  // failure is final
}

// NewLiveness returns a Liveness for an operation that starts now.
func NewLiveness() *Liveness {
	return &Liveness{start: time.Now(), nodes: map[string]*nodeLiveness{}, brokers: map[int32]string{}}
}

// The reasons for skipping a node. They are not timeouts, because franz-go would retry a timeout.
var (
	errSilent  = errors.New("not responding")
	errClosing = errors.New("it closes new connections")
)

// Unreachable returns an error for each broker that the operation has tried and failed to reach, sorted by ID.
func (l *Liveness) Unreachable() (all []error) {
	if l == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(l.brokers)) {
		if n := l.nodes[l.brokers[id]]; n != nil && n.failure != nil {
			all = append(all, fmt.Errorf("could not reach broker %d at %s (%s)", id, l.brokers[id], Reason(n.failure)))
		}
	}
	return all
}

// ExpectBroker makes Liveness.Unreachable report a broker if it fails. Connect calls it for the brokers that are not fenced.
func (a Access) ExpectBroker(id int32, address string) {
	a.Liveness.update(address, func(*nodeLiveness) { a.Liveness.brokers[id] = address })
}

// update calls change with the lock held.
func (l *Liveness) update(address string, change func(*nodeLiveness)) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.nodes[address] == nil {
		l.nodes[address] = &nodeLiveness{}
	}
	change(l.nodes[address])
}

// responded records the first byte of a connection.
func (l *Liveness) responded(address string, latency time.Duration) {
	l.update(address, func(n *nodeLiveness) {
		if n.skipped {
			return
		}
		if !n.responded {
			l.latency = max(l.latency, latency, 1)
		}
		n.responded, n.failure = true, nil
	})
}

// dialFailed records a failure such as a refused connection. The node is not skipped.
func (l *Liveness) dialFailed(address string, err error) {
	l.update(address, func(n *nodeLiveness) {
		if !n.skipped {
			n.failure = err
		}
	})
}

// skipped returns an error if the node is skipped. It is a dial error, which makes clients try the next broker.
func (l *Liveness) skipped(address string) (err error) {
	l.update(address, func(n *nodeLiveness) {
		if n.skipped {
			err = &net.OpError{Op: "dial", Net: "tcp", Err: fmt.Errorf("%s: %w", address, n.failure)}
		}
	})
	return err
}

// watch counts a node's silence until stop is called, and calls abort if the node is skipped in that time.
func (l *Liveness) watch(address string, abort func()) (stop func()) {
	if l == nil {
		return func() {}
	}
	ctx, cancel := context.WithCancel(context.Background())
	var watching sync.WaitGroup
	watching.Go(func() {
		for silence := silenceTick; clock.Sleep(ctx, silenceTick); silence += silenceTick {
			l.update(address, func(n *nodeLiveness) {
				if !n.responded && l.latency > 0 && silence >= l.silenceLimit() {
					n.skipped, n.failure = true, errSilent
				}
			})
			if l.skipped(address) != nil {
				abort()
				return
			}
		}
	})
	return func() { cancel(); watching.Wait() }
}

// silenceLimit requires the lock.
func (l *Liveness) silenceLimit() time.Duration { return minSilence + latencyFactor*l.latency }

// PeerTimeout returns how long to wait for a small response that another node has already given.
func (a Access) PeerTimeout() time.Duration {
	if a.Liveness == nil {
		return ResponseTimeout
	}
	a.Liveness.mu.Lock()
	defer a.Liveness.mu.Unlock()
	return min(a.Liveness.silenceLimit(), ResponseTimeout)
}

// SilentHost reports whether a node on the host has been skipped for its silence.
func (a Access) SilentHost(host string) bool {
	if a.Liveness == nil {
		return false
	}
	a.Liveness.mu.Lock()
	defer a.Liveness.mu.Unlock()
	for address, n := range a.Liveness.nodes {
		if h, _, _ := net.SplitHostPort(address); h == host && errors.Is(n.failure, errSilent) {
			return true
		}
	}
	return false
}

// overdue reports whether the operation has used up failoverBudget.
func (l *Liveness) overdue() bool { return l != nil && time.Since(l.start) > failoverBudget }

// checkAlive returns an error if a node is skipped, and probes the node if it has not responded yet. It is for connections that bypass the dialer.
func (a Access) checkAlive(ctx context.Context, address string) error {
	unknown := false
	if a.Liveness.update(address, func(n *nodeLiveness) { unknown = !n.responded }); unknown {
		// The caller's own request reports other errors better.
		_, _ = Send[*kmsg.ApiVersionsResponse](ctx, address, ResponseTimeout, kmsg.NewPtrApiVersionsRequest(), a.ConnectOptions()...)
	}
	return a.Liveness.skipped(address)
}

// clientOptions makes a client move on to another broker quickly. Its retries are still limited by Access.Timeout.
func (l *Liveness) clientOptions() []kgo.Opt {
	if l == nil {
		return nil
	}
	return []kgo.Opt{
		kgo.WithHooks(handshakeHook{l}), kgo.AlwaysRetryEOF(), kgo.RequestRetries(60),
		kgo.RetryBackoffFn(func(failures int) time.Duration { return time.Duration(failures) * 20 * time.Millisecond }),
	}
}

// handshakeHook skips brokers that accept connections and close them, as a proxy in front of a dead broker does.
type handshakeHook struct{ liveness *Liveness }

// OnBrokerConnect implements kgo.HookBrokerConnect.
func (h handshakeHook) OnBrokerConnect(b kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	if b.NodeID < 0 {
		return // A bootstrap address may lead to another broker on the next attempt.
	}
	h.liveness.update(net.JoinHostPort(b.Host, fmt.Sprint(b.Port)), func(n *nodeLiveness) {
		if !closedByPeer(err) {
			n.closed = 0
		} else if n.closed++; n.closed >= maxClosedHandshakes {
			n.skipped, n.failure = true, errClosing
		}
	})
}
