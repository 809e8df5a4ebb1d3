package health

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"

	"kvorum/admin/advice"
	"kvorum/admin/internal/topicpart"
	"kvorum/internal/kafka"
	"kvorum/internal/problem"
)

// stateTopics lists the coordinators' internal topics and the data that each one stores.
var stateTopics = []struct{ name, of, stores string }{
	{kafka.OffsetsTopic, OfGroups, "committed offsets"},
	{kafka.TransactionsTopic, OfTransactions, "open transactions"},
	{kafka.ShareStateTopic, OfGroups, "share group offsets"},
}

func isStateTopic(name string) bool {
	for _, topic := range stateTopics {
		if topic.name == name {
			return true
		}
	}
	return false
}

// checkStateTopics warns about coordinator topics whose replication factor is lower than the live brokers allow. This happens after a cluster has
// grown, because these topics are created once, when a client first needs them.
func (h *Report) checkStateTopics(topics kadm.TopicDetails) {
	could := min(safeReplicas, len(h.Brokers))
	for _, topic := range stateTopics {
		few, found := could, []string{}
		for _, p := range topics[topic.name].Partitions.Sorted() {
			if n := len(p.Replicas); n < could {
				few, found = min(few, n), append(found, topicpart.Name(p.Topic, p.Partition))
			}
		}
		if len(found) == 0 {
			continue
		}
		h.add(Finding{
			Of: topic.of, Problem: fmt.Sprintf("%s has a low replication factor", topic.name), Partitions: found,
			Meaning: fmt.Sprintf("its replication factor is %d although the brokers allow %d; losing the last replica of a partition loses %s", few, could,
				topic.stores),
			Remedy: "increase its replication factor", Advice: []advice.Advice{{Step: advice.Replicate, Topic: topic.name, Replicas: could}},
			Kind: string(problem.LowReplicationFactor),
		})
	}
}
