// Package health derives the problems of mirrors that a broker reports to `kvorum cluster health`. Each leader reports its own partitions, and a mirror's
// coordinator reports what concerns the whole mirror. The texts do not name the broker, so that the reports of several brokers merge.
//
//kvorum:pure
package health

import (
	"fmt"
	"maps"
	"slices"

	"kvorum/internal/kafka"
	"kvorum/internal/problem"
	"kvorum/metadatalog/statetable"
	"kvorum/protocol/mirror"
)

const (
	// graceMs is how long a fetch, a synchronization or a sealing may take to succeed. It outlasts a leader election in either cluster.
	graceMs = 30_000
	// maxTopicsNamed is the number of topics of a mirror that get a problem of their own for one condition. Further topics share one problem.
	maxTopicsNamed = 5
)

// Problems returns the problems in a broker's description of its mirrors. invalid lists the stored entries that the broker cannot decode.
func Problems(d mirror.Description, invalid []statetable.Invalid, nowMs int64) []problem.Problem {
	all := invalidEntries(invalid)
	for i := range d.Mirrors {
		m := &d.Mirrors[i]
		all = slices.Concat(all, stoppedPartitions(m), failingFetches(m))
		if m.Coordinator == d.Broker {
			all = slices.Concat(all, synchronization(m), stuckSealing(m, nowMs), pauses(m), suspects(m))
		}
	}
	return all
}

// Rechecking reports whether a mirror may be failing within its grace period. A broker that has just restarted cannot tell for the work that other brokers
// have taken over from it.
func Rechecking(d mirror.Description, uptimeMs int64) bool {
	unconfirmed := func(p mirror.PartitionStatus) bool {
		return p.State.Fetching() && (p.Error != "" || p.SourceEndOffset < 0)
	}
	return slices.ContainsFunc(d.Mirrors, func(m mirror.MirrorStatus) bool {
		pending, confirmed := m.Coordinator == d.Broker && (m.Sync == nil || m.Sync.SucceededMs == 0), m.Coordinator == d.Broker
		for _, t := range m.TopicStatuses {
			pending, confirmed = pending || slices.ContainsFunc(t.Partitions, unconfirmed), confirmed || len(t.Partitions) > 0
		}
		return m.Synchronizing() && (pending || !confirmed && uptimeMs <= graceMs)
	})
}

func invalidEntries(invalid []statetable.Invalid) []problem.Problem {
	if len(invalid) == 0 {
		return nil
	}
	summary := fmt.Sprintf("the metadata of a mirror cannot be decoded: %s", invalid[0])
	if len(invalid) > 1 {
		summary += fmt.Sprintf(" (and %d more)", len(invalid)-1)
	}
	return []problem.Problem{{
		Kind:    problem.MirrorStateInvalid,
		Summary: summary,
		Impact:  "the affected topics are not mirrored, and they remain read-only",
		Remedy: "upgrade the reporting brokers to the release that wrote the entry. If the entry is corrupt, run " +
			"`kvorum mirror failover NAME --topics TOPIC` to make a topic writable, or fail over and delete the whole mirror",
	}}
}

func stoppedPartitions(m *mirror.MirrorStatus) (all []problem.Problem) {
	for _, state := range []mirror.State{mirror.StateDiverged, mirror.StateSourceRecreated, mirror.StateInvalidBatch, mirror.StateGap} {
		var affected []occurrence
		for _, t := range m.TopicStatuses {
			o := occurrence{topic: t.Name}
			for _, p := range t.Partitions {
				if p.State == state {
					o.partitions = append(o.partitions, partitionName(t.Name, p.Partition))
				}
			}
			if len(o.partitions) > 0 {
				affected = append(affected, o)
			}
		}
		all = append(all, stops[state].problems(m.Name, affected)...)
	}
	return all
}

// failingFetches reports the partitions that have failed for longer than the grace period, with the error of the first one.
func failingFetches(m *mirror.MirrorStatus) []problem.Problem {
	var cause string
	var partitions []string
	for _, t := range m.TopicStatuses {
		for _, p := range t.Partitions {
			if !p.State.Fetching() || p.ErrorMs <= graceMs {
				continue
			}
			if partitions = append(partitions, partitionName(t.Name, p.Partition)); cause == "" {
				cause = p.Error
			}
		}
	}
	if len(partitions) == 0 {
		return nil
	}
	return []problem.Problem{{
		Kind: problem.MirrorFetchFailing, Case: problem.SlowCheck, Partitions: partitions,
		Summary: fmt.Sprintf("mirror %s cannot copy records: %s", m.Name, cause),
		Impact:  "the lag grows, and a failover would lose the records that are not mirrored",
		Remedy: fmt.Sprintf("the leaders retry automatically, and `kvorum mirror status %s` shows each error. %s. If the source is lost, run "+
			"`kvorum mirror failover %[1]s`", m.Name, checkSource(m.Name)),
	}}
}

