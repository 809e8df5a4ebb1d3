package replica

import (
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/broker/background"
	"kvorum/broker/ledger"
	"kvorum/broker/repair"
	"kvorum/broker/replica/follower"
	"kvorum/broker/replica/rebuild"
	"kvorum/broker/storage/logdirs"
	"kvorum/config"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/listener/quota"
	"kvorum/metadatalog/image"
	"kvorum/protocol/errcode"
)

// Config configures Partitions.
type Config struct {
	Self kafka.BrokerID
	// Dirs are the log directories, on the file system FS. They outlive Partitions.
	Dirs *logdirs.Dirs
	FS   vfs.FS
	// Static holds server.properties, which provides the defaults for topic configs.
	Static map[string]string
	// Resolver resolves the placeholders in dynamic broker configs. It may be nil.
	Resolver *config.Resolver
	Clock    clock.Clock
	Log      *slog.Logger
	// LagMax is replica.lag.time.max.ms.
	LagMax time.Duration
	// Controller sends requests to the active controller. BrokerEpoch returns this broker's current epoch.
	Controller  Controller
	BrokerEpoch func() kafka.BrokerEpoch
	// Incarnations is notified when a replica has lost records. It must be set if Dirs detects losses.
	Incarnations Incarnations
	// Peers connects to the leaders of the partitions that this broker follows, and Fetch configures the fetches.
	Peers follower.Peers
	Fetch follower.FetchConfig
	// RackAware redirects consumers to a replica in their rack (replica.selector.class is RackAwareReplicaSelector).
	RackAware bool
	// AcksAllWhileUnconfirmed rejects records with acks=0 or acks=1 while the image is unconfirmed (kvorum.serve.without.quorum.acks.all).
	AcksAllWhileUnconfirmed bool
	// Lease is how long contact with the active controller lets this broker acknowledge acks=1 writes on its own. If it is 0, no contact is needed.
	Lease time.Duration
	// SlowFollower is kvorum.replica.slow.follower.ms.
	SlowFollower time.Duration
	// Faults may be nil.
	Faults FaultMonitor
	// ThrottleWindow is the window over which the rates of throttled replicas are measured (replication.quota.window.num and
	// replication.quota.window.size.seconds).
	ThrottleWindow quota.Window
	// Scheduler paces the copies to other replicas, remote reads, and moves between log directories. It may be nil.
	Scheduler *background.Scheduler
	// Tier returns the remote tier of a new partition. It may be nil if no topic has ever been tiered.
	Tier func(*Partition) Tier
	// CheckWritable returns a protocol error if a topic is read-only. It must not block, and must know an image before Publish does. It may be nil.
	CheckWritable func(kafka.TopicID) error
}

// FaultMonitor is notified of replica fetches, which show that other brokers are reachable. It is implemented by faults.Monitor.
type FaultMonitor interface {
	follower.FaultMonitor
	RecordFetch(from kafka.BrokerID) (reachable bool)
}

