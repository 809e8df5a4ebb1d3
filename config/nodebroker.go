package config

import (
	"slices"
	"strings"
	"time"
)

// Broker holds the server.properties configs that apply only to the broker role. Dynamic configs come from Layers instead, whose lowest layer is
// Node.Static.
type Broker struct {
	// Listeners holds the client and inter-broker listeners, in the order of the listeners config. InterBroker is the name of the inter-broker listener.
	Listeners   []Listener
	InterBroker string
	// Rack is broker.rack, or empty if it is not set.
	Rack string
	// RackAware reports whether consumers are directed to a replica in their own rack.
	RackAware bool

	// HeartbeatInterval and SessionTimeout are this broker's values. The controllers use their own configs.
	HeartbeatInterval, SessionTimeout time.Duration
	// RegistrationTimeout is how long the broker tries to register for the first time before it exits.
	RegistrationTimeout time.Duration
	// StartupTimeout limits the duration of the whole startup.
	StartupTimeout time.Duration
	// ControlledShutdown makes the broker notify the controller before it stops, so that leadership moves to other brokers first.
	ControlledShutdown bool
	// DirectoryFailureTimeout is how long the broker may take to report a failed log directory to the controller.
	DirectoryFailureTimeout time.Duration

	// RequestTimeout is the timeout of a request to a controller. MetadataTimeout is the timeout of a Fetch of the metadata log, and MetadataBackoff is
	// the delay after a failed Fetch.
	RequestTimeout, MetadataTimeout, MetadataBackoff time.Duration
	// MarkerTimeout is request.timeout.ms. It limits how long a transaction marker waits for the ISR, matching how long the transaction coordinator
	// waits for the response.
	MarkerTimeout time.Duration
	// FetchBytes and SnapshotBytes are the maximum sizes requested in a Fetch of the metadata log and in a FetchSnapshot.
	FetchBytes, SnapshotBytes int32

	// AutoCreateTopics lets clients create topics by requesting their metadata.
	AutoCreateTopics bool
	// Offsets configures the __consumer_offsets topic.
	Offsets OffsetsTopic

	// Group configures the group coordinator.
	Group GroupRules
	// Transactions configures the transaction coordinator.
	Transactions TransactionRules
	// ShareState configures the share coordinator.
	ShareState ShareStateRules
	// Logs configures the background tasks of the log directories.
	Logs LogRules
	// Remote configures tiered storage.
	Remote RemoteStorage
	Backup RemoteBackup
	// RestoreWindow is how long the logs and offsets of deleted topics are retained. Zero means that they are not retained.
	RestoreWindow time.Duration
	// RestoreFreePercent is the percentage of a disk that must be free to retain deleted topics.
	RestoreFreePercent int
	// ReplicaLagMax is how long a follower can lag before it is removed from the ISR.
	ReplicaLagMax time.Duration
	// Fetch configures the replica fetchers.
	Fetch FetchRules

	// FetchMaxBytes limits the size of a Fetch response, FetchSessions the number of cached fetch sessions, and DescribedPartitions the number of
	// partitions in a DescribeTopicPartitions response.
	FetchMaxBytes       int
	FetchSessions       int
	DescribedPartitions int

	// UnreachableTimeout is how long a leader or follower may be silent and fail probes before this broker reports it to the controllers.
	UnreachableTimeout time.Duration
	// SlowFollower is the replication latency at which a follower that is much slower than another one leaves the ISR. 0 disables the check.
	SlowFollower time.Duration

	// ServeWithoutQuorum makes the broker keep serving, even after a restart, while no controller is reachable, instead of exiting.
	ServeWithoutQuorum bool
	// AcksAllWithoutQuorum makes a broker that started without a controller reject acks=0 and acks=1 until a controller confirms its metadata.
	AcksAllWithoutQuorum bool
	// AcksOneWithoutQuorum makes a leader without controller contact acknowledge acks=1 without waiting for its in-sync followers.
	AcksOneWithoutQuorum bool
	// LoginsWithoutQuorum is how long a broker that cannot reach a controller keeps authenticating the SCRAM users and delegation tokens in its
	// metadata. Negative means no limit.
	LoginsWithoutQuorum time.Duration

	// TopicMetrics is the maximum number of topics with per-topic metrics. PartitionMetrics enables per-partition metrics.
	TopicMetrics     int
	PartitionMetrics bool
	// GroupMetrics is the maximum number of groups with offset and lag metrics.
	GroupMetrics int

	Telemetry Telemetry
}

// FetchRules holds the replica fetcher configs at startup. Layers.Running returns the current number of fetchers.
type FetchRules struct {
	Fetchers                int // per source broker
	MaxBytes, ResponseBytes int32
	MinBytes                int32
	MaxWait                 time.Duration
	Backoff, Timeout        time.Duration
}

