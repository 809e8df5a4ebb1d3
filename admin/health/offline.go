package health

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/advice"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/topicpart"
	"kvorum/internal/problem"
)

// outage is what a health check knows about why partitions have no leader.
type outage struct {
	// reported are the active controller's explanations, of kind problem.AwaitingReplicas or problem.LossUnaccepted.
	reported []Finding
	// eligible has the ELR of each partition or, if that is empty, its last known ELR.
	eligible map[topicpart.Key][]int32
	// failedDisks are the brokers with an offline log directory.
	failedDisks []int32
	// noController is true if no controller is active, so that no election is possible.
	noController bool
	// stoppedVoters are the controllers that are down or behind.
	stoppedVoters []string
}

// offlineGroup is a set of partitions that wait for the same brokers for the same reason.
type offlineGroup struct {
	awaited []int32
	report  *Finding // nil if the controller gave no explanation, as with Apache Kafka
	// electable is true if each partition has a reachable replica. An unclean election fails otherwise.
	electable bool
	// unreported is true if the awaited replicas are reachable, so that only their log reports are missing.
	unreported bool
	partitions []string
	topics     []string
}

// takeElectionReports removes the findings that explain offline partitions, and returns them.
func (h *Report) takeElectionReports() (reports []Finding) {
	h.Findings = slices.DeleteFunc(h.Findings, func(f Finding) bool {
		explains := f.Kind == string(problem.AwaitingReplicas) || f.Kind == string(problem.LossUnaccepted)
		if explains {
			reports = append(reports, f)
		}
		return explains
	})
	return reports
}

// eligibleReplicas reads outage.eligible for the offline partitions. The result is incomplete if the brokers do not
// serve DescribeTopicPartitions; those brokers have no ELR either.
func eligibleReplicas(ctx context.Context, c *conn.Cluster, topics kadm.TopicDetails) map[topicpart.Key][]int32 {
	eligible, offline := map[topicpart.Key][]int32{}, map[string]bool{}
	topics.EachPartition(func(p kadm.PartitionDetail) {
		if p.Leader < 0 {
			offline[p.Topic] = true
		}
	})
	req := kmsg.NewPtrDescribeTopicPartitionsRequest()
	for _, topic := range slices.Sorted(maps.Keys(offline)) {
		req.Topics = append(req.Topics, kmsg.DescribeTopicPartitionsRequestTopic{Topic: topic})
	}
	ctx, cancel := c.Within(ctx)
	defer cancel()
	for more := len(offline) > 0; more; {
		resp, err := req.RequestWith(ctx, c.Client)
		if err != nil {
			break
		}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				at := topicpart.Key{Topic: conn.OrEmpty(t.Topic), Partition: p.Partition}
				if eligible[at] = p.EligibleLeaderReplicas; len(eligible[at]) == 0 {
					eligible[at] = p.LastKnownELR
				}
			}
		}
		if more = resp.NextCursor != nil; more {
			req.Cursor = &kmsg.DescribeTopicPartitionsRequestCursor{Topic: resp.NextCursor.Topic, Partition: resp.NextCursor.Partition}
		}
	}
	return eligible
}

// checkOffline adds a finding for each group of partitions without a leader.
func (h *Report) checkOffline(topics kadm.TopicDetails, o *outage) {
	reports := map[string]*Finding{}
	for i := range o.reported {
		for _, name := range o.reported[i].Partitions {
			reports[name] = &o.reported[i]
		}
	}
	var groups []*offlineGroup
	byKey := map[string]*offlineGroup{}
	for _, p := range partitionsWhere(topics, func(p kadm.PartitionDetail) bool { return p.Leader < 0 }) {
		name, reachable := topicpart.Name(p.Topic, p.Partition), topicpart.ReachableReplicas(p, h.Brokers)
		eligible := o.eligible[topicpart.Key{Topic: p.Topic, Partition: p.Partition}]
		g := &offlineGroup{report: reports[name], electable: len(reachable) > 0}
		if g.report != nil {
			g.awaited = g.report.Brokers
			g.unreported = len(g.awaited) > 0 && len(topicpart.Without(g.awaited, reachable)) == 0
		} else if g.awaited = topicpart.Without(slices.Concat(p.ISR, eligible), reachable); len(g.awaited) == 0 {
			g.awaited = topicpart.Without(p.Replicas, reachable)
		}
		g.awaited = slices.Compact(slices.Sorted(slices.Values(g.awaited)))
		key := fmt.Sprintf("%p %v %t %t", g.report, g.awaited, g.electable, g.unreported)
		if byKey[key] == nil {
			byKey[key], groups = g, append(groups, g)
		}
		g = byKey[key]
		g.partitions, g.topics = append(g.partitions, name), append(g.topics, p.Topic)
	}
	for _, g := range groups {
		h.add(h.offlineFinding(g, o))
	}
}

