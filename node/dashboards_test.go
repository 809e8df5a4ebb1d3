package node_test

import (
	"context"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/config"
)

// dashboardSeries lists the series that public dashboards and alerts query, by source.
var dashboardSeries = map[string][]string{
	"strimzi/strimzi-kafka-operator packaging/examples/metrics/grafana-dashboards/strimzi-kafka.json": {
		`kafka_cluster_partition_atminisr 4`, `kafka_cluster_partition_replicascount{partition="0",topic="orders"} 1`,
		`kafka_cluster_partition_underminisr 0`,
		`kafka_controller_controllerstats_uncleanleaderelections_total 0`,
		`kafka_controller_kafkacontroller_activecontrollercount 1`, `kafka_controller_kafkacontroller_offlinepartitionscount 0`,
		`kafka_log_log_size{partition="0",topic="orders"}`, `kafka_server_brokertopicmetrics_bytesin_total{topic="orders"}`,
		`kafka_server_brokertopicmetrics_bytesout_total{topic="orders"}`,
		`kafka_server_brokertopicmetrics_failedfetchrequests_total{topic="orders"} 0`,
		`kafka_server_brokertopicmetrics_failedproducerequests_total{topic="orders"} 0`,
		`kafka_server_brokertopicmetrics_messagesin_total{topic="orders"} 13`,
		`kafka_server_brokertopicmetrics_totalfetchrequests_total{topic="orders"}`,
		`kafka_server_brokertopicmetrics_totalproducerequests_total{topic="orders"} 13`, `kafka_server_replicamanager_leadercount 4`,
		`kafka_server_replicamanager_partitioncount 4`,
		`kafka_server_replicamanager_underreplicatedpartitions 0`, `kafka_server_socket_server_metrics_connection_count `,
	},
	"strimzi/strimzi-kafka-operator packaging/examples/metrics/grafana-dashboards/strimzi-kraft.json": {
		`kafka_server_raftmetrics_current_epoch `, `kafka_server_raftmetrics_current_leader 1`, `kafka_server_raftmetrics_high_watermark `,
		`kafka_server_raftmetrics_log_end_offset `,
	},
	"strimzi/strimzi-kafka-operator packaging/examples/metrics/grafana-dashboards/strimzi-kafka-exporter.json": {
		`kafka_broker_info{address="`, `kafka_consumergroup_current_offset{consumergroup="readers",partition="0",topic="orders"} 10`,
		`kafka_consumergroup_lag{consumergroup="readers",partition="0",topic="orders"} 3`,
		`kafka_topic_partition_current_offset{partition="0",topic="orders"} 13`,
		`kafka_topic_partition_in_sync_replica{partition="0",topic="orders"} 1`,
		`kafka_topic_partition_leader_is_preferred{partition="0",topic="orders"} 1`,
		`kafka_topic_partition_oldest_offset{partition="0",topic="orders"} 0`, `kafka_topic_partition_replicas{partition="0",topic="orders"} 1`,
		`kafka_topic_partition_under_replicated_partition{partition="0",topic="orders"} 0`, `kafka_topic_partitions{topic="orders"} 1`,
	},
	"danielqsj/kafka_exporter README.md": {
		`kafka_brokers 1`, `kafka_consumergroup_current_offset_sum{consumergroup="readers",topic="orders"} 10`,
		`kafka_consumergroup_lag_sum{consumergroup="readers",topic="orders"} 3`,
		`kafka_consumergroup_members{consumergroup="readers"} 0`, `kafka_consumergroup_members{consumergroup="newer"} 1`,
		`kafka_topic_partition_leader{partition="0",topic="orders"} 1`,
	},
	"confluentinc/jmx-monitoring-stacks jmxexporter-prometheus-grafana/assets/grafana/provisioning/dashboards/kafka-cluster-kraft.json": {
		`kafka_controller_kafkacontroller_activebrokercount 1`, `kafka_controller_kafkacontroller_fencedbrokercount 0`,
		`kafka_controller_kafkacontroller_globalpartitioncount `,
		`kafka_controller_kafkacontroller_globaltopiccount 2`, `kafka_controller_kafkacontroller_preferredreplicaimbalancecount 0`,
		`kafka_controller_kafkacontroller_lastappliedrecordlagms `,
		`kafka_coordinator_group_groupmetadatamanager_numgroups 1`, `kafka_coordinator_group_groupmetadatamanager_numgroupsstable 0`,
		`kafka_coordinator_group_groupmetadatamanager_numgroupsempty 1`,
		`kafka_coordinator_group_groupmetadatamanager_numgroupspreparingrebalance 0`,
		`kafka_coordinator_group_groupmetadatamanager_numgroupscompletingrebalance 0`,
		`kafka_log_log_logendoffset{partition="0",topic="orders"} 13`, `kafka_log_log_logstartoffset{partition="0",topic="orders"} 0`,
		`kafka_network_requestmetrics_errorspersec{error="NONE",request="Produce"} 13`,
		`kafka_network_requestmetrics_localtimems{request="Produce",quantile="0.99"}`,
		`kafka_network_requestmetrics_remotetimems{request="Produce",quantile="0.50"}`,
		`kafka_network_requestmetrics_requestqueuetimems{request="Metadata",quantile="0.95"}`,
		`kafka_network_requestmetrics_requestspersec{request="Produce",version="`,
		`kafka_network_requestmetrics_responsesendtimems{request="Fetch",quantile="0.999"}`,
		`kafka_network_requestmetrics_totaltimems{request="Metadata",quantile="0.75"}`,
		`kafka_server_brokertopicmetrics_bytesinpersec{topic="orders"}`,
		`kafka_server_brokertopicmetrics_messagesinpersec 13`, `kafka_server_kafkaserver_brokerstate 3`,
		`kafka_server_raft_metrics_high_watermark `,
		`kafka_server_replicamanager_isrshrinkspersec 0`, `kafka_server_replicamanager_isrexpandspersec 0`,
		`kafka_server_socketservermetrics_connection_count `,
	},
	"prometheus/jmx_exporter example_configs/kafka-kraft-3_0_0.yml": {
		`kafka_network_requestmetrics_totaltimems_count{request="Produce"} 13`,
		`kafka_network_requestmetrics_requests_total{request="Produce",version="`,
		`kafka_server_broker_metadata_metrics_last_applied_record_offset `, `kafka_log_logmanager_offlinelogdirectorycount 0`,
	},
}

