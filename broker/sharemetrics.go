package broker

import (
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"kvorum/broker/coordinator/statelog"
	"kvorum/broker/share"
	"kvorum/broker/share/core"
)

// kafka.server:type=ShareGroupMetrics.
var (
	shareLoadTimes = prometheus.NewDesc("kafka_share_group_partition_load_time_seconds",
		"Time taken to load share-partition state from the share coordinator.", nil, nil)
	shareFetchRatio = prometheus.NewDesc("kafka_share_group_request_topic_partitions_fetch_ratio",
		"Percentage of a member's partitions for which a ShareFetch returned records.", []string{"group"}, nil)
	shareAcquireTimes = prometheus.NewDesc("kafka_share_group_topic_partitions_acquire_time_seconds",
		"Time until a ShareFetch acquired records, for requests that acquired any.", []string{"group"}, nil)

	ackMetric = counterFamily("kafka_share_group_record_acknowledgements_total",
		"Records acknowledged by share group members, by acknowledgement type.", "ack_type")
	ackTypes = map[core.AckType]string{core.Accept: "accept", core.Release: "release", core.Reject: "reject", core.Renew: "renew"}

	deadLetterMetric        = counterFamily("kafka_share_group_dead_letter_queue_record_count_total", "Records written to dead-letter topics.", "group")
	deadLetterRequestMetric = counterFamily("kafka_share_group_dead_letter_queue_total_produce_requests_total",
		"Attempts to write to dead-letter topics.", "group")
	deadLetterFailureMetric = counterFamily("kafka_share_group_dead_letter_queue_failed_produce_requests_total",
		"Writes to dead-letter topics that were abandoned.", "group")
)

// kafka.server:type=SharePartitionMetrics.
var sharePartitionMetrics = []metric[share.InFlightStats]{
	gauge("kafka_share_partition_in_flight_message_count", "Records between the first unfinished record and the last delivered record.",
		func(l share.InFlightStats) int64 { return l.Records }, "group", "topic", "partition"),
	gauge("kafka_share_partition_in_flight_batch_count", "Batches of in-flight records.",
		func(l share.InFlightStats) int { return l.Batches }, "group", "topic", "partition"),
	counter("kafka_share_partition_acquisition_lock_timeout_total", "Records whose acquisition lock expired.",
		func(l share.InFlightStats) int64 { return l.Expired }, "group", "topic", "partition"),
}

// kafka.server:type=ShareSessionCache.
var shareSessionMetrics = []metric[share.SessionCounts]{
	gauge("kafka_share_session_cache_share_sessions_count", "Share sessions on this broker.",
		func(c share.SessionCounts) int { return c.Sessions }),
	gauge("kafka_share_session_cache_share_partitions_count", "Partitions in the share sessions on this broker.",
		func(c share.SessionCounts) int { return c.Partitions }),
	counter("kafka_share_session_cache_share_session_evictions_total", "Share sessions that were evicted because the member's connection closed.",
		func(c share.SessionCounts) int64 { return c.Lost }),
}

// kafka.server:type=share-coordinator-metrics, and metrics specific to kvorum.
var (
	shareWriteMetric = counterFamily("kafka_share_coordinator_write_total", "Share-partition state writes from partition leaders.")
	shareWriteTimes  = prometheus.NewDesc("kafka_share_coordinator_write_latency_seconds",
		"Latency of share state write requests, including the write to __share_group_state.", nil, nil)
)

var shareCoordinatorMetrics = []metric[*statelog.Metrics]{
	counter("kafka_share_coordinator_partition_load_total", "Completed loads of __share_group_state partitions.",
		func(m *statelog.Metrics) int64 { return m.Loads.Load() }),
	counter("kafka_share_coordinator_partition_load_failed_total", "Failed loads of __share_group_state partitions.",
		func(m *statelog.Metrics) int64 { return m.LoadFailures.Load() }),
	counter("kvorum_share_coordinator_commit_timeouts_total", "Requests that timed out waiting for the high watermark of __share_group_state.",
		func(m *statelog.Metrics) int64 { return m.CommitTimeouts.Load() }),
	counter("kvorum_share_coordinator_failed_appends_total", "Batches of share group state that could not be written.",
		func(m *statelog.Metrics) int64 { return m.FailedAppends.Load() }),
}

// average returns a summary with only a sum and a count. There can be many groups, and a histogram would add twenty lines for each.
func average(d *prometheus.Desc, count int64, sum float64, labels ...string) prometheus.Metric {
	return prometheus.MustNewConstSummary(d, uint64(count), sum, nil, escaped(labels)...)
}

func (c collector) shares(out chan<- prometheus.Metric) {
	counts := c.b.services.shares.Counts()
	out <- counts.Loads.Metric(shareLoadTimes)
	for group, f := range counts.Fetches {
		out <- average(shareFetchRatio, f.All.Load(), float64(f.Percent.Load()), group)
		out <- average(shareAcquireTimes, f.NonEmpty.Load(), time.Duration(f.Waited.Load()).Seconds(), group)
	}
	writes, times := c.b.services.shareStates.Writes()
	shareWriteMetric.emit(out, writes)
	out <- times.Metric(shareWriteTimes)
	collect(out, shareCoordinatorMetrics, c.b.services.shareStates.Metrics())
	for verdict, name := range ackTypes {
		ackMetric.emit(out, counts.Acknowledged[verdict].Load(), name)
	}
	for group, n := range c.b.deadLetters.Records.Each {
		deadLetterMetric.emit(out, n, group)
	}
	for group, n := range c.b.deadLetters.Requests.Each {
		deadLetterRequestMetric.emit(out, n, group)
	}
	for group, n := range c.b.deadLetters.Failures.Each {
		deadLetterFailureMetric.emit(out, n, group)
	}
	collect(out, shareSessionMetrics, c.b.shareSessions.Counts())
	if !c.b.cfg.Node.Broker.PartitionMetrics {
		return
	}
	for _, l := range c.b.services.shares.InFlight() {
		collect(out, sharePartitionMetrics, l, l.Group, l.Topic, strconv.Itoa(int(l.Partition)))
	}
}
