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
	"kvorum/internal/problem"
	"kvorum/metadatalog/replication"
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
	for factor := 1; factor < safeReplicas; factor++ {
		h.checkFewReplicas(details, factor)
	}
	var weak []string
	// With one replica in sync, as at the start of a raise of the replication factor, the recommended step would stop writes.
	isWeak := func(p kadm.PartitionDetail) bool {
		return len(p.Replicas) >= safeReplicas && len(p.ISR) > 1 && minISR[p.Topic] == 1
	}
	for _, p := range partitionsWhere(details, isWeak) {
		weak = append(weak, p.Topic)
	}
	weak = slices.Compact(weak)
	overridden := map[string]bool{}
	err := rawconfigs.EachConfig(ctx, c, weak, func(topic string, config *kmsg.DescribeConfigsResponseResourceConfig) {
		overridden[topic] = config.Source == kmsg.ConfigSourceDynamicTopicConfig || config.Source == kmsg.ConfigSourceDynamicBrokerConfig ||
			replication.HasOwnMinISR(topic)
	}, rawconfigs.MinISRKey)
	if err != nil {
		return err
	}
	h.checkMinISR(details, weak, overridden)
	h.checkEmptyBrokers(details)
	return nil
}

// checkFewReplicas warns about topics with a replication factor of 1 or 2 that the brokers could exceed. checkStateTopics covers the coordinators' topics.
func (h *Report) checkFewReplicas(topics kadm.TopicDetails, factor int) {
	if len(h.Brokers) <= factor {
		return
	}
	var names, partitions []string
	replicas := min(safeReplicas, len(h.Brokers))
	for _, t := range topics.Sorted() {
		few, maximum := []string{}, 0
		for _, p := range t.Partitions.Sorted() {
			if maximum = max(maximum, len(p.Replicas)); len(p.Replicas) == factor {
				few = append(few, topicpart.Name(p.Topic, p.Partition))
			}
		}
		if len(few) > 0 && !isStateTopic(t.Topic) {
			// The recommended step sets the replication factor of every partition, and must not lower any.
			names, partitions, replicas = append(names, t.Topic), append(partitions, few...), max(replicas, maximum)
		}
	}
	if len(names) == 0 {
		return
	}
	f := Finding{
		Of: OfPartitions, Problem: fmt.Sprint("replication factor ", factor), Partitions: partitions,
		Meaning: "partitions of " + topicList(names) + " become unavailable if their broker stops, and lose their records if its disk fails",
		Remedy:  "add replicas, and check default.replication.factor in server.properties for new topics",
		Kind:    string(problem.LowReplicationFactor),
	}
	if factor > 1 {
		f.Meaning = "while one broker is down, partitions of " + topicList(names) + " either reject writes with acks=all or store them on one disk"
	}
	f.Advice = []advice.Advice{{Step: advice.Replicate, Topic: f.topicsArgument(names), Replicas: replicas}}
	h.add(f)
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
		Remedy: "set min.insync.replicas=2",
		Kind:   string(problem.LowMinISR),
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
	h.add(f)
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
		Kind:    string(problem.BrokerEmpty),
	}
	if maximum > 1 {
		f.Remedy, f.Advice = "rebalance the partitions, unless the broker is being decommissioned", []advice.Advice{{Step: advice.Rebalance}}
	}
	h.add(f)
}

func topicList(names []string) string {
	if len(names) > namedTopics {
		return fmt.Sprintf("%s and %d more topics", strings.Join(names[:namedTopics], ", "), len(names)-namedTopics)
	}
	return strings.Join(names, ", ")
}
