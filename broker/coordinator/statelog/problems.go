package statelog

import (
	"fmt"

	"kvorum/broker/coordinator/statelog/core"
	"kvorum/internal/kafka"
	"kvorum/internal/problem"
	"kvorum/protocol/errcode"
)

// Problems reports the partitions whose last load attempt failed, for `kvorum cluster health`.
func (r *Runtime) Problems() []problem.Problem {
	var problems []problem.Problem
	for _, p := range r.Led() {
		s, code := r.shard(p)
		if code != errcode.None {
			continue
		}
		if failure := s.loadFailure.Load(); failure != nil {
			problems = append(problems, loadProblem(kafka.TopicPartition{Topic: r.Topic, Partition: p}, failure))
		}
	}
	return problems
}

// clients describes, for each internal topic, the clients that are affected if a partition is not loaded.
var clients = map[string]string{
	kafka.OffsetsTopic:      "Groups of this partition cannot rebalance, or commit or fetch offsets",
	kafka.TransactionsTopic: "Transactional producers of this partition cannot begin or end transactions",
	kafka.ShareStateTopic:   "Share groups cannot consume the partitions whose state is stored in this partition",
}

func loadProblem(partition kafka.TopicPartition, failure *core.Note) problem.Problem {
	p := problem.Problem{
		Kind: problem.CoordinatorLoadFailed, Partitions: []string{partition.String()},
		Summary: fmt.Sprintf("The coordinator cannot load %s: %v", partition, failure.Err),
		Impact:  clients[partition.Topic] + "; they receive COORDINATOR_LOAD_IN_PROGRESS.",
	}
	switch {
	case failure.Corrupt:
		p.Remedy = "The log is corrupt on this broker. Start every broker that has a replica of the partition: an intact in-sync replica " +
			"becomes the leader automatically."
	case failure.Wanted > 0:
		p.Remedy = fmt.Sprintf("The batch before offset %d is intact but cannot be decoded. If a newer release of kvorum or Apache Kafka wrote it, "+
			"run that release on the leader.", failure.Wanted)
	default:
		p.Remedy = "The broker retries every 5 seconds. Check its log directory, and start the stopped brokers that have a replica of the partition."
	}
	return p
}
