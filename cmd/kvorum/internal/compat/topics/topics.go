// Package topics implements kafka-topics for `kvorum compat`.
package topics

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/reassign"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/compat/java"
	"kvorum/cmd/kvorum/internal/compat/tool"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/internal/bounded/regex"
	"kvorum/internal/kafka"
)

// topicsTool implements kafka-topics.sh (TopicCommand).
type topicsTool struct {
	tool.Base
	create, list, describe, alter, remove                                  bool
	topic, assignment                                                      string
	partitions, replication                                                int32
	configs, removed                                                       []string
	ifExists, ifNotExists, excludeInternal                                 bool
	underReplicated, unavailable, underMinISR, atMinISR, overrides, chosen bool
	moving                                                                 map[string]reassign.Moving // keyed by partition name
}

// Command returns the `kvorum compat kafka-topics` command.
func Command() *cobra.Command {
	var t topicsTool
	cmd := t.Command("kafka-topics", "Create, list, describe, alter and delete topics (kafka-topics.sh)", "kvorum topic",
		"  kvorum compat kafka-topics --bootstrap-server 127.0.0.1:9092 --create --topic orders --partitions 3\n"+
			"  kvorum compat kafka-topics --bootstrap-server 127.0.0.1:9092 --describe --under-replicated-partitions", t.run)
	tool.Actions(cmd,
		tool.Action{Selected: &t.create, Name: "create", Help: "create a topic"},
		tool.Action{Selected: &t.list, Name: "list", Help: "list topics"},
		tool.Action{Selected: &t.describe, Name: "describe", Help: "describe topics"},
		tool.Action{Selected: &t.alter, Name: "alter", Help: "increase the number of partitions"},
		tool.Action{Selected: &t.remove, Name: "delete", Help: "delete topics"},
	)
	f := cmd.Flags()
	f.StringVar(&t.topic, "topic", "", "topic name or regular expression")
	f.Int32Var(&t.partitions, "partitions", -1, "number of partitions")
	f.Int32Var(&t.replication, "replication-factor", -1, "replication factor")
	f.StringVar(&t.assignment, "replica-assignment", "", "broker IDs for each partition, such as 1:2,2:3")
	f.StringArrayVar(&t.configs, "config", nil, "topic config, as KEY=VALUE")
	f.StringArrayVar(&t.removed, "delete-config", nil, "has no effect since Kafka 4.0; use kafka-configs to delete configs")
	f.BoolVar(&t.ifExists, "if-exists", false, "do not fail if the topic does not exist")
	f.BoolVar(&t.ifNotExists, "if-not-exists", false, "do not fail if the topic already exists")
	f.BoolVar(&t.excludeInternal, "exclude-internal", false, "exclude internal topics")
	f.BoolVar(&t.underReplicated, "under-replicated-partitions", false, "show only under-replicated partitions")
	f.BoolVar(&t.unavailable, "unavailable-partitions", false, "show only partitions without a leader")
	f.BoolVar(&t.underMinISR, "under-min-isr-partitions", false, "show only partitions whose ISR is smaller than min.insync.replicas")
	f.BoolVar(&t.atMinISR, "at-min-isr-partitions", false, "show only partitions whose ISR size equals min.insync.replicas")
	f.BoolVar(&t.overrides, "topics-with-overrides", false, "show only topics with config overrides")
	return cmd
}

func (t *topicsTool) run(ctx context.Context, cmd *cobra.Command) error {
	if t.topic == "" && (t.create || t.alter || t.remove) {
		return exit.UsageError("--topic is missing")
	}
	if t.alter && len(t.configs) > 0 {
		return exit.UsageError(`Option combination "[[config], [bootstrap-server]]" can't be used with option "[alter]" ` +
			`(To alter topic configurations, the kafka-configs tool can be used.)`)
	}
	if t.alter && !cmd.Flags().Changed("partitions") {
		return exit.UsageError("--partitions is missing")
	}
	t.chosen = t.underReplicated || t.unavailable || t.underMinISR || t.atMinISR
	do := t.runDescribe
	switch {
	case t.create:
		do = t.runCreate
	case t.list:
		do = t.runList
	case t.alter:
		do = t.runAlter
	case t.remove:
		do = t.runDelete
	}
	if err := do(ctx); err != nil {
		output.Fprintf(t.Out, "Error while executing topic command : %v\n", err)
		if answered := (*java.ResponseError)(nil); errors.As(err, &answered) {
			output.Fprintf(cmd.ErrOrStderr(), "ERROR %s (org.apache.kafka.tools.TopicCommand)\n", java.Exception(answered.Err, answered.Message))
		}
		return exit.SilentError{}
	}
	return nil
}