// Partitions holds all replicas of this broker. Publish and Close must not be called concurrently. All other methods are safe for concurrent use.
type Partitions struct {
	self       kafka.BrokerID
	dirs       *logdirs.Dirs
	resolver   *config.Resolver
	static     map[string]string
	clock      clock.Clock
	started    time.Time // the origin of steady
	steady     clock.Steady
	logger     *slog.Logger
	lagMaxMs   int64
	controller Controller

	checkWritable func(kafka.TopicID) error

	lease          lease
	faults         FaultMonitor
	slowFollowerMs int64
	sampled        sampledPartitions
	unparked       unparkSignals

	newTier      func(*Partition) Tier
	remoteTuning atomic.Pointer[config.RemoteTuning]

	incarnations Incarnations
	losses       losses
	ledger       *ledger.Ledger

	brokerEpoch          func() kafka.BrokerEpoch
	isrs, dirAssignments *reports
	rackAware            bool
	// leaderThrottle and followerThrottle are the leader-side and follower-side replication throttles.
	leaderThrottle, followerThrottle *throttle
	scheduler                        *background.Scheduler
	client                           *follower.Client
	fetchers                         *follower.Fetchers
	journal                          *journal
	truncationGuard                  *rebuild.TruncationGuard
	repairer                         *repair.Repairer
	rebuilder                        *rebuild.Rebuilder

	image  atomic.Pointer[image.Image] // last published image
	layers atomic.Pointer[nodeLayers]  // cached, because most images share the same layers
	// lastSettings is a cache that saves TopicConfig from parsing a topic's configs again for each of its partitions.
	lastSettings  atomic.Pointer[settings]
	straysScanned bool // the scan for stray logs has run
	// unconfirmed is true while no live quorum has confirmed the image. See MarkUnconfirmed.
	unconfirmed   atomic.Bool
	acksAll       bool // require acks=all while unconfirmed
	counters      counters
	published     chan struct{} // closed by the first Publish
	coldAdded     chan struct{} // capacity 1; signals that there are cold partitions
	openExhausted chan struct{} // capacity 1; signals that Partition.exhausted has been set

	mu     sync.RWMutex
	hosted map[kafka.TopicPartition]*Partition
}

// New returns a Partitions that hosts nothing until the first Publish.
func New(c Config) *Partitions {
	now := c.Clock.Now()
	ps := &Partitions{
		self: c.Self, dirs: c.Dirs, static: c.Static, resolver: c.Resolver, clock: c.Clock, started: now, steady: clock.SteadyFrom(now), logger: c.Log,
		lagMaxMs: c.LagMax.Milliseconds(), controller: c.Controller, brokerEpoch: c.BrokerEpoch,
		isrs: newReports(), dirAssignments: newReports(), newTier: c.Tier, rackAware: c.RackAware,
		acksAll: c.AcksAllWhileUnconfirmed, checkWritable: c.CheckWritable,
		faults: c.Faults, scheduler: c.Scheduler,
		slowFollowerMs: c.SlowFollower.Milliseconds(), sampled: sampledPartitions{wake: make(chan struct{}, 1)},
		hosted: map[kafka.TopicPartition]*Partition{}, coldAdded: make(chan struct{}, 1), published: make(chan struct{}),
		openExhausted: make(chan struct{}, 1),
		incarnations:  c.Incarnations, losses: losses{wake: make(chan struct{}, 1), replicas: map[*Partition]lostReplica{}},
	}
	ps.leaderThrottle = newThrottle(c.Clock, "leader.replication.throttled.rate", "leader.replication.throttled.replicas", c.ThrottleWindow)
	ps.followerThrottle = newThrottle(c.Clock, "follower.replication.throttled.rate", "follower.replication.throttled.replicas", c.ThrottleWindow)
	ps.lease.update(func() { ps.lease.core.DurationMs = c.Lease.Milliseconds() })
	ps.client = &follower.Client{
		Self: c.Self, Peers: c.Peers, Fetch: c.Fetch, Image: ps.image.Load, BrokerEpoch: c.BrokerEpoch, Throttle: ps.followerThrottle, Faults: c.Faults,
		Clock: c.Clock, Log: c.Log,
	}
	ps.TuneRemote(config.RemoteTuning{})
	ps.fetchers = follower.NewFetchers(ps.client, func(all []follower.Replica) { FlushAll(all) })
	ps.journal = &journal{ps: ps, entries: map[string]map[partitionKey]journaled{}, written: map[string][]string{}}
	ps.ledger = ledger.New(ps.journal.writeLedger, c.Log)
	ps.rebuilder = rebuild.New(rebuild.Config{Dirs: c.Dirs, FS: c.FS, Client: ps.client, Scheduler: c.Scheduler, NowMs: ps.nowMs})
	ps.truncationGuard = ps.rebuilder.Guard()
	ps.repairer = repair.New(repair.Config{Self: c.Self, Dirs: c.Dirs, Replicas: repairHost{ps}, Clock: c.Clock, Log: c.Log})
	ps.image.Store(image.Empty())
	for _, dir := range c.Dirs.OnlinePaths() {
		ps.journal.read(dir)
	}
	ps.rebuilder.SetRate(ps.newSettings(image.Empty()).layers.Number(rebuild.RateConfig))
	return ps
}

