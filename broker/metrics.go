package broker

import (
	"context"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"kvorum/broker/controllers"
	"kvorum/broker/coordinator/group"
	groupcore "kvorum/broker/coordinator/group/core"
	"kvorum/broker/coordinator/txn"
	"kvorum/broker/handler"
	"kvorum/broker/lifecycle/core"
	"kvorum/broker/replica"
	"kvorum/broker/storage"
	"kvorum/broker/storage/logdirs"
	"kvorum/internal/kafka"
	"kvorum/internal/printable"
	"kvorum/metadatalog/retentionhold"
)

// Broker metrics are named after Apache Kafka's MBeans. A name consists of "kafka_", the MBean type without its Kafka prefix and Metrics suffix, and
// the MBean name, all in snake case. A meter (...PerSec) becomes a counter (..._total). docs/reference/metrics.md has the full table. Metrics that
// are specific to kvorum start with "kvorum_".

// family describes a metric whose values are passed to emit.
type family struct {
	desc *prometheus.Desc
	kind prometheus.ValueType
}

func gaugeFamily(name, help string, labels ...string) family {
	return family{prometheus.NewDesc(name, help, labels, nil), prometheus.GaugeValue}
}

func counterFamily(name, help string, labels ...string) family {
	return family{prometheus.NewDesc(name, help, labels, nil), prometheus.CounterValue}
}

// emit emits a value with the given labels, unless it is unknown.
func (f family) emit[N number](out chan<- prometheus.Metric, value N, labels ...string) {
	if !math.IsNaN(float64(value)) {
		out <- prometheus.MustNewConstMetric(f.desc, f.kind, float64(value), escaped(labels)...)
	}
}

// metric describes a value that is read from a T.
type metric[T any] struct {
	family
	read func(T) float64
}

// number is the set of types that a metric value can have.
type number interface{ ~int | ~int64 | ~float64 }

func gauge[T any, N number](name, help string, read func(T) N, labels ...string) metric[T] {
	return metric[T]{gaugeFamily(name, help, labels...), func(from T) float64 { return float64(read(from)) }}
}

func counter[T any](name, help string, read func(T) int64, labels ...string) metric[T] {
	return metric[T]{counterFamily(name, help, labels...), func(from T) float64 { return float64(read(from)) }}
}

// known returns a value for a gauge, which is absent unless ok is true.
func known[N number](value N, ok bool) float64 {
	if !ok {
		return math.NaN()
	}
	return float64(value)
}

// collect reads each metric in all from one value and emits it with the given labels, unless it is unknown.
func collect[T any](out chan<- prometheus.Metric, all []metric[T], from T, labels ...string) {
	labels = escaped(labels)
	for _, m := range all {
		if value := m.read(from); !math.IsNaN(value) {
			out <- prometheus.MustNewConstMetric(m.desc, m.kind, value, labels...)
		}
	}
}

// escaped escapes label values in place. Prometheus rejects values that are not UTF-8, and a group ID can contain any bytes.
func escaped(labels []string) []string {
	for i := range labels {
		labels[i] = printable.Escape(labels[i])
	}
	return labels
}