// TestDashboards checks that the node exports every series that public dashboards query, without duplicates.
func TestDashboards(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 3*testTimeout)
	defer cancel()
	cfg := combined(t)
	cfg.MetricsListener = &config.Endpoint{Host: "127.0.0.1"}
	cfg.Broker.PartitionMetrics, cfg.Broker.GroupMetrics = true, 10
	at, stop := runNode(t, cfg)
	produce(ctx, t, at.Client.String(), 0, 10)
	consume(ctx, t, at.Client.String(), 0, 10)
	produce(ctx, t, at.Client.String(), 10, 13)
	newer := &kmsg.ConsumerGroupHeartbeatRequest{
		Group: "newer", MemberID: "m", RebalanceTimeoutMillis: 60_000, SubscribedTopicNames: []string{"orders"},
		Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
	}
	if a, err := newer.RequestWith(ctx, client(t, at.Client.String())); err != nil || a.ErrorCode != 0 {
		t.Fatalf("%+v, %v", a, err)
	}
	produced := time.Now()
	var text string
	for missing := []string{""}; len(missing) > 0; time.Sleep(10 * time.Millisecond) { // a request is counted after its response is sent
		_, text = get(ctx, t, at.HTTP, "/metrics")
		missing = missing[:0]
		for source, series := range dashboardSeries {
			for _, want := range series {
				if !strings.Contains(text, "\n"+want) {
					missing = append(missing, want+" (queried by "+source+")")
				}
			}
		}
		if time.Since(produced) > testTimeout {
			t.Errorf("missing %s", strings.Join(missing, "\nmissing "))
			break
		}
	}
	seen := map[string]bool{}
	for _, line := range regexp.MustCompile(`(?m)^kafka_[^ ]+`).FindAllString(text, -1) {
		if seen[line] {
			t.Errorf("duplicate series %s", line)
		}
		seen[line] = true
	}
	if t.Failed() {
		t.Log(text)
	}
	if err := stop(); err != nil {
		t.Fatal(err)
	}
}
