// Package dashboards exports a node's metrics a second time, under the names that existing dashboards and alerts for Apache Kafka query. These are
// the lower-case names that the Prometheus JMX exporter derives from Apache Kafka's MBeans. A meter's name ends in _total under the exporter's
// example rules and Strimzi's rules, and in persec under Confluent's rules. The package collects nothing itself; it transforms metrics that have
// already been gathered.
package dashboards

import (
	"strings"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

// bean maps a kvorum metric name prefix to the JMX exporter prefixes for the same MBean.
type bean struct {
	prefix string
	as     []string
	// dashed is true if the MBean's attribute names contain dashes, so that the exported names keep their underscores.
	dashed bool
}

// beans is searched in order, and the first matching prefix wins.
var beans = []bean{
	{prefix: "kafka_controller_stats_", as: []string{"kafka_controller_controllerstats_"}},
	{prefix: "kafka_controller_", as: []string{"kafka_controller_kafkacontroller_"}},
	{prefix: "kafka_broker_topic_", as: []string{"kafka_server_brokertopicmetrics_"}},
	{prefix: "kafka_replica_manager_", as: []string{"kafka_server_replicamanager_"}},
	{prefix: "kafka_request_", as: []string{"kafka_network_requestmetrics_"}},
	{prefix: "kafka_server_broker_state", as: []string{"kafka_server_kafkaserver_brokerstate"}},
	{prefix: "kafka_log_manager_", as: []string{"kafka_log_logmanager_"}},
	{prefix: "kafka_log_cleaner_manager_", as: []string{"kafka_log_logcleanermanager_"}},
	{prefix: "kafka_log_cleaner_", as: []string{"kafka_log_logcleaner_"}},
	{prefix: "kafka_log_", as: []string{"kafka_log_log_"}},
	{prefix: "kafka_remote_log_manager_remote_log_reader_", as: []string{"kafka_log_remote_remotelogmanager_remotelogreader"}},
	{prefix: "kafka_group_metadata_manager_", as: []string{"kafka_coordinator_group_groupmetadatamanager_"}},
	{prefix: "kafka_metadata_loader_", as: []string{"kafka_server_metadataloader_"}},
	{prefix: "kafka_snapshot_emitter_", as: []string{"kafka_server_snapshotemitter_"}},
	{prefix: "kafka_share_group_", as: []string{"kafka_server_sharegroupmetrics_"}},
	{prefix: "kafka_share_partition_", as: []string{"kafka_server_sharepartitionmetrics_"}},
	{prefix: "kafka_share_session_cache_", as: []string{"kafka_server_sharesessioncache_"}},
	{prefix: "kafka_share_coordinator_", as: []string{"kafka_server_share_coordinator_metrics_"}, dashed: true},
	{prefix: "kafka_group_coordinator_", as: []string{"kafka_server_group_coordinator_metrics_"}, dashed: true},
	{prefix: "kafka_raft_", as: []string{"kafka_server_raftmetrics_", "kafka_server_raft_metrics_"}, dashed: true},
	{prefix: "kafka_broker_metadata_", as: []string{"kafka_server_brokermetadatametrics_", "kafka_server_broker_metadata_metrics_"},
		dashed: true},
	{prefix: "kafka_socket_server_", as: []string{"kafka_server_socketservermetrics_", "kafka_server_socket_server_metrics_"}, dashed: true},
}

// sums maps broker-wide totals to the per-partition MBeans that dashboards add up. The total gives the same result on a node without per-partition
// metrics.
var sums = map[string]string{
	"kafka_replica_manager_under_min_isr_partition_count": "kafka_cluster_partition_underminisr",
	"kafka_replica_manager_at_min_isr_partition_count":    "kafka_cluster_partition_atminisr",
	"kafka_replica_manager_under_replicated_partitions":   "kafka_cluster_partition_underreplicated",
}

// Gatherer returns a gatherer that adds the aliases to the metrics of g. It serializes calls, because it compares each result with earlier ones.
func Gatherer(g prometheus.Gatherer) prometheus.Gatherer {
	var mu sync.Mutex
	var history history
	return prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) {
		mu.Lock()
		defer mu.Unlock()
		families, err := g.Gather()
		return history.add(families), err
	})
}

// add appends the aliases of each family, skipping names that already exist.
func (r *history) add(families []*dto.MetricFamily) []*dto.MetricFamily {
	taken := make(map[string]bool, len(families))
	for _, f := range families {
		taken[f.GetName()] = true
	}
	for _, f := range families[:len(families):len(families)] {
		for _, other := range r.aliases(f) {
			if !taken[other.GetName()] {
				taken[other.GetName()] = true
				families = append(families, other)
			}
		}
	}
	return families
}

// aliases returns copies of a family under its JMX exporter names.
func (r *history) aliases(f *dto.MetricFamily) (aliases []*dto.MetricFamily) {
	name := f.GetName()
	if sum, ok := sums[name]; ok {
		aliases = append(aliases, renamed(f, sum, f.Metric))
	}
	for i := range beans {
		b := &beans[i]
		rest, ok := strings.CutPrefix(name, b.prefix)
		if !ok {
			continue
		}
		if f.GetType() == dto.MetricType_SUMMARY || f.GetType() == dto.MetricType_HISTOGRAM && b.dashed {
			return aliases // no equivalent: Apache Kafka reports per-group percentiles or a 30-second maximum
		}
		if f.GetType() == dto.MetricType_HISTOGRAM {
			return append(aliases, r.times(f, b.as[0]+flat(strings.TrimSuffix(rest, "_seconds"))+"ms")...)
		}
		metrics := f.Metric
		if b.prefix == "kafka_broker_topic_" {
			metrics = r.withTotal(f)
		}
		base, meter := strings.CutSuffix(rest, "_total")
		if !b.dashed {
			base = flat(base)
		}
		for _, as := range b.as {
			switch {
			case !meter:
				aliases = append(aliases, renamed(f, as+base, metrics))
			case b.dashed:
				aliases = append(aliases, renamed(f, as+base+"_total", metrics))
			default:
				aliases = append(aliases, renamed(f, as+base+"_total", metrics), renamed(f, as+base+"persec", metrics))
			}
		}
		return aliases
	}
	return aliases
}

func flat(name string) string { return strings.ReplaceAll(name, "_", "") }

func renamed(f *dto.MetricFamily, name string, metrics []*dto.Metric) *dto.MetricFamily {
	return &dto.MetricFamily{Name: &name, Help: f.Help, Type: f.Type, Metric: metrics}
}
