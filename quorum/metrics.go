package quorum

import (
	"context"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
)

// Controller metrics use Apache Kafka's names in snake case, prefixed with the group: kafka.controller:type=KafkaController,
// kafka.server:type=MetadataLoader, SnapshotEmitter and raft-metrics.
var (
	descActiveControllers = desc("kafka_controller", "active_controller_count", "1 if this node is the active controller, otherwise 0.")
	descActiveBrokers     = desc("kafka_controller", "active_broker_count", "Number of unfenced brokers.")
	descFencedBrokers     = desc("kafka_controller", "fenced_broker_count", "Number of registered brokers that are fenced.")
	descShutdownBrokers   = desc("kafka_controller", "controlled_shutdown_broker_count", "Number of brokers in controlled shutdown.")
	descMigratingBrokers  = desc("kafka_controller", "migrating_zk_broker_count", "Number of brokers registered in ZooKeeper mode.")
	descZkMigrationState  = desc("kafka_controller", "zk_migration_state",
		"ZooKeeper migration state in the metadata: 0 none, 1 migration (metadata copied), 2 pre-migration (waiting for the copy), 3 post-migration.")
	descTopics     = desc("kafka_controller", "global_topic_count", "Number of topics in the cluster.")
	descPartitions = desc("kafka_controller", "global_partition_count", "Number of partitions across all topics.")
	descOffline    = desc("kafka_controller", "offline_partitions_count", "Number of partitions without a leader.")
	descImbalance  = desc("kafka_controller", "preferred_replica_imbalance_count",
		"Number of partitions whose leader is not the preferred replica.")
	descNewActive = desc("kafka_controller", "new_active_controllers_count",
		"Number of controller elections that this node has seen.")
	descUnclean = desc("kafka_controller_stats", "unclean_leader_elections_total",
		"Number of partition leaders that this controller elected although they may lack committed records.")
	descDeaths = desc("kvorum_controller", "brokers_fenced_on_death_total",
		"Number of brokers that this controller fenced after detecting that their process had exited.")
	descHanging = desc("kvorum_controller", "brokers_fenced_hanging_total",
		"Number of brokers that this controller fenced after detecting that their process was hanging.")
	descUnreachable = desc("kvorum_controller", "brokers_fenced_unreachable_total",
		"Number of brokers that this controller fenced because neither it nor other brokers could reach them.")
	descDemoted = desc("kvorum_controller", "brokers_demoted",
		"Number of brokers that this active controller has demoted because of a disk fault or a partial network partition.")
	descSuspended = desc("kvorum_controller", "fast_failover_suspended",
		"1 if this active controller waits for the session timeout before it acts on a silent broker, because many suspicions were wrong, otherwise 0.")
	descMonitored = desc("kvorum_controller", "brokers_in_sight",
		"Number of brokers whose crash this active controller would detect immediately: it holds their heartbeat connection and has connected to all of their "+
			"listeners.")
	descFencings = desc("kafka_controller", "timed_out_broker_heartbeat_count",
		"Number of brokers that this controller fenced because their heartbeats timed out.")
	descEvents      = desc("kafka_controller", "event_queue_operations_started_count", "Number of events that the controller event loop has processed.")
	descCommitted   = desc("kafka_controller", "last_committed_record_offset", "Offset of the last committed record in the metadata log.")
	descApplied     = desc("kafka_controller", "last_applied_record_offset", "Offset of the last record applied to the metadata image.")
	descAppliedTime = desc("kafka_controller", "last_applied_record_timestamp",
		"Timestamp of the last applied record, in milliseconds since the Unix epoch.")
	descAppliedLag      = desc("kafka_controller", "last_applied_record_lag_ms", "Age of the last applied record, in milliseconds.")
	descMetadataVersion = desc("kafka_metadata_loader", "current_metadata_version", "Feature level of metadata.version in the metadata image.")
	descSnapshotLoads   = desc("kafka_metadata_loader", "handle_load_snapshot_count", "Number of snapshots loaded since startup.")
	descSnapshotBytes   = desc("kafka_snapshot_emitter", "latest_snapshot_generated_bytes",
		"Size in bytes of the latest snapshot that this node generated.")
	descSnapshotAge = desc("kafka_snapshot_emitter", "latest_snapshot_generated_age_ms",
		"Milliseconds since this node generated its latest snapshot, or since startup if it has generated none.")
	descEpoch         = desc("kafka_raft", "current_epoch", "Current KRaft leader epoch.")
	descLeader        = desc("kafka_raft", "current_leader", "Node ID of the active controller, or -1 if unknown.")
	descHighWatermark = desc("kafka_raft", "high_watermark", "High watermark of the metadata log: the offset after the last committed record.")
	descLogEnd        = desc("kafka_raft", "log_end_offset", "Log end offset of this node's metadata log.")
	descLogStart      = desc("kafka_raft", "log_start_offset", "Log start offset of this node's metadata log.")
	descLogEndEpoch   = desc("kafka_raft", "log_end_epoch", "Leader epoch of the last record in this node's metadata log.")
	descWithoutWait   = desc("kvorum_controller", "replies_without_propagation_count",
		"Number of responses sent before all brokers had applied the change, because the propagation wait timed out.")
	descUnprobed = desc("kvorum_controller", "unprobed_broker_count",
		"Number of unfenced brokers that do not report their applied metadata offset to the active controller.")
	descVoters = desc("kafka_raft", "number_of_voters", "Number of controllers in the voter set.")
)