// Client returns the client with which the replicas send requests to other brokers.
func (ps *Partitions) Client() *follower.Client { return ps.client }

// Fetchers returns the fetchers of the partitions that this broker follows.
func (ps *Partitions) Fetchers() *follower.Fetchers { return ps.fetchers }

// nowMs returns the monotonic time by which follower lag is measured. With the wall clock, a forward step would make all followers appear to lag
// simultaneously.
func (ps *Partitions) nowMs() int64 { return ps.steady.Ms(ps.clock.Now()) }

// Lookup returns a partition that this broker hosts, or a protocol error (ReplicaManager.getPartitionOrError in Apache Kafka). The error is
// NOT_LEADER_OR_FOLLOWER if the image assigns the partition to other brokers, UNKNOWN_TOPIC_OR_PARTITION if the partition does not exist, and
// KAFKA_STORAGE_ERROR if it is offline. An offline partition is returned together with its error.
func (ps *Partitions) Lookup(tp kafka.TopicPartition) (*Partition, error) {
	p, err := ps.find(tp, kafka.ZeroUUID)
	if err != nil {
		return nil, err
	}
	return p, p.fault()
}

// find is like Lookup, for a request that may also specify the topic ID. It does return a partition whose directory has failed. Any operation on that
// partition reports the failure.
func (ps *Partitions) find(tp kafka.TopicPartition, id kafka.TopicID) (*Partition, error) {
	p := ps.getOpen(tp)
	if p == nil {
		return nil, ps.absent(tp)
	}
	if !id.IsZero() && id != p.topicID {
		return nil, errcode.New(errcode.InconsistentTopicID, "topic ID mismatch for %s: the broker has %s, but the request has %s", tp, p.topicID, id)
	}
	return p, nil
}

// absent returns the error for a partition that this broker does not host.
func (ps *Partitions) absent(tp kafka.TopicPartition) error {
	if stateByName(ps.image.Load(), tp) != nil {
		return errcode.New(errcode.NotLeaderOrFollower, "broker %d has no replica of partition %s", ps.self, tp)
	}
	return errcode.New(errcode.UnknownTopicOrPartition, "partition %s does not exist", tp)
}

// fault returns the reason a hosted partition is unusable, or nil if it is usable.
func (p *Partition) fault() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.gone
}

// Hosted returns all partitions of this broker in no particular order. That includes partitions whose log is not open yet or could not be opened, for
// which Log returns nil.
func (ps *Partitions) Hosted() []*Partition {
	ps.mu.RLock()
	defer ps.mu.RUnlock()
	return slices.AppendSeq(make([]*Partition, 0, len(ps.hosted)), maps.Values(ps.hosted))
}

// hint returns the current leader to include in an error response.
func (ps *Partitions) hint(err error, tp kafka.TopicPartition) CurrentLeader {
	if code := errcode.CodeOf(err); code == errcode.NotLeaderOrFollower || code == errcode.FencedLeaderEpoch {
		if p := stateByName(ps.image.Load(), tp); p != nil {
			return CurrentLeader{ID: p.Leader, Epoch: p.LeaderEpoch}
		}
	}
	return CurrentLeader{ID: kafka.NoLeader, Epoch: kafka.NoEpoch}
}

// failed converts a log error into the error for the client. Storage has already reported an I/O error to the log's directory, which takes the
// directory offline. failed logs such an error because the client does not receive its text.
func (ps *Partitions) failed(p *Partition, err error) error {
	if _, isProtocolError := errors.AsType[*errcode.Error](err); isProtocolError {
		return err // keep err itself, which may have details such as the record errors of a *batch.Rejection
	}
	ps.logger.Error("partition failed", "partition", p.name, "error", err)
	return errcode.KafkaStorageError.Err()
}