// kafka.server:type=BrokerTopicMetrics.
var topicMetrics = []metric[*handler.TopicCounts]{
	counter("kafka_broker_topic_messages_in_total", "Records written by producers.",
		func(t *handler.TopicCounts) int64 { return t.MessagesIn.Load() }, "topic"),
	counter("kafka_broker_topic_bytes_in_total", "Bytes written by producers.",
		func(t *handler.TopicCounts) int64 { return t.BytesIn.Load() }, "topic"),
	counter("kafka_broker_topic_bytes_out_total", "Bytes read by consumers.",
		func(t *handler.TopicCounts) int64 { return t.BytesOut.Load() }, "topic"),
	counter("kafka_broker_topic_bytes_rejected_total", "Bytes in batches that were rejected as too large.",
		func(t *handler.TopicCounts) int64 { return t.BytesRejected.Load() }, "topic"),
	counter("kafka_broker_topic_total_produce_requests_total", "Produce requests, counted once per partition.",
		func(t *handler.TopicCounts) int64 { return t.ProduceRequests.Load() }, "topic"),
	counter("kafka_broker_topic_failed_produce_requests_total", "Failed Produce requests, counted once per partition.",
		func(t *handler.TopicCounts) int64 { return t.FailedProduceRequests.Load() }, "topic"),
	counter("kafka_broker_topic_total_fetch_requests_total", "Fetch requests, counted once per partition.",
		func(t *handler.TopicCounts) int64 { return t.FetchRequests.Load() }, "topic"),
	counter("kafka_broker_topic_failed_fetch_requests_total", "Failed Fetch requests, counted once per partition.",
		func(t *handler.TopicCounts) int64 { return t.FailedFetchRequests.Load() }, "topic"),
}

// kafka.server:type=BrokerTopicMetrics, for topics that share groups consume.
var sharedTopicMetrics = []metric[*handler.TopicCounts]{
	counter("kafka_broker_topic_total_share_fetch_requests_total", "ShareFetch requests, counted once per topic.",
		func(t *handler.TopicCounts) int64 { return t.ShareFetches.Load() }, "topic"),
	counter("kafka_broker_topic_failed_share_fetch_requests_total", "Failed ShareFetch requests, counted once per topic.",
		func(t *handler.TopicCounts) int64 { return t.FailedShareFetches.Load() }, "topic"),
	counter("kafka_broker_topic_total_share_acknowledgement_requests_total", "Requests with share group acknowledgements, counted once per topic.",
		func(t *handler.TopicCounts) int64 { return t.ShareAcknowledgements.Load() }, "topic"),
	counter("kafka_broker_topic_failed_share_acknowledgement_requests_total", "Failed requests with share group acknowledgements, counted once per topic.",
		func(t *handler.TopicCounts) int64 { return t.FailedShareAcknowledgements.Load() }, "topic"),
}

// kafka.server:type=BrokerTopicMetrics without a topic label, and kafka.server:type=ReplicaManager.
var replicaMetrics = []metric[replica.Counts]{
	counter("kafka_broker_topic_replication_bytes_out_total", "Bytes that followers fetched from this broker.",
		func(n replica.Counts) int64 { return n.ReplicationBytesOut }),
	counter("kafka_broker_topic_replication_bytes_in_total", "Bytes that this broker fetched as a follower.",
		func(n replica.Counts) int64 { return n.ReplicationBytesIn }),
	gauge("kafka_replica_manager_partition_count", "Partitions hosted on this broker.", func(n replica.Counts) int { return n.Partitions }),
	gauge("kafka_replica_manager_leader_count", "Partitions led by this broker.", func(n replica.Counts) int { return n.Leaders }),
	gauge("kafka_replica_manager_offline_replica_count", "Partitions whose log directory has failed.",
		func(n replica.Counts) int { return n.Offline }),
	gauge("kafka_replica_manager_under_replicated_partitions", "Partitions led by this broker whose ISR is smaller than the replica set.",
		func(n replica.Counts) int { return n.UnderReplicated }),
	gauge("kafka_replica_manager_under_min_isr_partition_count",
		"Partitions led by this broker whose ISR is smaller than min.insync.replicas. Writes with acks=all fail on them.",
		func(n replica.Counts) int { return n.UnderMinISR }),
	gauge("kafka_replica_manager_at_min_isr_partition_count", "Partitions led by this broker whose ISR size equals min.insync.replicas.",
		func(n replica.Counts) int { return n.AtMinISR }),
	counter("kafka_replica_manager_isr_shrinks_total", "ISR shrinks.",
		func(n replica.Counts) int64 { return n.ISRShrinks }),
	counter("kafka_replica_manager_isr_expands_total", "ISR expansions.",
		func(n replica.Counts) int64 { return n.ISRExpands }),
	counter("kafka_replica_manager_failed_isr_updates_total", "ISR updates that the controller rejected.",
		func(n replica.Counts) int64 { return n.FailedISRUpdates }),
	counter("kvorum_broker_slow_follower_removals_total", "ISR shrinks that this leader proposed because a follower was much slower than another.",
		func(n replica.Counts) int64 { return n.SlowFollowerRemovals }),
}

