package controller

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/guardrail"
	"kvorum/metadatalog/image"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

// AlterGuardrails, a kvorum extension, sets or deletes a guardrail, or sets the owner of topics.
func AlterGuardrails(in Input, req *protocol.DocumentRequest) (Decision, *protocol.DocumentResponse) {
	res := req.ResponseKind().(*protocol.DocumentResponse)
	d, err := alterGuardrails(in, req)
	res.ErrorCode, res.ErrorMessage = report(err)
	return d, res
}

func alterGuardrails(in Input, req *protocol.DocumentRequest) (Decision, *errcode.Error) {
	if err := in.Caller.authorizeCluster(opAlter); err != nil {
		return Decision{}, err
	}
	change, err := guardrail.ReadChange(req.Subject, req.Document)
	if err != nil {
		return Decision{}, err
	}
	if in.Image.ZkMigrationState() == image.ZkMigration {
		return Decision{}, errcode.New(errcode.InvalidRequest,
			"Cannot change guardrails during a ZooKeeper migration, because ZooKeeper cannot store them. Finalize the migration first.")
	}
	records, err := change.Records(in.Image)
	if err != nil || change.ValidateOnly {
		return Decision{}, err
	}
	return Decision{Records: records, Atomic: true}, nil
}

// guardrails returns the checker for the current request.
func (in Input) guardrails() *guardrail.Checker {
	var cache *guardrail.Cache
	if in.Memo != nil {
		cache = &in.Memo.guardrails
	}
	return guardrail.NewChecker(in.Image, in.Settings.Static, in.Caller.Principal, cache)
}

// guardReassignment checks that a requested reassignment does not lower the replication factor below a guardrail. It leaves cancellations and invalid
// requests to the reassignment itself. topic may be nil.
func guardReassignment(guard *guardrail.Checker, topic *image.Topic, requested *kmsg.AlterPartitionAssignmentsRequestTopicPartition) *errcode.Error {
	if topic == nil || len(requested.Replicas) == 0 {
		return nil
	}
	part := topic.Partition(kafka.PartitionID(requested.Partition))
	if part == nil {
		return nil
	}
	return guard.Reassign(topic.Name, part, len(requested.Replicas))
}

// createsDeadLetterTopic reports whether a request is a broker's automatic creation of a dead-letter queue topic, which guardrails do not restrict. A
// client cannot use the exemption for a topic of its choice: the request must have the broker's exact form, the configured prefix and CLUSTER_ACTION.
// kvorum brokers send it directly. Apache Kafka brokers may send it through another broker, so a forwarded request counts only if the cluster has such a
// broker and the controller sees that automatic creation is enabled.
func createsDeadLetterTopic(in Input, req *kmsg.CreateTopicsRequestTopic, configs map[string]string) bool {
	if configs["errors.deadletterqueue.group.enable"] != "true" || req.NumPartitions != -1 || req.ReplicationFactor != -1 || len(req.ReplicaAssignment) > 0 {
		return false
	}
	for key := range configs {
		if key != "errors.deadletterqueue.group.enable" && key != "message.timestamp.type" {
			return false
		}
	}
	running := in.layers().Running()
	if in.Caller.Forwarded && (!running.CreateDeadLetters || !hasApacheBroker(in.Image)) {
		return false
	}
	return strings.HasPrefix(req.Topic, running.DeadLetterPrefix) && in.Caller.authorized(opClusterAction, resourceCluster, kafka.ClusterResource)
}

func hasApacheBroker(im *image.Image) bool {
	for b := range im.Brokers() {
		if !supportsLogRecovery(b.Features) {
			return true
		}
	}
	return false
}
