package broker

import (
	"slices"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"kvorum/broker/remote"
	"kvorum/broker/remote/reader"
	"kvorum/internal/problem"
	"kvorum/protocol/remotestatus"
)

// remoteTopic holds the totals of the tiered partitions of a topic that this broker leads, and the topic's counters.
type remoteTopic struct {
	bytes, copyLagBytes, deleteLagBytes, copyLagMs int64
	segments, copyLagSegments, deleteLagSegments   int
	incomplete                                     bool // the catalog of one of the partitions is not loaded
	writes                                         remote.Counts
	reads                                          reader.Counts
}

func remoteGauge[N number](name, help string, read func(*remoteTopic) N) metric[*remoteTopic] {
	return gauge("kafka_broker_topic_"+name, help, func(t *remoteTopic) float64 { return known(read(t), !t.incomplete) }, "topic")
}

func remoteCounter(name, help string, read func(*remoteTopic) int64) metric[*remoteTopic] {
	return counter("kafka_broker_topic_"+name+"_total", help, read, "topic")
}

// kafka.server:type=BrokerTopicMetrics, for tiered topics.
var remoteTopicMetrics = []metric[*remoteTopic]{
	remoteCounter("remote_copy_requests", "Attempts to upload a segment.", func(t *remoteTopic) int64 { return t.writes.CopyRequests }),
	remoteCounter("remote_copy_bytes", "Bytes of uploaded segments.", func(t *remoteTopic) int64 { return t.writes.CopyBytes }),
	remoteCounter("remote_copy_errors", "Failed uploads.", func(t *remoteTopic) int64 { return t.writes.CopyErrors }),
	remoteCounter("remote_delete_requests", "Attempts to delete a remote segment.", func(t *remoteTopic) int64 { return t.writes.DeleteRequests }),
	remoteCounter("remote_delete_errors", "Failed deletions of remote segments.", func(t *remoteTopic) int64 { return t.writes.DeleteErrors }),
	remoteCounter("remote_fetch_requests", "Reads from remote storage.", func(t *remoteTopic) int64 { return t.reads.FetchRequests }),
	remoteCounter("remote_fetch_bytes", "Bytes read from remote storage.", func(t *remoteTopic) int64 { return t.reads.FetchBytes }),
	remoteCounter("remote_fetch_errors", "Failed reads from remote storage.", func(t *remoteTopic) int64 { return t.reads.FetchErrors }),
	remoteCounter("build_remote_log_aux_state_requests", "Attempts to start a follower from a remote segment.",
		func(t *remoteTopic) int64 { return t.reads.BootstrapRequests }),
	remoteCounter("build_remote_log_aux_state_errors", "Failed attempts to start a follower from a remote segment.",
		func(t *remoteTopic) int64 { return t.reads.BootstrapErrors }),
	remoteGauge("remote_log_size_bytes", "Size of the remote segments before compression.", func(t *remoteTopic) int64 { return t.bytes }),
	remoteGauge("remote_log_metadata_count", "Finished remote segments.", func(t *remoteTopic) int { return t.segments }),
	remoteGauge("remote_copy_lag_bytes", "Size of the closed segments that are not uploaded.", func(t *remoteTopic) int64 { return t.copyLagBytes }),
	remoteGauge("remote_copy_lag_segments", "Closed segments that are not uploaded.", func(t *remoteTopic) int { return t.copyLagSegments }),
	remoteGauge("remote_delete_lag_bytes", "Size of the remote segments that await deletion.", func(t *remoteTopic) int64 { return t.deleteLagBytes }),
	remoteGauge("remote_delete_lag_segments", "Remote segments that await deletion.", func(t *remoteTopic) int { return t.deleteLagSegments }),
	gauge("kvorum_remote_copy_lag_seconds", "Age of the oldest closed segment that is not uploaded, by its largest timestamp.",
		func(t *remoteTopic) float64 { return known(float64(t.copyLagMs)/1000, !t.incomplete) }, "topic"),
}