// OffsetsTopic holds the configs of the group coordinator's topic.
type OffsetsTopic struct {
	Partitions        int32
	ReplicationFactor int16
	SegmentBytes      int32
	// Codec is offsets.topic.compression.codec, the codec ID used in a record batch's attributes.
	Codec int8
}

// GroupRules configures the group coordinator. Durations are positive.
type GroupRules struct {
	InitialRebalanceDelay                time.Duration
	MinSessionTimeout, MaxSessionTimeout time.Duration
	MaxSize                              int // maximum number of members in a group
	OffsetMetadataMax                    int // in UTF-16 code units, as in Apache Kafka
	OffsetsRetention, RetentionCheck     time.Duration
	CommitTimeout                        time.Duration
	// Ranges holds the minimum and maximum value that a group can set, by group config name.
	Ranges map[string][2]int64
	// Consumers reports whether the consumer protocol is enabled (group.coordinator.rebalance.protocols). The fields that follow hold its
	// group.consumer.* configs.
	Consumers                       bool
	ConsumerAssignors               []string
	ConsumerMaxSize                 int
	ConsumerSession, PatternRefresh time.Duration
	ConsumerHeartbeat               Heartbeat
	ConsumerAssignment              time.Duration // startup value; see Running.AssignmentInterval
	Migration                       string        // migration policy, in lower case
	Streams                         StreamsRules
	Share                           ShareRules
}

// ShareRules holds the group.share.* configs for share groups.
type ShareRules struct {
	MaxSize, MaxSessions int
	Heartbeat            Heartbeat
	Session, Assignment  time.Duration // Assignment is the startup value; see Running.ShareInterval
}

// ShareStateRules holds the share.coordinator.* configs for the share coordinator and its topic.
type ShareStateRules struct {
	Updates                   int // update records between snapshots of a share partition
	Cold, Prune, WriteTimeout time.Duration
	Partitions                int32
	ReplicationFactor         int16
	MinISR                    int
	SegmentBytes              int32
	Codec                     int8 // codec ID used in a record batch's attributes
}

// StreamsRules holds the group.streams.* configs for streams groups.
type StreamsRules struct {
	Served                            bool // enabled in group.coordinator.rebalance.protocols
	MaxSize, Standbys                 int
	Heartbeat                         Heartbeat
	Session, InitialDelay, Assignment time.Duration // Assignment is the startup value; see Running.StreamsInterval
	TaskOffsets                       time.Duration // interval between a member's task offset reports
	Tags                              []string      // client tags that members are expected to set
	RecoveryLag                       int64         // in records
}

// TransactionRules configures the transaction coordinator and its topic.
type TransactionRules struct {
	MaxTimeout  time.Duration // maximum timeout that a producer can request
	ExpiryCheck time.Duration // for unused transactional IDs

	Partitions        int32
	ReplicationFactor int16
	MinISR            int
	SegmentBytes      int32
}

// LogRules holds the intervals of the log directories' background tasks.
type LogRules struct {
	HighWatermark, RecoveryPoint, LogStart time.Duration // checkpoint intervals
	Retention, FirstRetention              time.Duration // retention check interval and initial delay
	ProducerCheck                          time.Duration // interval between checks for expired producers
}

// CleanerRules configures log compaction.
type CleanerRules struct {
	Threads        int     // 0 disables compaction
	KeyMemory      int64   // in bytes, across all threads
	KeyLoad        float64 // maximum load factor of KeyMemory
	IOMemory       int64   // in bytes, across all threads
	BytesPerSecond float64 // across all threads; 0 means no limit
	Backoff        time.Duration
}

// The supported values of replica.selector.class.
const (
	leaderSelector    = "org.apache.kafka.common.replica.LeaderSelector"
	rackAwareSelector = "org.apache.kafka.common.replica.RackAwareReplicaSelector"
)

// staleAuthKey is the config that limits how long a broker authenticates users from stale metadata.
const staleAuthKey = "kvorum.serve.without.quorum.logins.max.ms"

// rackAware reports whether consumers are directed to a replica in their own rack.
func (p *nodeParser) rackAware() bool {
	switch class := p.value("replica.selector.class").Text; class {
	case "", leaderSelector:
		return false
	case rackAwareSelector:
		return true
	default:
		p.fail("replica.selector.class", "replica.selector.class=%s: kvorum cannot load Java classes; remove the config or use %s", class, rackAwareSelector)
		return false
	}
}