func desc(group, name, help string) *prometheus.Desc {
	return prometheus.NewDesc(group+"_"+name, help, nil, nil)
}

// collector reads the controller's state on each scrape.
type collector struct {
	c *Controller

	mu      sync.Mutex // guards the cached scan results below
	scanned *image.Image
	offline int
	skewed  int
}

// Describe implements prometheus.Collector. It sends no descriptors, which makes this an unchecked collector.
func (m *collector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (m *collector) Collect(out chan<- prometheus.Metric) {
	s := m.c.State()
	gauge := func(d *prometheus.Desc, v float64) {
		out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v)
	}
	counter := func(d *prometheus.Desc, v int64) {
		out <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(v))
	}
	gauge(descActiveControllers, b2f(s.Active))
	m.collectImage(s.Image, gauge)
	collectBalancer(s.Balancer, m.c.nowMs(), out)
	m.c.guardrails.collect(s.Image, out)
	counter(descNewActive, s.Stats.NewActiveControllers)
	counter(descFencings, s.Stats.FencedBySession)
	counter(descUnclean, s.Stats.UncleanElections)
	counter(descDeaths, s.Stats.FencedOnDeath)
	counter(descHanging, s.Stats.FencedHanging)
	counter(descUnreachable, s.Stats.FencedUnreachable)
	if s.Active { // A standby does not monitor the brokers.
		gauge(descDemoted, float64(len(s.Demoted)))
		gauge(descSuspended, b2f(s.FastFailoverSuspended))
		gauge(descMonitored, float64(s.MonitoredBrokers))
		gauge(descUnprobed, float64(s.UnprobedBrokers))
	}
	counter(descEvents, s.Stats.EventsHandled)
	counter(descWithoutWait, s.Stats.RepliesWithoutWait)
	store := m.c.log.Store()
	gauge(descCommitted, float64(store.EndOffset()-1))
	gauge(descApplied, float64(s.Image.At().Offset))
	stats := m.c.snapshots.stats()
	counter(descSnapshotLoads, stats.loads)
	gauge(descSnapshotBytes, float64(stats.bytes))
	gauge(descSnapshotAge, float64(time.Since(stats.at).Milliseconds()))
	gauge(descEpoch, float64(s.Epoch))
	gauge(descLeader, float64(s.Leader))
	gauge(descHighWatermark, float64(store.EndOffset()))
	gauge(descLogEnd, float64(store.EndOffset()))
	gauge(descLogStart, float64(store.LogStart()))
	gauge(descLogEndEpoch, float64(store.LastEpoch()))
	if s.Voters != nil {
		gauge(descVoters, float64(len(s.Voters.Voters)))
	}
}

