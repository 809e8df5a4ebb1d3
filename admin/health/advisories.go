package health

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/advice"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/rawconfigs"
	"kvorum/admin/internal/topicpart"
)

const (
	// safeReplicas is the replication factor that tolerates the loss of a broker with min.insync.replicas=2.
	safeReplicas = 3
	// namedTopics is the number of topics that an advisory names in its text.
	namedTopics = 5
)

// checkDurability warns about settings under which one failure loses records, and about unused brokers. The caller skips it while a broker or the
// quorum is down, because the recommended steps would fail.
func (h *Report) checkDurability(ctx context.Context, c *conn.Cluster, details kadm.TopicDetails, minISR map[string]int) error {
	h.checkStateTopics(details)
	h.checkSingleReplicas(details)
	var weak []string
	for _, p := range partitionsWhere(details, func(p kadm.PartitionDetail) bool { return len(p.Replicas) >= safeReplicas && minISR[p.Topic] == 1 }) {
		weak = append(weak, p.Topic)
	}
	weak = slices.Compact(weak)
	overridden := map[string]bool{}
	err := rawconfigs.EachConfig(ctx, c, weak, func(topic string, config *kmsg.DescribeConfigsResponseResourceConfig) {
		overridden[topic] = config.Source == kmsg.ConfigSourceDynamicTopicConfig || config.Source == kmsg.ConfigSourceDynamicBrokerConfig
	}, rawconfigs.MinISRKey)
	if err != nil {
		return err
	}
	h.checkMinISR(details, weak, overridden)
	h.checkEmptyBrokers(details)
	return nil
}

// checkSingleReplicas warns about topics with one replica. checkStateTopics covers the coordinators' topics.
func (h *Report) checkSingleReplicas(topics kadm.TopicDetails) {
	if len(h.Brokers) < 2 {
		return
	}
	var names, partitions []string
	replicas := min(safeReplicas, len(h.Brokers))
	for _, t := range topics.Sorted() {
		single, maximum := []string{}, 0
		for _, p := range t.Partitions.Sorted() {
			if maximum = max(maximum, len(p.Replicas)); len(p.Replicas) == 1 {
				single = append(single, topicpart.Name(p.Topic, p.Partition))
			}
		}
		if len(single) > 0 && !isStateTopic(t.Topic) {
			// The recommended step sets the replication factor of every partition, and must not lower any.
			names, partitions, replicas = append(names, t.Topic), append(partitions, single...), max(replicas, maximum)
		}
	}
	if len(names) == 0 {
		return
	}
	f := Finding{
		Of: OfPartitions, Problem: "replication factor 1", Partitions: partitions,
		Meaning: "partitions of " + topicList(names) + " become unavailable if their broker stops, and lose their records if its disk fails",
		Remedy:  "add replicas, and set default.replication.factor in server.properties for new topics",
		Runbook: "docs/operate/reassignment.md#change-the-replication-factor",
	}
	f.Advice = []advice.Advice{{Step: advice.Replicate, Topic: f.topicsArgument(names), Replicas: replicas}}
	h.Warnings = append(h.Warnings, f)
}

// checkMinISR warns about the weak topics, which have min.insync.replicas=1 although they have three replicas. A
// cluster-level config does not affect the overridden ones.
func (h *Report) checkMinISR(topics kadm.TopicDetails, weak []string, overridden map[string]bool) {
	if len(weak) == 0 {
		return
	}
	f := Finding{
		Of: OfPartitions, Problem: "min.insync.replicas=1 with three or more replicas",
		Meaning: "if the followers are out of sync, a write with acks=all to " + topicList(weak) + " is acknowledged by one broker alone, " +
			"and is lost with that broker's disk",
		Remedy:  "set min.insync.replicas=2",
		Runbook: "docs/operate/cluster.md#replication-defaults",
	}
	var own []advice.Advice
	for _, topic := range weak {
		for _, p := range topics[topic].Partitions.Sorted() {
			f.Partitions = append(f.Partitions, topicpart.Name(topic, p.Partition))
		}
		if overridden[topic] {
			own = append(own, advice.Advice{Step: advice.RaiseMinISR, Topic: topic})
		}
	}
	if len(own) < len(weak) {
		f.Advice = []advice.Advice{{Step: advice.RaiseMinISR}}
		f.Remedy += "; as the cluster default, it also makes topics with two replicas reject acks=all while one replica is down"
	}
	if len(own) > namedTopics {
		f.Remedy += fmt.Sprintf("; %d topics override the default, so check again for the rest", len(own))
	}
	f.Advice = append(f.Advice, own[:min(len(own), namedTopics)]...)
	h.Warnings = append(h.Warnings, f)
}

// checkEmptyBrokers warns about brokers without replicas in a cluster that has partitions.
func (h *Report) checkEmptyBrokers(topics kadm.TopicDetails) {
	replicas, maximum := map[int32]int{}, 0
	topics.EachPartition(func(p kadm.PartitionDetail) {
		for _, id := range p.Replicas {
			replicas[id]++
			maximum = max(maximum, replicas[id])
		}
	})
	empty := slices.DeleteFunc(slices.Clone(h.Brokers), func(id int32) bool { return replicas[id] > 0 })
	if len(empty) == 0 || maximum == 0 {
		return
	}
	f := Finding{
		Of: OfBroker, Problem: "no partitions on broker " + commaList(empty), Partitions: []string{}, Brokers: empty,
		Meaning: "the other brokers carry all of the load until partitions are reassigned to it",
		Remedy:  "create topics or add partitions, because no broker has a replica to spare",
		Runbook: "docs/operate/reassignment.md#add-a-broker",
	}
	if maximum > 1 {
		f.Remedy, f.Advice = "rebalance the partitions, unless the broker is being decommissioned", []advice.Advice{{Step: advice.Rebalance}}
	}
	h.Warnings = append(h.Warnings, f)
}

func topicList(names []string) string {
	if len(names) > namedTopics {
		return fmt.Sprintf("%s and %d more topics", strings.Join(names[:namedTopics], ", "), len(names)-namedTopics)
	}
	return strings.Join(names, ", ")
}