func (t *topicsTool) runCreate(ctx context.Context) error {
	if strings.ContainsAny(t.topic, "._") {
		output.Fprintln(t.Out, "WARNING: Due to limitations in metric names, topics with a period ('.') or underscore ('_') could collide. "+
			"To avoid issues it is best to use either, but not both.")
	}
	if t.partitions == 0 || t.partitions < -1 {
		return fmt.Errorf("The partitions must be greater than 0")
	}
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = t.topic, t.partitions, int16(t.replication)
	values, err := cli.KeyValues(t.configs)
	if err != nil {
		return err
	}
	for key, value := range values {
		c := kmsg.NewCreateTopicsRequestTopicConfig()
		c.Name, c.Value = key, &value
		topic.Configs = append(topic.Configs, c)
	}
	if topic.ReplicaAssignment, err = assignments(t.assignment); err != nil {
		return err
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.TimeoutMillis = int32(tool.Timeout.Milliseconds())
	req.Topics = append(req.Topics, topic)
	resp, err := req.RequestWith(ctx, t.Client)
	if err != nil {
		return err
	}
	for _, r := range resp.Topics {
		err := kerr.ErrorForCode(r.ErrorCode)
		if err == kerr.TopicAlreadyExists && t.ifNotExists {
			return nil
		}
		if err != nil {
			return &java.ResponseError{Err: err, Message: r.ErrorMessage}
		}
	}
	output.Fprintf(t.Out, "Created topic %s.\n", t.topic)
	return nil
}

// assignments parses a replica assignment such as 1:2,2:3. Commas separate partitions and colons separate brokers.
func assignments(text string) ([]kmsg.CreateTopicsRequestTopicReplicaAssignment, error) {
	if text == "" {
		return nil, nil
	}
	var all []kmsg.CreateTopicsRequestTopicReplicaAssignment
	for i, list := range strings.Split(text, ",") {
		a := kmsg.NewCreateTopicsRequestTopicReplicaAssignment()
		a.Partition = int32(i)
		for id := range strings.SplitSeq(list, ":") {
			n, err := strconv.ParseInt(strings.TrimSpace(id), 10, 32)
			if err != nil {
				return nil, fmt.Errorf("--replica-assignment: %q is no broker's id", id)
			}
			a.Replicas = append(a.Replicas, int32(n))
		}
		all = append(all, a)
	}
	return all, nil
}

// matching returns the topics whose whole name matches the --topic regular expression.
func (t *topicsTool) matching(ctx context.Context) ([]string, error) {
	found, err := t.Admin.ListTopicsWithInternal(ctx)
	if err != nil {
		return nil, err
	}
	pattern := regexp.MustCompile("")
	if t.topic != "" {
		if pattern, err = regex.Local.CompileWhole(t.topic); err != nil {
			return nil, err
		}
	}
	var names []string
	for _, d := range found.Sorted() {
		if pattern.MatchString(d.Topic) && !(t.excludeInternal && d.IsInternal) {
			names = append(names, d.Topic)
		}
	}
	if len(names) == 0 && t.topic != "" && !t.list && !t.ifExists {
		return nil, fmt.Errorf("Topic '%s' does not exist as expected", t.topic)
	}
	return names, nil
}

func (t *topicsTool) runList(ctx context.Context) error {
	names, err := t.matching(ctx)
	for _, name := range names {
		output.Fprintln(t.Out, name)
	}
	return err
}

func (t *topicsTool) runAlter(ctx context.Context) error {
	names, err := t.matching(ctx)
	if err != nil || len(names) == 0 {
		return err
	}
	req := kmsg.NewPtrCreatePartitionsRequest()
	req.TimeoutMillis = int32(tool.Timeout.Milliseconds())
	for _, name := range names {
		topic := kmsg.NewCreatePartitionsRequestTopic()
		topic.Topic, topic.Count = name, t.partitions
		req.Topics = append(req.Topics, topic)
	}
	resp, err := req.RequestWith(ctx, t.Client)
	if err != nil {
		return err
	}
	for _, r := range resp.Topics {
		if err := kerr.ErrorForCode(r.ErrorCode); err != nil {
			return &java.ResponseError{Err: err, Message: r.ErrorMessage}
		}
	}
	return nil
}

func (t *topicsTool) runDelete(ctx context.Context) error {
	names, err := t.matching(ctx)
	if err != nil || len(names) == 0 {
		return err
	}
	responses, err := t.Admin.DeleteTopics(ctx, names...)
	if err != nil {
		return err
	}
	for _, r := range responses.Sorted() {
		if r.Err != nil {
			return &java.ResponseError{Err: r.Err, Message: &r.ErrMessage}
		}
	}
	return nil
}

func (t *topicsTool) runDescribe(ctx context.Context) error {
	names, err := t.matching(ctx)
	if err != nil || len(names) == 0 {
		return err
	}
	configs, err := t.Admin.DescribeTopicConfigs(ctx, names...)
	if err != nil {
		return err
	}
	own, needed := map[string][]string{}, map[string]int{}
	for _, c := range configs {
		for _, f := range c.Configs {
			if f.Source != kmsg.ConfigSourceDefaultConfig {
				own[c.Name] = append(own[c.Name], f.Key+"="+f.MaybeValue())
			}
			if f.Key == "min.insync.replicas" {
				needed[c.Name], _ = strconv.Atoi(f.MaybeValue())
			}
		}
		slices.Sort(own[c.Name])
	}
	t.moving = map[string]reassign.Moving{}
	moving, _ := reassign.Moves(ctx, t.Cluster) // like the Apache Kafka tool, continue if reassignments cannot be listed
	for _, m := range moving {
		t.moving[output.PartitionName(m.Topic, m.Partition)] = m
	}
	return t.partitionsOf(ctx, names, func(d kmsg.DescribeTopicPartitionsResponseTopic) {
		if t.overrides && len(own[*d.Topic]) == 0 {
			return
		}
		if !t.chosen && len(d.Partitions) > 0 {
			output.Fprintf(t.Out, "Topic: %s\tTopicId: %s\tPartitionCount: %d\tReplicationFactor: %d\tConfigs: %s\n",
				*d.Topic, kafka.UUID(d.TopicID), len(d.Partitions), t.replicationFactor(*d.Topic, d.Partitions[0]), strings.Join(own[*d.Topic], ","))
		}
		for _, p := range d.Partitions {
			if !t.overrides && t.shown(*d.Topic, p, needed[*d.Topic]) {
				t.partition(*d.Topic, p)
			}
		}
	})
}

// replicationFactor returns the number of replicas, excluding those that a reassignment is adding.
func (t *topicsTool) replicationFactor(topic string, p kmsg.DescribeTopicPartitionsResponseTopicPartition) int {
	if m, ok := t.moving[output.PartitionName(topic, p.Partition)]; ok {
		return len(m.Before())
	}
	return len(p.Replicas)
}

// shown reports whether the partition matches the filter options.
func (t *topicsTool) shown(topic string, p kmsg.DescribeTopicPartitionsResponseTopicPartition, needed int) bool {
	switch isr := len(p.ISR); {
	case !t.chosen:
		return true
	case t.underReplicated && isr < t.replicationFactor(topic, p), t.unavailable && p.LeaderID < 0,
		t.underMinISR && (isr < needed || p.LeaderID < 0), t.atMinISR && isr == needed:
		return true
	}
	return false
}

func (t *topicsTool) partition(topic string, p kmsg.DescribeTopicPartitionsResponseTopicPartition) {
	leader := "none"
	if p.LeaderID >= 0 {
		leader = strconv.Itoa(int(p.LeaderID))
	}
	list := java.JoinIDs
	var changing output.Preformatted
	if m, ok := t.moving[output.PartitionName(topic, p.Partition)]; ok {
		changing = output.Preformat("\tAdding Replicas: %s\tRemoving Replicas: %s", list(m.Adding), list(m.Removing))
	}
	output.Fprintf(t.Out, "\tTopic: %s\tPartition: %d\tLeader: %s\tReplicas: %s\tIsr: %s%s\tElr: %s\tLastKnownElr: %s\n",
		topic, p.Partition, leader, list(p.Replicas), list(p.ISR), changing, list(p.EligibleLeaderReplicas), list(p.LastKnownELR))
}

// describePartitionLimit is the maximum number of partitions per response. It equals Kafka's default limit.
const describePartitionLimit = 2000

// partitionsOf calls each once per topic with all of the topic's partitions, following the pagination cursor as needed.
func (t *topicsTool) partitionsOf(ctx context.Context, names []string, each func(kmsg.DescribeTopicPartitionsResponseTopic)) error {
	req := kmsg.NewPtrDescribeTopicPartitionsRequest()
	req.ResponsePartitionLimit = describePartitionLimit
	for _, name := range names {
		topic := kmsg.NewDescribeTopicPartitionsRequestTopic()
		topic.Topic = name
		req.Topics = append(req.Topics, topic)
	}
	var held *kmsg.DescribeTopicPartitionsResponseTopic // its partitions may continue in the next response
	for {
		resp, err := req.RequestWith(ctx, t.Client)
		if err != nil {
			return err
		}
		for _, d := range resp.Topics {
			if err := kerr.ErrorForCode(d.ErrorCode); err != nil {
				return &java.ResponseError{Err: err}
			}
			if held != nil && *held.Topic == *d.Topic {
				held.Partitions = append(held.Partitions, d.Partitions...)
				continue
			}
			if held != nil {
				each(*held)
			}
			held = &d
		}
		if resp.NextCursor == nil {
			break
		}
		cursor := kmsg.NewDescribeTopicPartitionsRequestCursor()
		cursor.Topic, cursor.Partition = resp.NextCursor.Topic, resp.NextCursor.Partition
		req.Cursor = &cursor
	}
	if held != nil {
		each(*held)
	}
	return nil
}