// collectImage exports nothing until the controller has applied a record, because an empty image does not mean that no partition is offline.
func (m *collector) collectImage(im *image.Image, gauge func(*prometheus.Desc, float64)) {
	at := im.At()
	if at.Offset == kafka.NoOffset {
		return
	}
	collectBrokers(im, gauge)
	gauge(descTopics, float64(im.TopicCount()))
	gauge(descPartitions, float64(im.PartitionCount()))
	offline, skewed := m.scan(im)
	gauge(descOffline, float64(offline))
	gauge(descImbalance, float64(skewed))
	gauge(descAppliedTime, float64(at.TimestampMs))
	gauge(descAppliedLag, float64(max(0, time.Now().UnixMilli()-at.TimestampMs)))
	gauge(descMetadataVersion, float64(im.MetadataVersion()))
}

func collectBrokers(im *image.Image, gauge func(*prometheus.Desc, float64)) {
	var unfenced, fenced, stopping, migrating float64
	for b := range im.Brokers() {
		migrating += b2f(b.IsMigratingZkBroker)
		switch {
		case b.Fenced:
			fenced++
		case b.InControlledShutdown:
			stopping++
			unfenced++
		default:
			unfenced++
		}
	}
	gauge(descActiveBrokers, unfenced)
	gauge(descFencedBrokers, fenced)
	gauge(descShutdownBrokers, stopping)
	gauge(descMigratingBrokers, migrating)
	gauge(descZkMigrationState, float64(im.ZkMigrationState()))
}

// scan counts offline partitions and partitions not led by their preferred replica. It visits every partition, so the result is cached per image.
func (m *collector) scan(im *image.Image) (offline, skewed int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.scanned == im {
		return m.offline, m.skewed
	}
	m.scanned, m.offline, m.skewed = im, 0, 0
	for t := range im.Topics() {
		for _, p := range t.Partitions() {
			switch {
			case p.Leader == kafka.NoLeader:
				m.offline++
			case p.Leader != p.Replicas[0]:
				m.skewed++
			}
		}
	}
	return m.offline, m.skewed
}

func b2f(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

// Collector returns the Prometheus collector for the controller's metrics.
func (c *Controller) Collector() prometheus.Collector { return &collector{c: c} }

// Health is a controller's self-reported health.
type Health struct {
	// Ready is true if the controller knows the active controller. Otherwise Reason explains why it is not ready.
	Ready  bool   `json:"ready"`
	Reason string `json:"reason,omitempty"`
	// Alive is true if the event loop is responsive.
	Alive  bool              `json:"alive"`
	Active bool              `json:"active"`
	Leader kafka.NodeID      `json:"leader"`
	Epoch  kafka.LeaderEpoch `json:"epoch"`
	Offset kafka.Offset      `json:"offset"`
}

// Health returns the controller's current health. ctx limits how long the event loop may take to respond. Health is safe for concurrent use.
func (c *Controller) Health(ctx context.Context) Health {
	s := c.State()
	h := Health{Ready: s.Leader != kafka.NoNode, Active: s.Active, Leader: s.Leader, Epoch: s.Epoch, Offset: s.Image.At().Offset}
	h.Alive = c.pingLoop(ctx)
	switch {
	case !h.Alive:
		h.Ready, h.Reason = false, "the controller event loop is not responding"
	case !h.Ready:
		h.Reason = "no active controller is known"
	}
	return h
}

// pingLoop reports whether the event loop processes an empty event. It returns false if the loop has exited, in which case the process is about to
// exit too.
func (c *Controller) pingLoop(ctx context.Context) bool {
	taken := make(chan struct{})
	select {
	case c.events <- queued{ping: taken}:
	case <-c.done:
		return false
	case <-ctx.Done():
		return false
	}
	select {
	case <-taken:
		return true
	case <-c.done:
		return false
	case <-ctx.Done():
		return false
	}
}