// kafka.log.remote:type=RemoteLogManager, by partition.
var remoteRetentionMetrics = []metric[remote.PartitionStatus]{
	gauge("kafka_remote_log_manager_retention_size_in_percent", "Size of both tiers as a percentage of retention.bytes, or 0 without a limit.",
		func(p remote.PartitionStatus) float64 { return percentOf(p.TotalBytes, p.RetentionBytes) }, "topic", "partition"),
	gauge("kafka_remote_log_manager_local_retention_size_in_percent", "Local size as a percentage of local.retention.bytes, or 0 without a limit.",
		func(p remote.PartitionStatus) float64 { return percentOf(p.LocalBytes, p.LocalRetentionBytes) }, "topic", "partition"),
}

func percentOf(size, limit int64) float64 {
	if limit <= 0 {
		return 0
	}
	return 100 * float64(size) / float64(limit)
}

func secondsCounter[T any](name, help string, read func(T) time.Duration, labels ...string) metric[T] {
	return metric[T]{counterFamily(name, help, labels...), func(from T) float64 { return read(from).Seconds() }}
}

var remoteServiceMetrics = []metric[remote.Stats]{
	gauge("kvorum_remote_storage_up", "1 if the latest probe of the bucket succeeded, otherwise 0.",
		func(s remote.Stats) float64 { return known(flag(s.BucketUp), s.BucketChecked) }),
	gauge("kvorum_remote_running_copies", "Uploads in progress.", func(s remote.Stats) int { return s.RunningCopies }),
	gauge("kvorum_remote_running_deletions", "Remote deletions in progress.", func(s remote.Stats) int { return s.RunningDeletions }),
	secondsCounter("kafka_remote_log_manager_remote_copy_throttle_time_seconds_total", "Time for which the copy quota has delayed uploads.",
		func(s remote.Stats) time.Duration { return s.CopyThrottled }),
}

// org.apache.kafka.storage.internals.log:type=RemoteStorageThreadPool, and metrics specific to kvorum.
var remoteReaderMetrics = []metric[reader.Stats]{
	gauge("kafka_remote_storage_thread_pool_remote_log_reader_task_queue_size", "Downloads that wait for a reader thread.",
		func(s reader.Stats) int { return s.QueuedDownloads }),
	gauge("kafka_remote_storage_thread_pool_remote_log_reader_avg_idle_percent", "Fraction of the reader threads that are idle, from 0 to 1.",
		func(s reader.Stats) float64 { return max(0, 1-float64(s.RunningDownloads)/float64(max(1, s.Threads))) }),
	secondsCounter("kafka_remote_log_manager_remote_fetch_throttle_time_seconds_total", "Time for which the fetch quota has delayed remote reads.",
		func(s reader.Stats) time.Duration { return s.Throttled }),
	gauge("kvorum_remote_cache_bytes", "Memory that the remote read cache uses.", func(s reader.Stats) int64 { return s.CacheBytes }),
	gauge("kvorum_remote_cache_limit_bytes", "Size limit of the remote read cache.", func(s reader.Stats) int64 { return s.CacheLimit }),
	counter("kvorum_remote_cache_hits_total", "Lookups that the remote read cache served.", func(s reader.Stats) int64 { return s.CacheHits }),
	counter("kvorum_remote_deferred_reads_total", "Partition reads whose download was deferred because it would have evicted unread chunks.",
		func(s reader.Stats) int64 { return s.Deferrals }),
	counter("kvorum_remote_cache_misses_total", "Lookups that waited for a download.", func(s reader.Stats) int64 { return s.CacheMisses }),
	counter("kvorum_remote_downloaded_bytes_total", "Downloaded bytes after decompression.", func(s reader.Stats) int64 { return s.DownloadedBytes }),
}