func checkSource(name string) string {
	return fmt.Sprintf("Check that the brokers can reach the source, or replace the credentials with `kvorum mirror update %s --source-config FILE`", name)
}

func synchronization(m *mirror.MirrorStatus) (all []problem.Problem) {
	if !m.Synchronizing() || m.Sync == nil {
		return nil
	}
	if m.Sync.ErrorMs > graceMs {
		all = append(all, problem.Problem{
			Kind: problem.MirrorSyncFailing, Case: problem.SlowCheck,
			Summary: fmt.Sprintf("mirror %s cannot synchronize with its source: %s", m.Name, m.Sync.Error),
			Impact:  "new topics, partitions, configs, group offsets and ACLs are not copied, so consumers would process records again after a failover",
			Remedy:  fmt.Sprintf("the coordinator retries automatically, and `kvorum mirror status %s` shows the last success. %s", m.Name, checkSource(m.Name)),
		})
	}
	for _, f := range findings {
		var affected []occurrence
		for _, found := range m.Sync.Findings {
			if found.Kind == f.finding {
				affected = append(affected, occurrence{topic: found.Topic, detail: found.Message})
			}
		}
		all = append(all, f.problems(m.Name, affected)...)
	}
	return all
}

// stuckSealing reports the partitions that have no stop point after the grace period. A partition without a leader is reported too.
func stuckSealing(m *mirror.MirrorStatus, nowMs int64) []problem.Problem {
	var affected []occurrence
	for _, t := range m.TopicStatuses {
		if t.Phase != mirror.Sealing || nowMs-t.SinceMs <= graceMs {
			continue
		}
		o := occurrence{topic: t.Name}
		for id := range kafka.PartitionID(t.PartitionCount) {
			if _, sealed := t.Stops[id]; !sealed {
				o.partitions = append(o.partitions, partitionName(t.Name, id))
			}
		}
		affected = append(affected, o)
	}
	return sealingStuck.problems(m.Name, affected)
}

// suspects reports the stored suspicions. They are warnings, because the partitions are still mirrored and may be intact.
func suspects(m *mirror.MirrorStatus) []problem.Problem {
	var mirroring, failedOver []occurrence
	for _, t := range m.TopicStatuses {
		o := occurrence{topic: t.Name}
		for _, id := range slices.Sorted(maps.Keys(t.Suspects)) {
			o.partitions = append(o.partitions, partitionName(t.Name, id))
		}
		switch {
		case len(o.partitions) == 0:
		case t.Phase == mirror.Mirroring:
			mirroring = append(mirroring, o)
		default:
			failedOver = append(failedOver, o)
		}
	}
	return append(suspect.problems(m.Name, mirroring), suspectAtFailover.problems(m.Name, failedOver)...)
}

// pauses warns about a pause, because a forgotten one ends in a gap.
func pauses(m *mirror.MirrorStatus) []problem.Problem {
	if m.Reversing() {
		return []problem.Problem{{
			Kind: problem.MirrorPaused, Summary: fmt.Sprintf("mirror %s is paused, because its reversal has not finished", m.Name),
			Impact: "its topics are read-only and are not mirrored, and they may be read-only in the source cluster too",
			Remedy: fmt.Sprintf("repeat `kvorum mirror reverse` against the source cluster, or run `kvorum mirror failover %s` to make the topics writable "+
				"here again", m.Name),
		}}
	}
	if m.Paused && !m.Ended {
		return []problem.Problem{{
			Kind: problem.MirrorPaused, Summary: fmt.Sprintf("mirror %s is paused", m.Name), Impact: topicPaused.impact,
			Remedy: fmt.Sprintf("run `kvorum mirror resume %s` when the pause is no longer needed", m.Name),
		}}
	}
	var affected, reversing []occurrence
	for _, t := range m.TopicStatuses {
		if t.Unstarted && t.Phase == mirror.Mirroring {
			reversing = append(reversing, occurrence{topic: t.Name})
		} else if t.Paused && t.Phase == mirror.Mirroring {
			affected = append(affected, occurrence{topic: t.Name})
		}
	}
	return append(topicPaused.problems(m.Name, affected), topicReversing.problems(m.Name, reversing)...)
}

func partitionName(topic string, id kafka.PartitionID) string {
	return kafka.TopicPartition{Topic: topic, Partition: id}.String()
}
