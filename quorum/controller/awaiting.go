package controller

import (
	"fmt"
	"slices"
	"strings"

	"kvorum/internal/kafka"
	"kvorum/internal/problem"
	"kvorum/metadatalog/image"
)

// leaderlessReason is the reason why a partition has no leader.
type leaderlessReason int8

const (
	// eligibleOffline means that a replica in the ISR or ELR holds every committed record but is offline.
	eligibleOffline leaderlessReason = iota
	// candidatesOffline means that replicas that may hold more records than the available ones are offline.
	candidatesOffline
	// reportsMissing means that every awaited replica is online, but the controller has not received all log reports.
	reportsMissing
	// operatorNeeded means that no automatic election is possible.
	operatorNeeded
	// tailLost means that the best log is incomplete or lacks records at its end, and no operator has accepted that.
	tailLost
)

// AwaitingReplicas explains why each leaderless partition has no leader. Partitions that wait for the same brokers for the same reason share one
// problem. The unreported argument lists the brokers that failed to report a log in the last round of unclean recovery.
func AwaitingReplicas(img *image.Image, s *Settings, unreported []kafka.BrokerID) []problem.Problem {
	pass := newPartitionPass(Input{Image: img, Settings: s})
	var all []problem.Problem
	index := map[string]int{}
	for ref, part := range partitionsOf(img, kafka.NoLeader) {
		if !leaderless(part) {
			continue
		}
		reason, brokers := pass.change(ref, part).leaderlessReason(img)
		if reason == reportsMissing && pass.withheld(ref) {
			reason = tailLost
		}
		if reason == reportsMissing {
			brokers = slices.DeleteFunc(slices.Clone(part.Replicas), func(id kafka.BrokerID) bool { return !slices.Contains(unreported, id) })
		}
		slices.Sort(brokers)
		key := fmt.Sprint(reason, brokers)
		if _, ok := index[key]; !ok {
			index[key], all = len(all), append(all, reason.problem(brokers))
		}
		p := &all[index[key]]
		p.Partitions = append(p.Partitions, kafka.TopicPartition{Topic: ref.topic.Name, Partition: ref.id}.String())
	}
	return all
}

// leaderlessReason returns the reason why the partition has no leader, and the brokers that it is waiting for.
func (c *partitionChange) leaderlessReason(img *image.Image) (leaderlessReason, []kafka.BrokerID) {
	if c.strategy == recoveryBalanced && len(c.isr) == 0 && c.witnessed(img, c.old) {
		return reportsMissing, nil
	}
	if eligible := c.unavailable(slices.Concat(c.isr, c.elr)); len(eligible) > 0 {
		return eligibleOffline, eligible
	}
	awaited := c.awaited(img, c.old)
	switch {
	case c.strategy == recoveryNone:
		return operatorNeeded, awaited
	case c.recovers() && len(awaited) == 0:
		return reportsMissing, nil
	case c.recovers(), len(c.replicas) == 1:
		return candidatesOffline, awaited
	case len(c.old.LastKnownELR) == 1 && slices.Contains(awaited, c.old.LastKnownELR[0]):
		return candidatesOffline, slices.Clone(c.old.LastKnownELR)
	}
	return operatorNeeded, awaited
}

func (o leaderlessReason) problem(brokers []kafka.BrokerID) problem.Problem {
	p := problem.Problem{
		Kind: problem.AwaitingReplicas, Brokers: kafka.Int32s(brokers),
		Impact: "the partitions cannot be read or written; the election is delayed so that no acknowledged record is lost",
	}
	names := "broker " + strings.ReplaceAll(strings.Trim(fmt.Sprint(brokers), "[]"), " ", ", ")
	switch o {
	case eligibleOffline:
		p.Summary = "the only replicas known to hold every acknowledged record are offline (" + names + ")"
		p.Remedy = "start one of these brokers with its data"
	case candidatesOffline:
		p.Summary = "the election waits for replicas that may hold more records (" + names + ")"
		p.Remedy = "start these brokers, with an empty disk if the data is lost"
	case reportsMissing:
		p.Summary = "the active controller is waiting for the replicas to report their logs"
		if len(brokers) > 0 {
			p.Summary += " (" + names + ")"
		}
		p.Remedy = "if this lasts longer than a few seconds, check these brokers' logs: a replica whose log is corrupt and cannot be opened " +
			"never reports, and is repaired only after another replica is elected. Also look for \"did not report its logs\" in the " +
			"active controller's log: it must be able to connect to the inter-broker listener"
	case operatorNeeded:
		p.Summary = "no replica is known to hold every acknowledged record, and an operator has to request the election"
		p.Remedy = "start as many of the replicas as possible, then request an unclean election"
	case tailLost:
		p.Kind = problem.LossUnaccepted
		p.Summary = "the best log has lost records, so consumers would skip them, or a leader would give their offsets to other records"
		p.Impact = "the partitions cannot be read or written until an operator accepts the loss"
		p.Remedy = "see `kvorum cluster losses list`, and restore the logs if a copy exists; otherwise run `kvorum cluster losses accept --all`"
	}
	return p
}