// kafka.log.remote:type=RemoteLogManager,name=RemoteLogReaderFetchRateAndTimeMs.
var remoteFetchTimes = prometheus.NewDesc("kafka_remote_log_manager_remote_log_reader_fetch_rate_and_time_seconds",
	"Time to read records from remote storage or its cache.", nil, nil)

var remoteProblemMetric = gaugeFamily("kvorum_remote_problems", "Problems of tiered storage that this broker reports to cluster health, without warnings.")

// tiering exports the metrics of tiered storage, if it is enabled. Only leaders report sizes, so that a sum over all brokers counts each partition once.
func (c collector) tiering(out chan<- prometheus.Metric) {
	if c.b.remote == nil {
		return
	}
	collect(out, remoteServiceMetrics, c.b.remote.Stats())
	collect(out, remoteReaderMetrics, c.b.remoteReader.Stats())
	out <- c.b.remoteReader.FetchTimes().Metric(remoteFetchTimes)
	failures := slices.DeleteFunc(problem.Merge(c.b.tieringProblems()), func(p problem.Problem) bool { return !p.Fails() })
	remoteProblemMetric.emit(out, len(failures))
	topics, writes, reads, now := map[string]*remoteTopic{}, c.b.remote.Counts(), c.b.remoteReader.Counts(), time.Now()
	for _, p := range c.b.remote.Status() {
		name := p.Partition.Topic
		t := topics[name]
		if t == nil {
			t = &remoteTopic{writes: writes[name], reads: reads[name]}
			topics[name] = t
		}
		if !p.Leader || !p.Loaded {
			t.incomplete = t.incomplete || p.Leader
			continue
		}
		t.bytes, t.segments = t.bytes+p.RemoteBytes, t.segments+p.RemoteSegments
		t.copyLagBytes, t.copyLagSegments = t.copyLagBytes+p.CopyLagBytes, t.copyLagSegments+p.CopyLagSegments
		t.deleteLagBytes, t.deleteLagSegments = t.deleteLagBytes+p.DeleteLagBytes, t.deleteLagSegments+p.DeleteLagSegments
		t.copyLagMs = max(t.copyLagMs, copyLagMs(p, now))
		// A deleted topic can briefly appear alongside its successor of the same name, and Prometheus rejects duplicate series.
		if current := c.b.visible.Load().TopicByName(name); c.b.cfg.Node.Broker.PartitionMetrics && current != nil && current.ID == p.Partition.TopicID {
			collect(out, remoteRetentionMetrics, p, name, strconv.Itoa(int(p.Partition.Partition)))
		}
	}
	for name, t := range topics {
		collect(out, remoteTopicMetrics, t, name)
	}
}

func copyLagMs(p remote.PartitionStatus, now time.Time) int64 {
	if p.OldestUncopiedMs < 0 {
		return 0
	}
	return max(0, now.UnixMilli()-p.OldestUncopiedMs)
}

// remoteStatus reports on the tiered partitions that this broker leads, for DescribeRemoteStorage.
func (b *Broker) remoteStatus() (led []remotestatus.Partition) {
	if b.remote == nil {
		return nil
	}
	now := time.Now()
	for _, p := range b.remote.Status() {
		if !p.Leader {
			continue
		}
		// The offset comes from the log, because verification must not see an outdated one.
		hosted, err := b.replicas.Lookup(p.Partition.TopicPartition)
		if err != nil {
			continue
		}
		s := remotestatus.Partition{
			Topic: p.Partition.Topic, Partition: int32(p.Partition.Partition), LocalStart: int64(hosted.Log().LocalStart()), LocalBytes: p.LocalBytes, Error: p.Err,
		}
		if p.Loaded {
			s.Remote = &remotestatus.Remote{
				End: int64(p.CopiedEnd), Bytes: p.RemoteBytes, Segments: p.RemoteSegments,
				LagBytes: p.CopyLagBytes, LagSegments: p.CopyLagSegments, LagMs: copyLagMs(p, now),
			}
		}
		led = append(led, s)
	}
	return led
}
