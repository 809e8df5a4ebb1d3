package admin

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"

	"kvorum/internal/kafka"
)

// stateTopics are the topics of coordinators, each with what is lost with its last replica.
var stateTopics = []struct{ name, of, keeps string }{
	{kafka.OffsetsTopic, OfGroups, "committed offsets"},
	{kafka.TransactionsTopic, OfTransactions, "open transactions"},
	{kafka.ShareStateTopic, OfGroups, "the positions of share groups"},
}

func isStateTopic(name string) bool {
	for _, topic := range stateTopics {
		if topic.name == name {
			return true
		}
	}
	return false
}

// lookAtStateTopics warns of coordinators' topics that have fewer replicas than the brokers that live could keep, as
// after a cluster has grown: such topics are made once, by the first client that needs them.
func (h *Health) lookAtStateTopics(topics kadm.TopicDetails) {
	could := min(safeReplicas, len(h.Brokers))
	for _, topic := range stateTopics {
		few, found := could, []string{}
		for _, p := range topics[topic.name].Partitions.Sorted() {
			if n := len(p.Replicas); n < could {
				few, found = min(few, n), append(found, nameOfPartition(p.Topic, p.Partition))
			}
		}
		if len(found) == 0 {
			continue
		}
		h.Warnings = append(h.Warnings, Finding{
			Of: topic.of, Problem: fmt.Sprintf("%s has few replicas", topic.name), Partitions: found,
			Meaning: fmt.Sprintf("it has %d where the brokers could keep %d; when the last one is lost, so are %s", few, could, topic.keeps),
			Remedy:  "give it more replicas", Advice: []Advice{{Step: Replicate, Topic: topic.name, Replicas: could}},
		})
	}
}
