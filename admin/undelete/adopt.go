package undelete

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"

	"kvorum/admin/advice"
	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
	"kvorum/admin/setaside"
	"kvorum/broker/deletion"
	"kvorum/broker/quorumrecovery"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/protocol"
)

// Adoption holds the options for AdoptTopic.
type Adoption struct {
	// Restoration has the same meaning as for RestoreTopic, except that AcceptLoss permits brokers that do not list their strays and partitions
	// without any log.
	Restoration
	// ReplicationFactor is the minimum number of replicas. Every broker that has a log of a partition becomes a replica in any case.
	ReplicationFactor int
	// Configs are the topic's configs. They override the ones that AdoptTopic sets to protect the records.
	Configs map[string]string
}

// AdoptedTopic is a topic that AdoptTopic has created from stray logs, or would create.
type AdoptedTopic struct {
	Name       string             `json:"name"`
	ID         kafka.TopicID      `json:"id"`
	Configs    map[string]string  `json:"configs"`
	Partitions []AdoptedPartition `json:"partitions"`
}

// AdoptedPartition is a partition of an AdoptedTopic. The offsets come from its most complete log.
type AdoptedPartition struct {
	Partition int32   `json:"partition"`
	Replicas  []int32 `json:"replicas"`
	// Logs is the number of replicas that start with a stray log. The others start empty.
	Logs        int   `json:"logs"`
	StartOffset int64 `json:"start_offset"`
	EndOffset   int64 `json:"end_offset"`
}

// adoptionPlan is an adoption that has been checked against the strays.
type adoptionPlan struct {
	AdoptedTopic
	request protocol.RestoredTopic
	logs    []setaside.Entry
}

// AdoptTopic creates a topic that is not in the metadata from its stray logs, given its name or ID. The topic keeps its ID, records and offsets. Its
// configs are lost, so it gets unlimited retention and no compaction. AdoptTopic waits until every partition has a leader. It may return the topic
// together with an error, if a step after the planning failed. It requires ALTER on the cluster and CREATE on the topic.
func AdoptTopic(ctx context.Context, cl connection.Cluster, nameOrID string, how Adoption) (*AdoptedTopic, error) {
	c := conn.Of(cl)
	strays, err := setaside.ListStrays(ctx, c)
	if err != nil {
		return nil, err
	}
	if missing := errors.Join(strays.Incomplete, strays.Unsupported()); missing != nil && !how.AcceptLoss {
		return nil, advice.Errorf(advice.AcceptLoss, "a broker that has not listed its stray logs may have the most complete one: %w", missing)
	}
	m, err := c.Metadata(ctx)
	if err != nil {
		return nil, err
	}
	plan, err := planAdoption(strays.Copies, strays.Listed(), m.Topics, nameOrID, how)
	if err != nil {
		return nil, err
	}
	if err := claimName(&plan.request, kafka.TopicID(m.Topics[plan.Name].ID), how.Replace); err != nil || how.DryRun {
		return &plan.AdoptedTopic, err
	}
	if err := setaside.PrepareAdoption(ctx, c, plan.Name, plan.logs); err != nil {
		return &plan.AdoptedTopic, err
	}
	if err := sendRestore(ctx, c.Access, plan.logs[0].Address(), &plan.request); err != nil {
		return &plan.AdoptedTopic, err
	}
	if err := awaitLeaders(ctx, c, &plan.AdoptedTopic); err != nil {
		return &plan.AdoptedTopic, err
	}
	return &plan.AdoptedTopic, endOrReportOpen(ctx, c, plan.Name, how.Transactions)
}

// checkAdoptable compares a lost topic with the existing topics.
func checkAdoptable(existing kadm.TopicDetails, id kafka.TopicID, name string) error {
	for _, t := range existing {
		if kafka.TopicID(t.ID) == id {
			return advice.Errorf(advice.ListStrays, "the stray logs belong to topic %s, which exists, so they can only be exported", t.Topic)
		}
	}
	if !kafka.TopicID(existing[name].ID).IsZero() && (kafka.InternalTopic(name) || name == kafka.RemoteMetadataTopic) {
		return fmt.Errorf("the brokers have created %s again, and an internal topic cannot be replaced", name)
	}
	return nil
}

