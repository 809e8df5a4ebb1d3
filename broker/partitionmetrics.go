package broker

import (
	"slices"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
)

// This file exports kafka_exporter's cluster metrics and Apache Kafka's MBeans of type Partition. Each broker reports the partitions that it leads,
// so every partition appears once. Partitions without a leader are not reported.

// leaderPartition is a partition that this broker leads.
type leaderPartition struct {
	broker kafka.BrokerID
	state  *image.Partition
	end    kafka.Offset
	start  kafka.Offset
}

func (l leaderPartition) underReplicated() int { return flag(len(l.state.ISR) < len(l.state.Replicas)) }

func flag(is bool) int {
	if is {
		return 1
	}
	return 0
}

func partitionGauge[N number](name, help string, read func(leaderPartition) N) metric[leaderPartition] {
	return gauge(name, help, read, "topic", "partition")
}

var partitionMetrics = []metric[leaderPartition]{
	partitionGauge("kafka_topic_partition_current_offset", "High watermark of the partition.", func(l leaderPartition) kafka.Offset { return l.end }),
	partitionGauge("kafka_topic_partition_oldest_offset", "Log start offset of the partition.", func(l leaderPartition) kafka.Offset { return l.start }),
	partitionGauge("kafka_topic_partition_leader", "Broker ID of the partition's leader.", func(l leaderPartition) int { return int(l.broker) }),
	partitionGauge("kafka_topic_partition_leader_is_preferred", "1 if the leader is the preferred replica, otherwise 0.",
		func(l leaderPartition) int { return flag(l.state.Replicas[0] == l.broker) }),
	partitionGauge("kafka_topic_partition_replicas", "Number of replicas of the partition.", func(l leaderPartition) int { return len(l.state.Replicas) }),
	partitionGauge("kafka_topic_partition_in_sync_replica", "Number of in-sync replicas of the partition.",
		func(l leaderPartition) int { return len(l.state.ISR) }),
	partitionGauge("kafka_topic_partition_under_replicated_partition", "1 if the partition is under-replicated, otherwise 0.", leaderPartition.underReplicated),
	partitionGauge("kafka_cluster_partition_replicascount", "Number of replicas of the partition.", func(l leaderPartition) int { return len(l.state.Replicas) }),
	partitionGauge("kafka_cluster_partition_insyncreplicascount", "Number of in-sync replicas of the partition.",
		func(l leaderPartition) int { return len(l.state.ISR) }),
}

var (
	topicPartitions = gaugeFamily("kafka_topic_partitions", "Number of partitions of the topic.", "topic")
	brokerInfo      = gaugeFamily("kafka_broker_info", "Always 1. Each broker reports its own ID and address.", "id", "address")
	brokerCount     = gaugeFamily("kafka_brokers", "Number of unfenced brokers, reported by the unfenced broker with the lowest ID.")
)

// cluster exports this broker's part of the metrics that kafka_exporter would report for the whole cluster.
func (b *Broker) cluster(out chan<- prometheus.Metric, im *image.Image) {
	self := kafka.BrokerID(b.cfg.Node.ID)
	if at, ok := im.Broker(self).Endpoint(b.cfg.Node.Broker.InterBroker); ok && !im.Broker(self).Fenced {
		brokerInfo.emit(out, 1, strconv.Itoa(int(self)), at.String())
	}
	var alive []kafka.BrokerID
	for other := range im.Brokers() {
		if !other.Fenced {
			alive = append(alive, other.ID)
		}
	}
	if len(alive) > 0 && slices.Min(alive) == self {
		brokerCount.emit(out, len(alive))
	}
	if !b.cfg.Node.Broker.PartitionMetrics {
		return
	}
	for t := range im.Topics() {
		for id, state := range t.Partitions() {
			if state.Leader != self {
				continue
			}
			if id == 0 {
				topicPartitions.emit(out, t.PartitionCount(), t.Name)
			}
			p, err := b.replicas.Lookup(kafka.TopicPartition{Topic: t.Name, Partition: id})
			if err != nil {
				continue // the log directory has failed, or the replica does not exist yet
			}
			collect(out, partitionMetrics, leaderPartition{broker: self, state: state, end: p.HighWatermark(), start: p.Log().LogStart()}, t.Name,
				strconv.Itoa(int(id)))
		}
	}
}