// broker reads the configs of the broker role.
func (p *nodeParser) broker(n *Node) {
	b := n.Broker
	b.Rack, b.RackAware = p.value("broker.rack").Text, p.rackAware()
	b.HeartbeatInterval, b.SessionTimeout = p.millis("broker.heartbeat.interval.ms"), p.millis("broker.session.timeout.ms")
	b.RegistrationTimeout = p.millis("initial.broker.registration.timeout.ms")
	b.StartupTimeout = p.millis("server.max.startup.time.ms")
	b.ControlledShutdown = p.value("controlled.shutdown.enable").Bool
	b.DirectoryFailureTimeout = p.millis("log.dir.failure.timeout.ms")
	b.RequestTimeout = p.millis("controller.socket.timeout.ms")
	b.MarkerTimeout = p.millis("request.timeout.ms")
	b.MetadataTimeout, b.MetadataBackoff = p.millis("controller.quorum.request.timeout.ms"), p.millis("controller.quorum.retry.backoff.ms")
	b.FetchBytes, b.SnapshotBytes = int32(p.int("controller.quorum.fetch.max.bytes")), int32(p.int("controller.quorum.fetch.snapshot.max.bytes"))
	b.AutoCreateTopics = p.value("auto.create.topics.enable").Bool
	b.Offsets = OffsetsTopic{
		Partitions:        int32(p.int("offsets.topic.num.partitions")),
		ReplicationFactor: int16(p.int("offsets.topic.replication.factor")),
		SegmentBytes:      int32(p.int("offsets.topic.segment.bytes")),
		Codec:             int8(p.int("offsets.topic.compression.codec")),
	}
	b.Group = p.groupRules()
	b.ShareState = p.shareStateRules()
	b.Transactions = TransactionRules{
		MaxTimeout:  p.millis("transaction.max.timeout.ms"),
		ExpiryCheck: p.millis("transaction.remove.expired.transaction.cleanup.interval.ms"),
		Partitions:  int32(p.int("transaction.state.log.num.partitions")), ReplicationFactor: int16(p.int("transaction.state.log.replication.factor")),
		MinISR: p.int("transaction.state.log.min.isr"), SegmentBytes: int32(p.int("transaction.state.log.segment.bytes")),
	}
	b.Logs = LogRules{
		HighWatermark: p.millis("replica.high.watermark.checkpoint.interval.ms"), RecoveryPoint: p.millis("log.flush.offset.checkpoint.interval.ms"),
		LogStart: p.millis("log.flush.start.offset.checkpoint.interval.ms"), Retention: p.millis("log.retention.check.interval.ms"),
		FirstRetention: p.millis("log.initial.task.delay.ms"), ProducerCheck: p.millis("producer.id.expiration.check.interval.ms"),
	}
	b.ReplicaLagMax = p.millis("replica.lag.time.max.ms")
	b.Fetch = FetchRules{
		Fetchers: p.layers.Running().Fetchers, MaxBytes: int32(p.int("replica.fetch.max.bytes")), ResponseBytes: int32(p.int("replica.fetch.response.max.bytes")),
		MinBytes: int32(p.int("replica.fetch.min.bytes")), MaxWait: p.millis("replica.fetch.wait.max.ms"),
		Backoff: p.millis("replica.fetch.backoff.ms"), Timeout: p.millis("replica.socket.timeout.ms"),
	}
	b.FetchMaxBytes, b.FetchSessions = p.int("fetch.max.bytes"), p.int("max.incremental.fetch.session.cache.slots")
	b.DescribedPartitions = p.int("max.request.partition.size.limit")
	b.UnreachableTimeout, b.SlowFollower = p.millis("kvorum.broker.unreachable.timeout.ms"), p.millis("kvorum.replica.slow.follower.ms")
	b.ServeWithoutQuorum = p.value("kvorum.serve.without.quorum").Bool
	b.AcksAllWithoutQuorum = p.value("kvorum.serve.without.quorum.acks.all").Bool
	b.AcksOneWithoutQuorum = p.value("kvorum.serve.without.quorum.acks.one").Bool
	if b.LoginsWithoutQuorum = p.millis(staleAuthKey); b.LoginsWithoutQuorum >= 0 && !n.Authorizer {
		p.fail(staleAuthKey,
			"%s needs an authorizer (authorizer.class.name): only super.users can authenticate after the limit, and they must include the other brokers", staleAuthKey)
	}
	b.RestoreWindow, b.RestoreFreePercent = p.millis("kvorum.topic.restore.window.ms"), p.int("kvorum.topic.restore.min.free.percent")
	b.TopicMetrics, b.PartitionMetrics = p.int("kvorum.metrics.topics.max"), p.value("kvorum.metrics.partitions.enable").Bool
	b.GroupMetrics = p.int("kvorum.metrics.groups.max")
	b.Telemetry = p.telemetry(n)
	p.brokerListeners(n)
}

