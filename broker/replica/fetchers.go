package replica

import (
	"context"
	"hash/fnv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
)

// FetchConfig configures follower fetches. The fields correspond to Apache Kafka configs.
type FetchConfig struct {
	// Fetchers is the initial num.replica.fetchers (see SetFetchers): the number of fetchers, each with its own connection, that share the partitions of
	// one leader. One is enough unless the machines have more cores than a leader and its followers can otherwise use.
	Fetchers int
	// MaxBytes limits the records of one partition in a response (replica.fetch.max.bytes), and ResponseBytes limits the records of all partitions
	// (replica.fetch.response.max.bytes). A larger batch is still returned in full.
	MaxBytes, ResponseBytes int32
	// The leader waits up to MaxWait (replica.fetch.wait.max.ms) for MinBytes (replica.fetch.min.bytes).
	MinBytes int32
	MaxWait  time.Duration
	// Backoff is the maximum delay after a failure (replica.fetch.backoff.ms). The delay starts at one fiftieth of Backoff and doubles, with jitter.
	Backoff time.Duration
	// Timeout limits one request to the leader (replica.socket.timeout.ms).
	Timeout time.Duration
}

// Peers connects to other brokers.
type Peers interface {
	// Dial connects to a broker's inter-broker listener.
	Dial(ctx context.Context, to kafka.Endpoint) (Link, error)
	// Endpoint returns the name of the inter-broker listener.
	Endpoint() string
}

// Link is a connection to another broker that carries one request at a time.
type Link interface {
	// Do sends req at the highest version that both sides support and returns the response, whose byte slices are valid until the next Do. After any
	// error, including ctx's, the link is unusable.
	Do(ctx context.Context, req kmsg.Request) (kmsg.Response, error)
	// DoInterruptible is like Do. When interrupt is done, it makes a kvorum leader respond to a waiting fetch, and the link stays usable.
	DoInterruptible(ctx, interrupt context.Context, req kmsg.Request) (kmsg.Response, error)
	Close()
}

// fetchers is the set of replica fetchers: num.replica.fetchers for each broker that leads partitions hosted here. The size of the set is bounded by
// the number of brokers that have appeared in the image.
type fetchers struct {
	ps *Partitions

	mu sync.Mutex
	// perSource is the number of fetchers that share the partitions of one source broker.
	perSource int
	all       map[fetcherKey]*fetcher
	// byPartition maps each followed partition to its fetcher.
	byPartition map[*Partition]*fetcher
	// start starts a fetcher. It is nil except while run is running.
	start func(*fetcher)
}

type fetcherKey struct {
	source kafka.BrokerID
	index  int
}

func newFetchers(ps *Partitions) *fetchers {
	return &fetchers{ps: ps, perSource: ps.rules.Fetchers, all: map[fetcherKey]*fetcher{}, byPartition: map[*Partition]*fetcher{}}
}

// run runs the fetchers until ctx is done, and waits for them to exit.
func (fs *fetchers) run(ctx context.Context) {
	var running sync.WaitGroup
	fs.mu.Lock()
	fs.start = func(f *fetcher) { running.Go(func() { f.run(ctx) }) }
	for _, f := range fs.all {
		fs.start(f)
	}
	fs.mu.Unlock()
	<-ctx.Done()
	fs.mu.Lock()
	fs.start = nil
	fs.mu.Unlock()
	running.Wait()
}

// assign makes a partition fetch from its leader, or stop fetching if it has none. Fetching starts even if the partition was backing off after an error,
// because the image has changed.
func (fs *fetchers) assign(p *Partition, state *image.Partition) {
	if state.Leader == kafka.NoLeader {
		fs.remove(p)
		return
	}
	fs.mu.Lock()
	defer fs.mu.Unlock()
	was, next := fs.byPartition[p], fs.fetcher(fetcherKey{state.Leader, fs.index(p)})
	if was != nil && was != next {
		was.post(p, stopFetching)
	}
	fs.byPartition[p] = next
	next.post(p, startFetching)
}

// wake makes the fetcher of a partition check its position, because its log has been replaced.
func (fs *fetchers) wake(p *Partition) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if f := fs.byPartition[p]; f != nil {
		f.post(p, startFetching)
	}
}

// remove stops fetching a partition.
func (fs *fetchers) remove(p *Partition) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if was := fs.byPartition[p]; was != nil {
		was.post(p, stopFetching)
		delete(fs.byPartition, p)
	}
}

// SetFetchers changes num.replica.fetchers. A partition that moves to another fetcher continues there. If the old fetcher still receives a response
// for it, the partition's core validates that response as it would after a leader change.
func (ps *Partitions) SetFetchers(n int) {
	fs := ps.fetchers
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if n == fs.perSource {
		return
	}
	fs.perSource = n
	for p, was := range fs.byPartition {
		next := fs.fetcher(fetcherKey{was.source, fs.index(p)})
		if next == was {
			continue
		}
		was.post(p, stopFetching)
		fs.byPartition[p] = next
		next.post(p, startFetching)
	}
}

// Reconnect replaces the fetchers' connections to a broker unless they still work. After a network outage, a connection can wait many seconds
// for a TCP retransmission.
func (ps *Partitions) Reconnect(source kafka.BrokerID) {
	fs := ps.fetchers
	fs.mu.Lock()
	defer fs.mu.Unlock()
	for key, f := range fs.all {
		if key.source == source {
			f.checkConnection()
		}
	}
}

// index hashes a partition to one of its source's fetchers. The caller must hold mu.
func (fs *fetchers) index(p *Partition) int {
	n := fs.perSource
	if n <= 1 {
		return 0
	}
	h := fnv.New32a()
	h.Write(p.topicID[:])
	return int((h.Sum32() + uint32(p.name.Partition)) % uint32(n))
}

// fetcher returns the fetcher for key, creating it if necessary. The caller must hold mu.
func (fs *fetchers) fetcher(key fetcherKey) *fetcher {
	f := fs.all[key]
	if f == nil {
		f = newFetcher(fs.ps, key)
		fs.all[key] = f
		if fs.start != nil {
			fs.start(f)
		}
	}
	return f
}