// planAdoption builds the request from the strays of a topic. brokers are the brokers that have listed their strays.
func planAdoption(strays []setaside.Entry, brokers []int32, existing kadm.TopicDetails, nameOrID string, how Adoption) (*adoptionPlan, error) {
	logs, err := adoptableLogs(strays, nameOrID)
	if err != nil {
		return nil, err
	}
	// This check comes first, because the other partitions of an existing topic have no stray logs and would be reported as lost.
	if err := checkAdoptable(existing, logs[0].TopicID, cmp.Or(how.As, logs[0].Topic)); err != nil {
		return nil, err
	}
	byPartition, count, factor := map[kafka.PartitionID][]setaside.Entry{}, 0, how.ReplicationFactor
	for _, l := range logs { // most complete first
		if !slices.ContainsFunc(byPartition[l.Partition], func(other setaside.Entry) bool { return other.Broker == l.Broker }) {
			byPartition[l.Partition] = append(byPartition[l.Partition], l)
		}
		count, factor = max(count, int(l.Partition)+1), max(factor, len(byPartition[l.Partition]))
	}
	if count > maxRetainedPartitions {
		return nil, fmt.Errorf("a stray log claims to be partition %d, and at most %d partitions can be adopted", count-1, maxRetainedPartitions)
	}
	if factor > len(brokers) {
		return nil, fmt.Errorf("replication factor %d is larger than the %d available brokers", factor, len(brokers))
	}
	plan := &adoptionPlan{AdoptedTopic: AdoptedTopic{Name: cmp.Or(how.As, logs[0].Topic), ID: logs[0].TopicID, Configs: protectiveConfigs(logs)}}
	maps.Copy(plan.Configs, how.Configs)
	if plan.Name != logs[0].Topic && kafka.EnablesTiering(plan.Configs[kafka.TieringConfig]) {
		return nil, fmt.Errorf("a tiered topic cannot be renamed, because the keys of its remote segments contain its name: adopt it as %s", logs[0].Topic)
	}
	plan.request = protocol.RestoredTopic{Name: plan.Name, TopicID: plan.ID, Configs: plan.Configs, CompareLogs: true}
	for id := range kafka.PartitionID(count) {
		if len(byPartition[id]) == 0 && !how.AcceptLoss {
			return nil, advice.Errorf(advice.AcceptLoss, "no broker has a log of partition %d, so it would start empty", id)
		}
		plan.addPartition(id, byPartition[id], brokers, factor)
	}
	return plan, nil
}

// adoptableLogs returns the strays that were replicas of one topic, the most complete ones first.
func adoptableLogs(strays []setaside.Entry, nameOrID string) ([]setaside.Entry, error) {
	logs := slices.DeleteFunc(slices.Clone(strays), func(l setaside.Entry) bool {
		replica := l.Stray.Reason == deletion.StrayUnassigned || l.Stray.Reason == deletion.StrayUnknown
		return !replica || l.TopicID.IsZero() || l.Partition < 0 || l.Topic != nameOrID && l.TopicID.String() != nameOrID
	})
	if len(logs) == 0 {
		return nil, advice.Errorf(advice.ListStrays, "no broker has stray logs of topic %s", nameOrID)
	}
	if slices.ContainsFunc(logs, func(l setaside.Entry) bool { return l.TopicID != logs[0].TopicID }) {
		return nil, advice.Errorf(advice.ListStrays, "stray logs of more than one topic are named %s: specify the topic ID", nameOrID)
	}
	slices.SortStableFunc(logs, func(a, b setaside.Entry) int {
		return cmp.Or(cmp.Compare(b.Stray.LastEpoch, a.Stray.LastEpoch), cmp.Compare(b.EndOffset, a.EndOffset), cmp.Compare(a.StartOffset, b.StartOffset))
	})
	return logs, nil
}

