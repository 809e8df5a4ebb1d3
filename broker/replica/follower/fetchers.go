package follower

import (
	"context"
	"hash/fnv"
	"sync"
	"sync/atomic"

	"kvorum/broker/replica/core"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
)

// Replica is a partition that a fetcher replicates. It is implemented by replica.Partition.
//
// A fetcher holds none of the replica's locks between two calls, so the role or the log may have changed by the time that a response arrives. The
// replica therefore receives each result together with the request, and ignores the result if the request is outdated.
type Replica interface {
	Partition
	Log() *storage.Log
	// NextFetch returns what to request next, or false if there is nothing to fetch until the partition is assigned again.
	NextFetch() (Request, bool)
	// HasSpaceToFollow reports whether the replica may append some bytes.
	HasSpaceToFollow(bytes int) bool
	// ApplyResponse applies a response to the log, and reports whether the request was still current. Flush must be called before the next fetch.
	ApplyResponse(requested core.FetchRequest, a core.FetchResponse, records []byte) (bool, error)
	Flush() error
	// BootstrapTier returns nil unless the log may restart after a remote segment, which RestartFromRemote then does.
	BootstrapTier() Tier
	RestartFromRemote(requested core.FetchRequest, start storage.RemoteStart) error
}

// Fetchers is the set of replica fetchers: num.replica.fetchers for each broker that leads partitions hosted here. The size of the set is bounded by
// the number of brokers that have appeared in the image. It is safe for concurrent use.
type Fetchers struct {
	client  *Client
	flush   func([]Replica)
	bytesIn atomic.Int64
	// bootstrapSlots holds one element for each running bootstrap.
	bootstrapSlots chan struct{}

	mu sync.Mutex
	// perSource is the number of fetchers that share the partitions of one source broker.
	perSource int
	all       map[fetcherKey]*fetcher
	// byPartition maps each followed partition to its fetcher.
	byPartition map[Replica]*fetcher
	// start starts a fetcher. It is nil except while run is running.
	start func(*fetcher)
}

type fetcherKey struct {
	source kafka.BrokerID
	index  int
}

// NewFetchers returns an empty set. flush must call Flush on the replicas that have received records in one response.
func NewFetchers(c *Client, flush func([]Replica)) *Fetchers {
	return &Fetchers{
		client: c, flush: flush, bootstrapSlots: make(chan struct{}, maxBootstraps),
		perSource: c.Fetch.Fetchers, all: map[fetcherKey]*fetcher{}, byPartition: map[Replica]*fetcher{},
	}
}

// BytesIn returns the size of all records that the fetchers have passed to their replicas.
func (fs *Fetchers) BytesIn() int64 { return fs.bytesIn.Load() }

// Run runs the fetchers until ctx is done, and waits for them to exit.
func (fs *Fetchers) Run(ctx context.Context) {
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

// Assign makes a partition fetch from its leader, or stop fetching if it has none. Fetching starts even if the partition was backing off after an error,
// because the image has changed.
func (fs *Fetchers) Assign(p Replica, leader kafka.BrokerID) {
	if leader == kafka.NoLeader {
		fs.Remove(p)
		return
	}
	fs.mu.Lock()
	defer fs.mu.Unlock()
	was, next := fs.byPartition[p], fs.fetcher(fetcherKey{leader, fs.index(p)})
	if was != nil && was != next {
		was.post(p, stopFetching)
	}
	fs.byPartition[p] = next
	next.post(p, startFetching)
}

// Follows reports whether a partition is assigned to a fetcher.
func (fs *Fetchers) Follows(p Replica) bool {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	return fs.byPartition[p] != nil
}

// Wake makes the fetcher of a partition check its position, because its log has been replaced.
func (fs *Fetchers) Wake(p Replica) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if f := fs.byPartition[p]; f != nil {
		f.post(p, startFetching)
	}
}

// Remove stops fetching a partition.
func (fs *Fetchers) Remove(p Replica) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if was := fs.byPartition[p]; was != nil {
		was.post(p, stopFetching)
		delete(fs.byPartition, p)
	}
}

// Resize changes num.replica.fetchers. A partition that moves to another fetcher continues there. If the old fetcher still receives a response
// for it, the partition's core validates that response as it would after a leader change.
func (fs *Fetchers) Resize(n int) {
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
func (fs *Fetchers) Reconnect(source kafka.BrokerID) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	for key, f := range fs.all {
		if key.source == source {
			f.checkConnection()
		}
	}
}

// index hashes a partition to one of its source's fetchers. The caller must hold mu.
func (fs *Fetchers) index(p Replica) int {
	n := fs.perSource
	if n <= 1 {
		return 0
	}
	h, topic := fnv.New32a(), p.TopicID()
	h.Write(topic[:])
	return int((h.Sum32() + uint32(p.Name().Partition)) % uint32(n))
}

// fetcher returns the fetcher for key, creating it if necessary. The caller must hold mu.
func (fs *Fetchers) fetcher(key fetcherKey) *fetcher {
	f := fs.all[key]
	if f == nil {
		f = newFetcher(fs, key)
		fs.all[key] = f
		if fs.start != nil {
			fs.start(f)
		}
	}
	return f
}
