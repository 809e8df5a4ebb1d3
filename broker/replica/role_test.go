package replica

import (
	"testing"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/record"
	"kvorum/protocol/errcode"
)

func TestWritesDoNotWaitForAReplicaThatIsBeingAdded(t *testing.T) {
	w := newWorld(t)
	change := isr("a", 0, self).(*record.PartitionChangeRecord)
	change.AddingReplicas = []kafka.BrokerID{other}
	w.publish(topic("a"), topicConfig("a", "min.insync.replicas", "2"), partition("a", 0, self, other), change)
	wantCode(t, w.produce(ProduceOptions{Acks: acksAll, Timeout: testTimeout}, "a", 1).Err, errcode.None)

	eligible := isr("a", 0, self).(*record.PartitionChangeRecord)
	eligible.EligibleLeaderReplicas = []kafka.BrokerID{other}
	w.publish(eligible)
	wantCode(t, w.produce(ProduceOptions{Acks: acksAll, Timeout: testTimeout}, "a", 1).Err, errcode.NotEnoughReplicas)
}