// protectiveConfigs returns configs under which no broker removes a record, whatever the cluster's defaults are. The coordinators' topics are known to
// be compacted.
func protectiveConfigs(logs []setaside.Entry) map[string]string {
	configs := map[string]string{"cleanup.policy": "delete", "retention.ms": "-1", "retention.bytes": "-1"}
	if logs[0].Topic == kafka.OffsetsTopic || logs[0].Topic == kafka.TransactionsTopic {
		configs["cleanup.policy"] = "compact"
	}
	if slices.ContainsFunc(logs, func(l setaside.Entry) bool { return l.Stray.Tiered }) {
		configs[kafka.TieringConfig] = "true"
	}
	return configs
}

// addPartition adds a partition whose logs are ordered by completeness. Clients and lost brokers may know later epochs than any log, so the epochs jump as
// in a quorum recovery.
func (plan *adoptionPlan) addPartition(id kafka.PartitionID, logs []setaside.Entry, brokers []int32, factor int) {
	p := protocol.RestoredPartition{LeaderEpoch: quorumrecovery.Jump, PartitionEpoch: quorumrecovery.Jump}
	shown := AdoptedPartition{Partition: int32(id), Logs: len(logs)}
	directories := map[int32]kafka.DirectoryID{}
	for _, l := range logs {
		p.LeaderEpoch, directories[l.Broker] = max(p.LeaderEpoch, l.Stray.HighestEpoch+quorumrecovery.Jump), l.Stray.Directory
		if l.Stray.Mirrored {
			p.ResetOffset = logs[0].EndOffset
		}
	}
	// Starting at another broker for each partition spreads the preferred leaders and the empty replicas.
	first, empty := int(id)%len(brokers), factor-len(logs)
	for _, broker := range slices.Concat(brokers[first:], brokers[:first]) {
		directory, hasLog := directories[broker]
		if !hasLog {
			if empty--; empty < 0 {
				continue
			}
		}
		shown.Replicas = append(shown.Replicas, broker)
		p.Replicas, p.Directories = append(p.Replicas, kafka.BrokerID(broker)), append(p.Directories, directory)
	}
	if p.ISR = p.Replicas[:1]; len(logs) > 0 {
		p.ISR, shown.StartOffset, shown.EndOffset = []kafka.BrokerID{kafka.BrokerID(logs[0].Broker)}, int64(logs[0].StartOffset), int64(logs[0].EndOffset)
	}
	plan.logs, plan.Partitions, plan.request.Partitions = append(plan.logs, logs...), append(plan.Partitions, shown), append(plan.request.Partitions, p)
}

// awaitLeaders waits until the controller has compared the logs of every partition and elected a leader.
func awaitLeaders(ctx context.Context, c *conn.Cluster, t *AdoptedTopic) error {
	ctx, cancel := context.WithTimeout(ctx, retainedSyncTimeout)
	defer cancel()
	for {
		m, err := c.Metadata(ctx, t.Name)
		led := 0
		if err == nil && kafka.TopicID(m.Topics[t.Name].ID) == t.ID {
			for _, p := range m.Topics[t.Name].Partitions {
				if p.Leader >= 0 {
					led++
				}
			}
		}
		if led >= len(t.Partitions) {
			return nil
		}
		if !clock.Sleep(ctx, holdPollInterval) {
			return advice.Errorf(advice.ShowHealth, "the topic was adopted, but not all of its partitions have a leader yet")
		}
	}
}

// endOrReportOpen is endOpen for a topic whose open transactions were not known beforehand.
func endOrReportOpen(ctx context.Context, c *conn.Cluster, topic string, end TransactionEnd) error {
	if end != "" {
		return endOpen(ctx, c, topic, end)
	}
	hanging, err := findHanging(ctx, c, topic)
	if err != nil {
		return advice.Errorf(advice.FindHanging, "the topic was adopted, but transactions in it may still be open: %w", err)
	}
	if len(hanging) > 0 {
		return advice.Errorf(advice.FindHanging, "the topic was adopted, but %d transactions in it are open, and block read_committed consumers", len(hanging))
	}
	return nil
}
