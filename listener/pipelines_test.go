package listener

import (
	"context"
	"crypto/tls"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kvorum/internal/testkit/testcert"
	"kvorum/internal/testkit/testseeds"
	"kvorum/protocol"
)

// TestPipelines runs random handler and client behavior. Requests must start in order and only if earlier requests allow it, responses must arrive in
// order, none may be lost, and connections must not leak. KVORUM_SEEDS=N runs N seeds, starting at KVORUM_SEED.
func TestPipelines(t *testing.T) {
	t.Parallel()
	first, n := testseeds.Range(t, 100)
	for seed := first; seed < first+n && !t.Failed(); seed++ {
		t.Run(fmt.Sprint("KVORUM_SEED=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { playPipelines(t, seed) })
		})
	}
}

func playPipelines(t *testing.T, seed uint64) {
	random := rand.New(rand.NewPCG(seed, 1))
	lines := make(map[string]*pipeline)
	for i := range 1 + random.IntN(3) {
		p := newPipeline(t, random, fmt.Sprint("client-", i))
		lines[p.name] = p
	}
	var leases atomic.Int32 // responses that have not been released
	var secret *tls.Config
	l := startInBubble(t, func(c *Config) {
		c.Quotas = quotas(t, brief, "client-id=client-2 request_percentage 1e9") // a quota that is never exceeded
		if random.IntN(10) == 0 {
			authority := testcert.New(t, "authority")
			c.TLS = certified{&tls.Config{Certificates: []tls.Certificate{authority.Issue(t, pkix.Name{CommonName: "broker"}, time.Hour)}}}
			secret = &tls.Config{RootCAs: authority.Pool(), ServerName: "localhost"}
		}
	}, func(h *protocol.Handlers[Handler]) {
		h.Bind(63, func(ctx context.Context, r *Request) (Response, error) {
			return lines[*r.ClientID].handle(ctx, r, &leases)
		})
	})
	var clients sync.WaitGroup
	for _, p := range lines {
		conn := l.dial(t).Conn
		if secret != nil {
			conn = tls.Client(conn, secret)
		}
		clients.Go(func() { p.write(conn) })
		clients.Go(func() { p.read(conn) })
	}
	drains, drops := random.IntN(3) == 0, false
	if drains {
		time.Sleep(time.Duration(random.IntN(4000)) * time.Millisecond)
		ctx, cancel := context.WithTimeout(t.Context(), time.Duration(1+random.IntN(8))*time.Second)
		drops = l.listener.Close(ctx) != nil
		cancel()
	}
	clients.Wait()
	if err := l.listener.Close(t.Context()); err != nil {
		t.Error(err)
	}
	for _, p := range lines {
		p.check(drains, drops)
	}
	if n := leases.Load(); n != 0 {
		t.Errorf("%d responses were not released", n)
	}
}

// pipeline models a client that sends requests without waiting for responses, and the handler's behavior for each request.
type pipeline struct {
	t     *testing.T
	name  string
	steps []step
	leave int // number of responses after which the client disconnects; -1 means after all
	// limited is true if the client has a quota, which restricts it to one request at a time.
	limited bool

	randomMu sync.Mutex
	random   *rand.Rand
	slow     bool

	mu       sync.Mutex
	begun    int
	running  map[int]bool
	quiet    time.Time // no request may start before this time
	answered int
}

// step is the handler's behavior for one request.
type step struct {
	work     time.Duration // time before later requests may start
	lets     int           // allows requests whose number is not a multiple of this value; 0 allows none
	wait     time.Duration
	watches  bool // the wait ends if the client disconnects
	throttle time.Duration
	result   result
	padding  int // extra bytes in the request
}

type result uint8

const (
	replies result = iota
	repliesRaw
	isSilent
	fails
)

var errPlanned = errors.New("planned failure")

func newPipeline(t *testing.T, random *rand.Rand, name string) *pipeline {
	p := &pipeline{t: t, name: name, leave: -1, running: map[int]bool{}, steps: make([]step, 1+random.IntN(50)), limited: name == "client-2"}
	some := func(one int, maximum int) int { // returns 1 to most with probability 1/one, otherwise 0
		if random.IntN(one) > 0 {
			return 0
		}
		return 1 + random.IntN(maximum)
	}
	calm, disconnects := random.IntN(2) == 0, random.IntN(4) == 0
	for i := range p.steps {
		s := step{
			work: time.Duration(some(4, 20)) * time.Millisecond, wait: time.Duration(some(2, 300)) * time.Millisecond,
			lets: []int{0, 1, 2, 5, 1000, 1000, 1000}[random.IntN(7)], watches: random.IntN(2) == 0, padding: some(20, 2*readAhead),
		}
		if !calm {
			s.throttle = time.Duration(some(10, 500)) * time.Millisecond
			s.result = result(some(6, int(isSilent)))
		}
		if disconnects && random.IntN(len(p.steps)) == 0 {
			s.result = fails
		}
		p.steps[i] = s
	}
	if last := &p.steps[len(p.steps)-1]; last.result == isSilent {
		last.result = replies // the last response tells the client that the run is complete
	}
	if random.IntN(4) == 0 {
		p.leave = random.IntN(len(p.steps))
	}
	p.random, p.slow = rand.New(rand.NewPCG(random.Uint64(), 2)), random.IntN(3) == 0
	return p
}

// pause returns a random client delay.
func (p *pipeline) pause() time.Duration {
	p.randomMu.Lock()
	defer p.randomMu.Unlock()
	if !p.slow || p.random.IntN(4) > 0 {
		return 0
	}
	return time.Duration(p.random.IntN(200)) * time.Millisecond
}

// piece returns a random size for the next write.
func (p *pipeline) piece() int {
	p.randomMu.Lock()
	defer p.randomMu.Unlock()
	return 1 + p.random.IntN([]int{60, 1000, 200_000}[p.random.IntN(3)])
}