// dirStats summarizes the current contents of the log directories.
type dirStats struct {
	offline, cordoned, open int
	bytes, retained         int64
}

// kafka.log:type=LogManager.
var directoryMetrics = []metric[dirStats]{
	gauge("kafka_log_manager_offline_log_directory_count", "Log directories that have failed.", func(d dirStats) int { return d.offline }),
	gauge("kafka_log_manager_cordoned_log_directory_count", "Log directories that accept no new replicas.", func(d dirStats) int { return d.cordoned }),
	gauge("kvorum_log_open_logs", "Open logs. Other logs are opened on first use.", func(d dirStats) int { return d.open }),
	gauge("kvorum_log_open_bytes", "Total size of the open logs in bytes.", func(d dirStats) int64 { return d.bytes }),
	gauge("kvorum_log_deleted_bytes", "Total size in bytes of deleted topics that can still be restored.", func(d dirStats) int64 { return d.retained }),
}

// kafka.log:type=LogCleaner and LogCleanerManager.
var cleanerMetrics = []metric[logdirs.CleanerStats]{
	gauge("kafka_log_cleaner_manager_uncleanable_partitions_count", "Partitions that could not be compacted. The broker's log has the reason.",
		func(s logdirs.CleanerStats) int { return s.Uncleanable }),
	gauge("kafka_log_cleaner_manager_uncleanable_bytes", "Bytes awaiting compaction in uncleanable partitions.",
		func(s logdirs.CleanerStats) int64 { return s.UncleanableBytes }),
	gauge("kafka_log_cleaner_manager_max_dirty_percent", "Highest percentage of uncompacted bytes in any log.",
		func(s logdirs.CleanerStats) float64 { return known(100*s.DirtyRatio, s.SinceScan != 0) }),
	gauge("kafka_log_cleaner_manager_time_since_last_run_ms", "Milliseconds since the log cleaner last checked for logs to compact.",
		func(s logdirs.CleanerStats) float64 { return known(s.SinceScan.Milliseconds(), s.SinceScan != 0) }),
	gauge("kafka_log_cleaner_max_clean_time_secs", "Duration of the latest log compaction in seconds.",
		func(s logdirs.CleanerStats) float64 { return s.Took.Seconds() }),
}

// kafka.log:type=Log.
var logMetrics = []metric[*storage.Log]{
	gauge("kafka_log_size", "Size of the partition's log in bytes.", func(l *storage.Log) int64 { return l.Size() }, "topic", "partition"),
	gauge("kafka_log_num_log_segments", "Number of segments in the partition's log.",
		func(l *storage.Log) int { return l.SegmentCount() }, "topic", "partition"),
	gauge("kafka_log_log_end_offset", "Log end offset of the partition (exclusive).",
		func(l *storage.Log) kafka.Offset { return l.LogEnd() }, "topic", "partition"),
	gauge("kafka_log_log_start_offset", "Log start offset of the partition.",
		func(l *storage.Log) kafka.Offset { return l.LogStart() }, "topic", "partition"),
}

