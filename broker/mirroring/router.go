package mirroring

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/internal/loop"
	"kvorum/broker/mirroring/source"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// metadataInterval is how often a router refreshes the source's metadata if no fetch fails.
const metadataInterval = 10 * time.Second

// route is the source broker from which a partition is fetched during one of the source's leader epochs. It is immutable.
type route struct {
	partition *partition
	leader    kafka.Endpoint
	epoch     kafka.LeaderEpoch
	// topicID is zero if the source does not report IDs.
	topicID kafka.TopicID
}

// recreatedError means that the source topic has another ID than the topic that was mirrored.
type recreatedError struct{ mirrored, found kafka.TopicID }

func (e recreatedError) Error() string {
	return fmt.Sprintf("the source topic was deleted and created again: its ID is %s, but the records here are from %s", e.found, e.mirrored)
}

// router assigns the partitions of one mirror to fetchers, one for each source broker that leads any of them.
type router struct {
	source     source.Config
	cluster    *source.Cluster
	stop       context.CancelFunc
	partitions loop.Mailbox[[]*partition]
	// outdated has capacity 1, and signals that a fetch has failed.
	outdated  chan struct{}
	bandwidth bandwidth
	budget    *budget

	// The loop owns the remaining fields.
	routes   map[*partition]*route
	fetchers map[kafka.Endpoint]*fetcher
	running  sync.WaitGroup
}

// startRouter starts a router in a goroutine of owner. It runs until ctx is done or its stop function is called.
func startRouter(ctx context.Context, owner *sync.WaitGroup, cfg source.Config, b *budget) *router {
	r := &router{
		source: cfg, cluster: source.New(cfg), partitions: loop.NewMailbox[[]*partition](), outdated: make(chan struct{}, 1), budget: b,
		fetchers: map[kafka.Endpoint]*fetcher{},
	}
	ctx, r.stop = context.WithCancel(ctx)
	owner.Go(func() { r.run(ctx) })
	return r
}

// assign replaces the router's partitions and its bandwidth limit.
func (r *router) assign(partitions []*partition, bytesPerSecond float64) {
	r.bandwidth.set(bytesPerSecond, time.Now())
	r.partitions.Put(partitions)
}

// refresh asks for new metadata.
func (r *router) refresh() { loop.Wake(r.outdated) }

func (r *router) run(ctx context.Context) {
	defer r.cluster.Close()
	defer r.running.Wait()
	var partitions []*partition
	// The backoff grows with the number of requests since a route last changed. A partition that keeps failing would otherwise cause 20 requests per second.
	requests := 0
	var notBefore time.Time
	timer := time.NewTimer(metadataInterval)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case partitions = <-r.partitions:
		case <-r.outdated:
			timer.Reset(time.Until(notBefore))
			continue
		case <-timer.C:
		}
		quiet, before := time.Since(notBefore) > retryBackoff.Max, r.routes
		complete := r.update(ctx, partitions)
		if quiet && complete || !maps.Equal(before, r.routes) {
			requests = 0
		}
		requests++
		delay := retryBackoff.Jittered(requests, rand.Float64())
		if notBefore = time.Now().Add(delay); complete {
			delay = metadataInterval
		}
		timer.Reset(delay)
		clock.Sleep(ctx, retryBackoff.Initial) // Many images can arrive in quick succession.
	}
}

// update routes the partitions by the source's current metadata, and reports whether all have a route. If the metadata is unavailable, the existing routes
// remain, because their brokers may still be reachable.
func (r *router) update(ctx context.Context, partitions []*partition) (complete bool) {
	names := map[string]bool{}
	for _, p := range partitions {
		names[p.name.Topic] = true
	}
	start := time.Now()
	resp, unavailable := r.cluster.Metadata(ctx, slices.Sorted(maps.Keys(names)))
	if ctx.Err() != nil {
		return false
	}
	var found leaders
	if unavailable == nil {
		found = leadersOf(resp)
	}
	routes, byLeader := make(map[*partition]*route, len(partitions)), map[kafka.Endpoint][]*route{}
	for _, p := range partitions {
		current, err := r.routes[p], unavailable
		if unavailable == nil {
			var next route
			if next, err = found.route(p); err != nil {
				current = nil
			} else if current == nil || *current != next {
				current = &next
				p.reroute(ctx, current, nil)
			}
		}
		if current == nil {
			p.reroute(ctx, nil, err)
			p.progress.backdate(start)
			continue
		}
		routes[p], byLeader[current.leader] = current, append(byLeader[current.leader], current)
	}
	r.routes = routes
	r.distribute(ctx, byLeader)
	return len(routes) == len(partitions)
}

// distribute gives each fetcher its routes, and starts and stops fetchers as needed.
func (r *router) distribute(ctx context.Context, byLeader map[kafka.Endpoint][]*route) {
	for leader, f := range r.fetchers {
		if byLeader[leader] == nil {
			f.stop()
			delete(r.fetchers, leader)
		}
	}
	for leader, routes := range byLeader {
		if r.fetchers[leader] == nil {
			r.fetchers[leader] = startFetcher(ctx, r, leader)
		}
		r.fetchers[leader].routes.Put(routes)
	}
}

// leaders is an index of a response from source.Cluster.Metadata, which orders the partitions of a topic by their IDs.
type leaders struct {
	brokers map[int32]kafka.Endpoint
	topics  map[string]*kmsg.MetadataResponseTopic
}

func leadersOf(resp *kmsg.MetadataResponse) leaders {
	l := leaders{map[int32]kafka.Endpoint{}, map[string]*kmsg.MetadataResponseTopic{}}
	for _, b := range resp.Brokers {
		l.brokers[b.NodeID] = kafka.Endpoint{Host: b.Host, Port: uint16(b.Port)}
	}
	for i := range resp.Topics {
		if t := &resp.Topics[i]; t.Topic != nil {
			l.topics[*t.Topic] = t
		}
	}
	return l
}

func (l leaders) route(p *partition) (route, error) {
	topic := l.topics[p.name.Topic]
	switch {
	case topic == nil:
		return route{}, sourceError(errcode.UnknownTopicOrPartition)
	case topic.ErrorCode != 0:
		return route{}, sourceError(errcode.Code(topic.ErrorCode))
	case !p.sourceID.IsZero() && !kafka.TopicID(topic.TopicID).IsZero() && topic.TopicID != p.sourceID:
		return route{}, recreatedError{p.sourceID, topic.TopicID}
	case int(p.name.Partition) >= len(topic.Partitions):
		return route{}, sourceError(errcode.UnknownTopicOrPartition)
	}
	state := &topic.Partitions[p.name.Partition]
	leader, known := l.brokers[state.Leader]
	if !known {
		return route{}, sourceError(errcode.LeaderNotAvailable)
	}
	return route{partition: p, leader: leader, epoch: kafka.LeaderEpoch(state.LeaderEpoch), topicID: topic.TopicID}, nil
}

// sourceError explains an error code that the source has returned for a partition.
func sourceError(code errcode.Code) error {
	switch code {
	case errcode.UnknownTopicOrPartition, errcode.UnknownTopicID:
		return fmt.Errorf("the partition does not exist at the source (%s)", code)
	case errcode.TopicAuthorizationFailed:
		return fmt.Errorf("the source denies access (%s); grant the mirror's principal READ on the topic", code)
	default:
		return fmt.Errorf("the source returned %s", code)
	}
}