// groupRules reads the group coordinator's configs.
func (p *nodeParser) groupRules() GroupRules {
	return GroupRules{
		InitialRebalanceDelay: p.millis("group.initial.rebalance.delay.ms"),
		MinSessionTimeout:     p.millis("group.min.session.timeout.ms"), MaxSessionTimeout: p.millis("group.max.session.timeout.ms"),
		MaxSize: p.int("group.max.size"), OffsetMetadataMax: p.int("offset.metadata.max.bytes"),
		OffsetsRetention: time.Duration(p.int("offsets.retention.minutes")) * time.Minute, RetentionCheck: p.millis("offsets.retention.check.interval.ms"),
		CommitTimeout: p.millis("offsets.commit.timeout.ms"), Ranges: p.layers.GroupRanges(),
		Consumers:         slices.Contains(p.value("group.coordinator.rebalance.protocols").List, "consumer"),
		ConsumerAssignors: p.layers.assignors("group.consumer.assignors"), ConsumerMaxSize: p.int("group.consumer.max.size"),
		ConsumerAssignment: p.layers.Running().AssignmentInterval,
		ConsumerSession:    p.millis("group.consumer.session.timeout.ms"), ConsumerHeartbeat: p.heartbeat("consumer"),
		PatternRefresh: p.millis("group.consumer.regex.refresh.interval.ms"), Migration: strings.ToLower(p.value("group.consumer.migration.policy").Text),
		Streams: StreamsRules{
			Served:  slices.Contains(p.value("group.coordinator.rebalance.protocols").List, "streams"),
			MaxSize: p.int("group.streams.max.size"), Standbys: p.int("group.streams.num.standby.replicas"),
			Session: p.millis("group.streams.session.timeout.ms"), Heartbeat: p.heartbeat("streams"),
			InitialDelay: p.millis("group.streams.initial.rebalance.delay.ms"), Assignment: p.layers.Running().StreamsInterval,
			TaskOffsets: p.millis("group.streams.task.offset.interval.ms"), Tags: p.value("group.streams.rack.aware.assignment.tags").List,
			RecoveryLag: p.value("group.streams.acceptable.recovery.lag").Int,
		},
		Share: ShareRules{
			MaxSize: p.int("group.share.max.size"), MaxSessions: p.int("group.share.max.share.sessions"), Session: p.millis("group.share.session.timeout.ms"),
			Heartbeat: p.heartbeat("share"), Assignment: p.layers.Running().ShareInterval,
		},
	}
}

// shareStateRules reads the share coordinator's configs.
func (p *nodeParser) shareStateRules() ShareStateRules {
	return ShareStateRules{
		Updates:           p.int("share.coordinator.snapshot.update.records.per.snapshot"),
		Cold:              p.millis("share.coordinator.cold.partition.snapshot.interval.ms"),
		Prune:             p.millis("share.coordinator.state.topic.prune.interval.ms"),
		WriteTimeout:      p.millis("share.coordinator.write.timeout.ms"),
		Partitions:        int32(p.int("share.coordinator.state.topic.num.partitions")),
		ReplicationFactor: int16(p.int("share.coordinator.state.topic.replication.factor")),
		MinISR:            p.int("share.coordinator.state.topic.min.isr"), SegmentBytes: int32(p.int("share.coordinator.state.topic.segment.bytes")),
		Codec: int8(p.int("share.coordinator.state.topic.compression.codec")),
	}
}

// InterBrokerListener returns the listener named by InterBroker.
func (b *Broker) InterBrokerListener() Listener {
	i := slices.IndexFunc(b.Listeners, func(l Listener) bool { return l.Name == b.InterBroker })
	return b.Listeners[i] // ParseNode guarantees that it exists
}

// brokerListeners checks that the broker has a client listener and an inter-broker listener.
func (p *nodeParser) brokerListeners(n *Node) {
	b := n.Broker
	if len(b.Listeners) == 0 {
		if p.set("controller.listener.names") {
			p.fail("listeners",
				"listeners has no client listener; a broker needs a listener that is not in controller.listener.names, for example PLAINTEXT://:9092")
		}
		return
	}
	b.InterBroker = n.InterBrokerListener
	i := slices.IndexFunc(b.Listeners, func(l Listener) bool { return l.Name == b.InterBroker })
	if i < 0 {
		p.fail("inter.broker.listener.name",
			"inter.broker.listener.name: %s is not one of the broker's listeners; set it to the listener that other brokers should use", b.InterBroker)
		return
	}
	const protocol = "security.inter.broker.protocol" // Apache Kafka rejects setting both, even if they agree
	if wanted := p.value(protocol).Text; p.set(protocol) && wanted != b.Listeners[i].Security.String() {
		p.fail(protocol, "%s=%s conflicts with inter.broker.listener.name=%s, which uses %s; remove %s", protocol, wanted, b.InterBroker, b.Listeners[i].Security,
			protocol)
	}
}
