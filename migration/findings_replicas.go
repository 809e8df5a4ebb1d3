package migration

import (
	"fmt"
	"maps"
	"slices"

	"kvorum/internal/kafka"
	"kvorum/internal/plural"
	"kvorum/migration/znode"
)

// ReplicaFacts is the result of comparing the topics in ZooKeeper with the brokers' replicas.
type ReplicaFacts struct {
	Unconfirmed []UnconfirmedReplica
	// Unassigned lists the logs that no topic znode assigns to their broker.
	Unassigned []string
	// Err is non-nil if the comparison could not be completed.
	Err error
}

// UnconfirmedReplica is a replica whose broker has not confirmed that the log has the topic ID in ZooKeeper.
type UnconfirmedReplica struct {
	Topic     string
	TopicID   kafka.TopicID // the ID in ZooKeeper
	Partition kafka.PartitionID
	Broker    kafka.BrokerID
	// Differs is true if the broker rejected the ID, and false if the check could not be completed.
	Differs bool
	Err     error
}

// String identifies the replica.
func (r UnconfirmedReplica) String() string {
	return fmt.Sprintf("%s-%d on broker %d", r.Topic, r.Partition, r.Broker)
}

// The brokers' logs hold the records, so their ID is the correct one. A controller that finds no ID in the znode generates a new one.
const topicIDAdvice = `set "topic_id" in the topic's znode to the ID in LOG-DIR/TOPIC-0/partition.metadata on the leader of partition 0, and only then ` +
	"delete /controller so that a new controller reads the znode. If a replica is still reported, stop its broker and write the same ID to that " +
	"replica's partition.metadata, or move the replica's directory out of log.dirs if it is left over from a deleted topic"

const assignmentAdvice = "rewrite the topic's znode with the topic ID and the replicas of all partitions, as kafka-topics.sh --describe reports them, " +
	"before any broker restarts. Do not delete the znode: the brokers would set the topic's logs aside"

// Findings returns the blockers for replicas that could lose their records in a migration.
func (f *ReplicaFacts) Findings() []Finding {
	differing := map[string][]UnconfirmedReplica{}
	var unchecked []UnconfirmedReplica
	for _, r := range f.Unconfirmed {
		if r.Differs {
			differing[r.Topic] = append(differing[r.Topic], r)
		} else {
			unchecked = append(unchecked, r)
		}
	}
	var out []Finding
	for _, topic := range slices.Sorted(maps.Keys(differing)) {
		replicas := differing[topic]
		out = append(out, Finding{"topic-id", Blocker,
			fmt.Sprintf("%s has topic ID %v, which %s (%s): the migration would replace a log that has another ID with an empty log",
				znode.TopicPath(topic), replicas[0].TopicID, plural.Phrase(len(replicas), "replica rejects", "replicas reject"), FormatList(replicas)), topicIDAdvice})
	}
	if len(f.Unassigned) > 0 {
		out = append(out, Finding{"unassigned", Blocker, fmt.Sprintf("the brokers would set aside %s that ZooKeeper does not assign to them: %s",
			plural.Count(len(f.Unassigned), "log"), FormatList(f.Unassigned)),
			"if a log is needed, add its partition and broker to the topic's znode; otherwise stop the broker and move the log's directory out of log.dirs"})
	}
	if len(unchecked) > 0 {
		out = append(out, Finding{"topic-id", Blocker,
			fmt.Sprintf("cannot check the topic ID of %s (%s): %v", plural.Count(len(unchecked), "replica"),
				FormatList(unchecked), unchecked[0].Err), incompleteAdvice})
	}
	if f.Err != nil {
		out = append(out, Finding{"topic-id", Blocker, fmt.Sprintf("cannot compare the brokers' replicas with ZooKeeper: %v", f.Err), incompleteAdvice})
	}
	return out
}