// metadataFork returns the finding that the controllers have lost committed metadata, or nil if no node reports that. The ISRs, and the controller's
// choice among the replicas, cannot be trusted after a fork.
func (h *Report) metadataFork() *Finding {
	for i, f := range h.Findings {
		if f.Kind == string(problem.ControllersDiverged) || f.Kind == string(problem.MetadataDiverged) {
			return &h.Findings[i]
		}
	}
	return nil
}

// offlineFinding recommends the step that loses nothing first, and an unclean election only if one can succeed and the metadata has not forked.
func (h *Report) offlineFinding(g *offlineGroup, o *outage) Finding {
	f := Finding{
		Of: OfPartitions, Problem: offlineProblem, Partitions: g.partitions, Brokers: g.awaited,
		Meaning: "these partitions have no leader and cannot be read or written", Remedy: h.replicaRemedy(g.awaited, o.failedDisks),
		Kind: string(problem.Offline),
	}
	names, elected := "broker "+commaList(g.awaited), "a reachable replica, which may be behind or empty"
	switch {
	case g.report != nil:
		f.Kind, f.ReportedBy, f.Meaning = g.report.Kind, g.report.ReportedBy, f.Meaning+"; "+g.report.Problem
		elected = "the best reachable replica"
		// The controller's other advice assumes that the brokers are stopped.
		if stopped := topicpart.Without(h.Missing, h.fenced); g.unreported || len(topicpart.Without(g.awaited, stopped)) == 0 {
			f.Remedy = g.report.Remedy
		}
	case len(g.awaited) > 0:
		f.Meaning += "; " + names + " may hold records that no available replica has"
	default:
		f.Remedy = "check again in a few seconds, because every replica is running"
	}
	switch fork := h.metadataFork(); {
	case fork != nil:
		f.Remedy = "repair the controllers first, because they have lost committed metadata. Do not run an unclean election or erase a disk: " +
			"an unavailable replica may have the only copy of some records"
		f.Runbook = fork.Runbook // The usual runbook ends with an unclean election.
	case o.noController:
		f.Remedy += ". No leader can be elected until a controller is active"
	case !g.electable:
		f.Remedy += ". No replica is reachable, so an election is impossible. If the data of every replica is lost, " +
			"start the brokers with empty disks and check again"
		f.Runbook = problem.BrokerDown.Runbook()
	case f.Kind == string(problem.LossUnaccepted): // Accepting the loss elects the best replica, so an unclean election adds nothing.
		f.Remedy = g.report.Remedy
	default:
		switch {
		case g.unreported:
			f.Remedy += fmt.Sprintf(". Only if %s cannot open its log, elect the best of the other replicas. "+
				"This loses the acknowledged records that only %s holds", names, names)
		case len(g.awaited) > 0:
			f.Remedy += fmt.Sprintf(". Only if %s cannot return, elect %s. This permanently loses the acknowledged records that only %s holds",
				names, elected, names)
		default:
			f.Remedy += ". As a last resort, elect " + elected + ". This loses the acknowledged records that the new leader lacks"
		}
		f.Remedy += ". The election applies to every offline partition of these topics, and a dry run lists them"
		if len(o.stoppedVoters) > 0 { // A diverged controller cannot report the fork if it does not reach the other controllers.
			f.Remedy += fmt.Sprintf(". Do not elect if the log of controller %s contains \"the controllers have committed different metadata\"",
				strings.Join(o.stoppedVoters, ", "))
		}
		f.Advice = []advice.Advice{{Step: advice.ElectUnclean, Topic: f.topicsArgument(slices.Compact(g.topics))}}
	}
	return f
}

// maxAdvisedTopics limits Advice.Topic to a length that a shell accepts as an argument.
const maxAdvisedTopics = 100

// topicsArgument joins topics for Advice.Topic. If it has to omit some, it says so in the remedy.
func (f *Finding) topicsArgument(topics []string) string {
	if len(topics) > maxAdvisedTopics {
		f.Remedy += fmt.Sprintf(". The suggested step covers %d of the %d topics; check again for the rest", maxAdvisedTopics, len(topics))
	}
	return strings.Join(topics[:min(len(topics), maxAdvisedTopics)], ",")
}

func commaList(ids []int32) string { return strings.ReplaceAll(topicpart.IDList(ids), ",", ", ") }
