package health

import (
	"fmt"
	"slices"

	"kvorum/admin/cluster"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/rawconfigs"
	"kvorum/internal/problem"
	"kvorum/protocol/errcode"
)

// unknown returns the finding for a check that a node has refused or failed to answer. failed says what has happened, and question what the check would
// have found out.
func unknown(of, failed, question string, err error) Finding {
	f := Finding{
		Kind: string(problem.CheckUnknown), Of: of, Problem: fmt.Sprintf("%s (%s)", failed, conn.Reason(err)), Partitions: []string{},
		Meaning: "it is unknown whether " + question, Remedy: "check again, and read the node's log if the error persists",
	}
	if denied(err) {
		f.Remedy = "run the check as a principal that has the DESCRIBE and DESCRIBE_CONFIGS permissions on the cluster and the topics"
	}
	return f
}

func denied(err error) bool {
	code := errcode.CodeOf(err)
	return code == errcode.ClusterAuthorizationFailed || code == errcode.TopicAuthorizationFailed
}

// addUnknownWarnings reports the error, if any, of a check that only ever finds warnings.
func (h *Report) addUnknownWarnings(of, failed, question string, err error) {
	if err != nil {
		f := unknown(of, failed, question, err)
		f.variant = problem.OnlyWarnings
		h.add(f)
	}
}

// unknownOnBrokers returns one finding for each reason why brokers have not described a subject. failed has the error of each broker, or nil.
func unknownOnBrokers(brokers []cluster.BrokerInfo, failed []error, subject, question string) (all []Finding) {
	for i, err := range failed {
		sameReason := func(other error) bool { return other != nil && conn.Reason(other) == conn.Reason(err) }
		if err == nil || slices.ContainsFunc(failed[:i], sameReason) {
			continue
		}
		var ids []int32
		for j, other := range failed {
			if sameReason(other) {
				ids = append(ids, brokers[j].ID)
			}
		}
		f := unknown(OfBroker, fmt.Sprintf("broker %s did not describe its %s", commaList(ids), subject), question, err)
		f.Brokers = ids
		all = append(all, f)
	}
	return all
}

// unknownTopicConfigs returns the finding for topics whose configs a broker has refused to describe. A partition that lacks a replica fails the check
// whatever its min.insync.replicas, so the configs can hide a failure only if a broker has a throttle rate.
func unknownTopicConfigs(refused *rawconfigs.RefusedError, hasRates bool) Finding {
	f := unknown(OfBroker, "a broker did not describe the configs of "+topicList(refused.Topics),
		"these topics have a safe min.insync.replicas, and whether they are throttled", refused.Err)
	if !hasRates {
		f.variant = problem.OnlyWarnings
	}
	return f
}