// kafka.server:type=group-coordinator-metrics.
var coordinatorMetrics = []metric[*group.Metrics]{
	counter("kafka_group_coordinator_offset_commit_total", "Committed offsets.",
		func(m *group.Metrics) int64 { return m.Commits.Load() }),
	counter("kafka_group_coordinator_offset_expiration_total", "Expired offsets.",
		func(m *group.Metrics) int64 { return m.Expirations.Load() }),
	counter("kafka_group_coordinator_offset_deletion_total", "Deleted offsets.",
		func(m *group.Metrics) int64 { return m.Deletions.Load() }),
	counter("kafka_group_coordinator_group_completed_rebalance_total", "Completed rebalances of classic groups.",
		func(m *group.Metrics) int64 { return m.Rebalances.Load() }),
	counter("kafka_group_coordinator_consumer_group_rebalance_total", "Rebalances of groups that use the consumer protocol.",
		func(m *group.Metrics) int64 { return m.ConsumerRebalances.Load() }),
	counter("kafka_group_coordinator_streams_group_rebalance_total", "Rebalances of groups that use the streams protocol.",
		func(m *group.Metrics) int64 { return m.StreamsRebalances.Load() }),
	counter("kafka_group_coordinator_share_group_rebalance_total", "Rebalances of share groups.",
		func(m *group.Metrics) int64 { return m.ShareRebalances.Load() }),
	counter("kafka_group_coordinator_partition_load_total", "Completed loads of __consumer_offsets partitions.",
		func(m *group.Metrics) int64 { return m.Loads.Load() }),
	counter("kafka_group_coordinator_partition_load_failed_total", "Failed loads of __consumer_offsets partitions.",
		func(m *group.Metrics) int64 { return m.LoadFailures.Load() }),
	counter("kvorum_group_coordinator_commit_timeouts_total", "Requests that timed out waiting for the high watermark of __consumer_offsets.",
		func(m *group.Metrics) int64 { return m.CommitTimeouts.Load() }),
	counter("kvorum_group_coordinator_failed_appends_total", "Batches of group state that could not be written.",
		func(m *group.Metrics) int64 { return m.FailedAppends.Load() }),
}

// kafka.coordinator.transaction:type=TransactionMarkerChannelManager, and metrics specific to kvorum.
var transactionMetrics = []metric[*txn.Metrics]{
	gauge("kafka_transaction_marker_channel_manager_unknown_destination_queue_size",
		"Transaction markers that are waiting because their partitions have no leader.", func(m *txn.Metrics) int64 { return m.Leaderless.Load() }),
	gauge("kvorum_transaction_coordinator_ending_transactions",
		"Transactions that are committed or aborted but whose markers have not reached all partitions yet.",
		func(m *txn.Metrics) int64 { return m.Ending.Load() }),
	counter("kvorum_transaction_coordinator_partition_load_failed_total", "Failed loads of __transaction_state partitions, counted once per attempt.",
		func(m *txn.Metrics) int64 { return m.LoadFailures.Load() }),
}

// kafka.coordinator.group:type=GroupMetadataManager, and group-count of
// kafka.server:type=group-coordinator-metrics.
var (
	groupMetrics = []metric[*groupcore.Counts]{
		gauge("kafka_group_metadata_manager_num_offsets", "Committed offsets managed by this coordinator.",
			func(c *groupcore.Counts) int { return c.Offsets }),
		gauge("kafka_group_coordinator_offset_count", "Committed offsets managed by this coordinator, under the metric name used since Apache Kafka 4.4.",
			func(c *groupcore.Counts) int { return c.Offsets }),
		gauge("kafka_group_metadata_manager_num_groups", "Classic groups managed by this coordinator.",
			(*groupcore.Counts).ClassicGroups),
		groupsIn(groupcore.PreparingRebalance, "preparing_rebalance"), groupsIn(groupcore.CompletingRebalance, "completing_rebalance"),
		groupsIn(groupcore.Stable, "stable"), groupsIn(groupcore.Dead, "dead"), groupsIn(groupcore.Empty, "empty"),
	}
	protocolMetric = gaugeFamily("kafka_group_coordinator_group_count", "Groups managed by this coordinator, by protocol.", "protocol")
	// stateMetrics is keyed by group protocol.
	stateMetrics = map[string]family{
		"classic": groupsByState("classic"), "consumer": groupsByState("consumer"), "streams": groupsByState("streams"),
		"share": groupsByState("share"),
	}
)

func groupsByState(protocol string) family {
	return gaugeFamily("kafka_group_coordinator_"+protocol+"_group_count",
		"Groups that use the "+protocol+" protocol and are managed by this coordinator, by state.", "state")
}

func groupsIn(phase groupcore.Phase, name string) metric[*groupcore.Counts] {
	return gauge("kafka_group_metadata_manager_num_groups_"+name, "Classic groups in state "+phase.String()+".",
		func(c *groupcore.Counts) int { return c.Classic[phase] })
}

// lifecycleStats holds the broker's lifecycle state and its progress in the metadata log.
type lifecycleStats struct {
	Health
	state       core.State
	timestampMs int64
	waits       bool
}

var unansweredMetric = counterFamily("kvorum_broker_controller_requests_unanswered_total",
	"Requests from this broker and its clients that got no response from an active controller in time.", "request")

// unanswered returns the number of requests that got no response from a controller, by request name.
func (b *Broker) unanswered() map[string]int64 {
	counts := map[string]int64{}
	for _, c := range []*controllers.Client{b.heartbeats, b.requests, b.forwarding} {
		c.CountUnanswered(counts)
	}
	return counts
}

// kafka.server:type=KafkaServer and broker-metadata-metrics, and metrics specific to kvorum.
var lifecycleMetrics = []metric[lifecycleStats]{
	gauge("kafka_server_broker_state",
		"State of the broker: 1 starting, 2 recovery, 3 running, 6 pending controlled shutdown, 7 shutting down.",
		func(f lifecycleStats) int { return int(f.state) }),
	gauge("kafka_broker_metadata_last_applied_record_offset", "Offset of the last metadata record that this broker applied.",
		func(f lifecycleStats) kafka.Offset { return f.Offset }),
	gauge("kafka_broker_metadata_last_applied_record_timestamp", "Timestamp of the last applied metadata record, in milliseconds since the Unix epoch.",
		func(f lifecycleStats) float64 { return known(f.timestampMs, f.timestampMs > 0) }),
	gauge("kafka_broker_metadata_last_applied_record_lag_ms", "Age of the last applied metadata record in milliseconds.",
		func(f lifecycleStats) float64 {
			return known(max(0, time.Now().UnixMilli()-f.timestampMs), f.timestampMs > 0)
		}),
	gauge("kvorum_broker_seconds_since_controller", "Seconds since an active controller last responded to a heartbeat from this broker.",
		func(f lifecycleStats) float64 { return known(f.SecondsSinceController, f.SecondsSinceController >= 0) }),
	gauge("kvorum_broker_unconfirmed_metadata",
		"1 if the broker started without a controller and still serves from its local copy of the metadata log, otherwise 0.",
		func(f lifecycleStats) int { return flag(f.Unconfirmed) }),
	gauge("kvorum_broker_waits_for_controller",
		"1 if no controller has responded since startup and the broker cannot serve without one, otherwise 0. /ready reports the reason.",
		func(f lifecycleStats) int { return flag(f.waits) }),
	gauge("kvorum_broker_fenced", "1 if the broker is fenced and cannot lead partitions, otherwise 0.",
		func(f lifecycleStats) int { return flag(f.Fenced) }),
}

var certificateMetric = gaugeFamily("kvorum_listener_certificate_expiration_timestamp_seconds",
	"Expiration time of the listener's certificate, in seconds since the Unix epoch. With several certificates, the earliest time is reported.", "listener")

// groupsTimeout limits how long a scrape waits for the coordinators' event loops.
const groupsTimeout = 2 * time.Second

// collector reads the broker's state at scrape time. It keeps no counters of its own.
type collector struct{ b *Broker }

// Collector returns a Prometheus collector for the broker's metrics.
func (b *Broker) Collector() prometheus.Collector { return collector{b} }

// Describe implements prometheus.Collector. It sends no descriptors, which makes this an unchecked collector.
func (c collector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c collector) Collect(out chan<- prometheus.Metric) {
	collect(out, faultMetrics, c.b)
	collect(out, lifecycleMetrics, c.b.lifecycleStats())
	for name, n := range c.b.unanswered() {
		unansweredMetric.emit(out, n, name)
	}
	c.b.handlers.EachTopic(func(topic string, t *handler.TopicCounts) {
		collect(out, topicMetrics, t, topic)
		if t.ShareFetches.Load() > 0 {
			collect(out, sharedTopicMetrics, t, topic)
		}
	})
	collect(out, replicaMetrics, c.b.services.replicas.Counts())
	Certificates(c.b.certificates).Collect(out)
	c.logs(out)
	c.setAside(out)
	c.strays(out)
	c.background(out)
	if im := c.b.visible.Load(); im.At().Offset != kafka.NoOffset { // These values depend on the metadata.
		collect(out, scrubMetrics, c.b.scrubber.Stats())
		heldTopicsMetric.emit(out, len(slices.Collect(retentionhold.Topics(im, ""))))
	}
	c.tiering(out)
	c.mirrors(out)
	c.b.cluster(out, c.b.visible.Load())
	c.groups(out)
	c.shares(out)
	c.telemetry(out)
	if c.b.backup != nil {
		collect(out, backupMetrics, c.b.backup.Stats())
	}
}

func (b *Broker) lifecycleStats() lifecycleStats {
	f := lifecycleStats{Health: b.Health(), state: b.State(), timestampMs: b.visible.Load().At().TimestampMs}
	f.waits = b.waitReason.Load() != nil && f.state != core.Running && f.SecondsSinceController < 0
	return f
}

func (c collector) logs(out chan<- prometheus.Metric) {
	dirs := c.b.dirs
	d := dirStats{offline: len(c.b.cfg.Node.LogDirs) - len(dirs.Online()), cordoned: len(dirs.Cordoned())}
	d.open, d.bytes = dirs.SizeOf()
	d.retained = dirs.Retained.Bytes()
	collect(out, directoryMetrics, d)
	collect(out, cleanerMetrics, dirs.Cleaner.Stats())
	for path, stats := range dirs.WALStats() {
		collect(out, walMetrics, stats, path)
	}
	c.corruption(out, dirs.CorruptLogs())
	rebuildMetric.emit(out, dirs.Rebuilds())
	collect(out, repairMetrics, c.b.replicas.Repairs().Status())
	if !c.b.cfg.Node.Broker.PartitionMetrics {
		return
	}
	for _, stored := range dirs.All() {
		if stored.Future || dirs.Unopened(stored.Partition) {
			continue // reading the log's metrics would open it
		}
		log, err := dirs.Get(stored.Partition)
		if err != nil {
			continue // deleted concurrently, or offline
		}
		collect(out, logMetrics, log, stored.Partition.Topic, strconv.Itoa(int(stored.Partition.Partition)))
	}
}

func (c collector) groups(out chan<- prometheus.Metric) {
	collect(out, transactionMetrics, c.b.services.transactions.Metrics())
	collect(out, coordinatorMetrics, c.b.services.groups.Metrics())
	ctx, cancel := context.WithTimeout(context.Background(), groupsTimeout)
	defer cancel()
	c.b.lags(ctx, out, c.b.cfg.Node.Broker.GroupMetrics)
	counts, complete := c.b.services.groups.Count(ctx)
	if !complete {
		return
	}
	collect(out, groupMetrics, &counts)
	protocolMetric.emit(out, counts.ClassicGroups(), "classic")
	for kind, n := range counts.ByType {
		protocolMetric.emit(out, n, kind)
	}
	for phase, n := range counts.Classic {
		stateMetrics["classic"].emit(out, n, groupcore.Phase(phase).String())
	}
	for kind, states := range counts.States {
		for state, n := range states {
			if byState, ok := stateMetrics[kind]; ok {
				byState.emit(out, n, state)
			}
		}
	}
}
