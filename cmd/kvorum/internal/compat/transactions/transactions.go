// Package transactions implements kafka-transactions for `kvorum compat`.
package transactions

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/transactions"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/compat/java"
	"kvorum/cmd/kvorum/internal/compat/tool"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
)

// transactionsTool implements kafka-transactions.sh (TransactionsCommand).
type transactionsTool struct {
	tool.Base
	id, pattern, topic              string
	partition, broker               int32
	duration, minutes               int64
	start, producer                 int64
	producerEpoch, coordinatorEpoch int32
}

// Command returns the `kvorum compat kafka-transactions` command.
func Command() *cobra.Command {
	const name = "kafka-transactions"
	var t transactionsTool
	runTool := &cobra.Command{Use: name, Short: "List, describe and abort transactions (" + name + ".sh)", Args: cobra.NoArgs, RunE: cli.NeedSubcommand}
	cli.AddVersionFlag(runTool, tool.Version)
	add := func(verb, short, exampleArgs string, run func(context.Context, *cobra.Command) error, required ...string) {
		cmd := t.Command(verb, short, "", "  kvorum compat "+name+" "+verb+" --bootstrap-server 127.0.0.1:9092"+exampleArgs, run)
		cmd.SetFlagErrorFunc(tool.FlagError(name, "kvorum transaction"))
		t.addFlags(cmd, verb)
		for _, flag := range required {
			cli.Must(cmd.MarkFlagRequired(flag))
		}
		runTool.AddCommand(cmd)
	}
	add("list", "List transactions", "", t.list)
	add("describe", "Describe the transaction of a transactional ID", " --transactional-id payments", t.describe, "transactional-id")
	add("describe-producers", "Describe the active producers of a partition", " --topic orders --partition 0", t.describeProducers, "topic", "partition")
	add("abort", "Abort a hanging transaction", " --topic orders --partition 0 --start-offset 1200", t.abort, "topic", "partition")
	add("find-hanging", "Find hanging transactions", " --topic orders", t.findHanging)
	return runTool
}

// addFlags adds the options of one subcommand.
func (t *transactionsTool) addFlags(cmd *cobra.Command, verb string) {
	f := cmd.Flags()
	switch verb {
	case "list":
		f.Int64Var(&t.duration, "duration-filter", -1, "list only transactions running longer than this many milliseconds")
		f.StringVar(&t.pattern, "transactional-id-pattern", "", "list only transactional IDs that match this regular expression")
		return
	case "describe":
		f.StringVar(&t.id, "transactional-id", "", "transactional ID")
		return
	case "abort":
		f.Int64Var(&t.start, "start-offset", -1, "start offset of the transaction")
		f.Int64Var(&t.producer, "producer-id", -1, "producer ID, for brokers before Kafka 3.0")
		f.Int32Var(&t.producerEpoch, "producer-epoch", -1, "producer epoch, with --producer-id")
		f.Int32Var(&t.coordinatorEpoch, "coordinator-epoch", -1, "coordinator epoch, with --producer-id")
	case "find-hanging":
		f.Int64Var(&t.minutes, "max-transaction-timeout", 15, "maximum transaction timeout, in minutes")
		fallthrough
	default:
		f.Int32Var(&t.broker, "broker-id", -1, "ID of the broker whose replicas to inspect")
	}
	f.StringVar(&t.topic, "topic", "", "topic name")
	f.Int32Var(&t.partition, "partition", -1, "partition number")
}

func (t *transactionsTool) list(ctx context.Context, cmd *cobra.Command) error {
	req := kmsg.NewPtrListTransactionsRequest()
	req.DurationFilterMillis = t.duration
	if t.pattern != "" {
		req.TransactionalIDPattern = &t.pattern
	}
	shards, err := t.Cluster.RequestAllCoordinators(ctx, req)
	if err != nil {
		return toolFailed(cmd, "Failed to list transactions", err)
	}
	rows := [][]string{{"TransactionalId", "Coordinator", "ProducerId", "TransactionState"}}
	for _, shard := range shards {
		res := shard.Resp.(*kmsg.ListTransactionsResponse)
		if err := kerr.ErrorForCode(res.ErrorCode); err != nil {
			return toolFailed(cmd, "Failed to list transactions", err)
		}
		for _, x := range res.TransactionStates {
			rows = append(rows, []string{x.TransactionalID, strconv.Itoa(int(shard.Meta.NodeID)), output.Decimal(x.ProducerID), x.TransactionState})
		}
	}
	return java.WriteTable(t.Out, rows)
}

func (t *transactionsTool) describe(ctx context.Context, cmd *cobra.Command) error {
	described, err := transactions.Describe(ctx, t.Cluster, t.id)
	if err == nil && len(described) == 0 {
		err = kerr.TransactionalIDNotFound
	}
	if err != nil {
		return toolFailed(cmd, "Failed to describe transaction state of transactional-id `"+t.id+"`", err)
	}
	d, began, lasts := described[0], "None", "None"
	if d.StartedMs >= 0 {
		began, lasts = output.Decimal(d.StartedMs), output.Decimal(time.Now().UnixMilli()-d.StartedMs)
	}
	return java.WriteTable(t.Out, [][]string{
		{"CoordinatorId", "TransactionalId", "ProducerId", "ProducerEpoch", "TransactionState", "TransactionTimeoutMs",
			"CurrentTransactionStartTimeMs", "TransactionDurationMs", "TopicPartitions"},
		{strconv.Itoa(int(d.Coordinator)), t.id, output.Decimal(d.ProducerID), strconv.Itoa(int(d.ProducerEpoch)), d.State,
			strconv.Itoa(int(d.TimeoutMs)), began, lasts, strings.Join(d.Partitions, ",")},
	})
}

// producers requests the active producers from the partition's leader, or from the replica on --broker-id.
func (t *transactionsTool) producers(ctx context.Context) ([]kmsg.DescribeProducersResponseTopicPartitionActiveProducer, error) {
	req, topic := kmsg.NewPtrDescribeProducersRequest(), kmsg.NewDescribeProducersRequestTopic()
	topic.Topic, topic.Partitions = t.topic, []int32{t.partition}
	req.Topics = append(req.Topics, topic)
	send := t.Client.Request
	if t.broker >= 0 {
		send = t.Client.Broker(int(t.broker)).Request
	}
	resp, err := send(ctx, req)
	if err != nil {
		return nil, err
	}
	topics := resp.(*kmsg.DescribeProducersResponse).Topics
	if len(topics) != 1 || len(topics[0].Partitions) != 1 {
		return nil, kerr.UnknownTopicOrPartition
	}
	p := topics[0].Partitions[0]
	if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
		return nil, &java.ResponseError{Err: err, Message: p.ErrorMessage}
	}
	return p.ActiveProducers, nil
}

func (t *transactionsTool) describeProducers(ctx context.Context, cmd *cobra.Command) error {
	found, err := t.producers(ctx)
	if err != nil {
		by := "leader"
		if t.broker >= 0 {
			by = fmt.Sprintf("broker %d", t.broker)
		}
		return toolFailed(cmd, fmt.Sprintf("Failed to describe producers for partition %s on %s", output.PartitionName(t.topic, t.partition), by), err)
	}
	rows := [][]string{{"ProducerId", "ProducerEpoch", "LatestCoordinatorEpoch", "LastSequence", "LastTimestamp", "CurrentTransactionStartOffset"}}
	for _, p := range found {
		start := "None"
		if p.CurrentTxnStartOffset >= 0 {
			start = output.Decimal(p.CurrentTxnStartOffset)
		}
		rows = append(rows, []string{output.Decimal(p.ProducerID), strconv.Itoa(int(p.ProducerEpoch)), strconv.Itoa(int(p.CoordinatorEpoch)),
			strconv.Itoa(int(p.LastSequence)), output.Decimal(p.LastTimestamp), start})
	}
	return java.WriteTable(t.Out, rows)
}

func (t *transactionsTool) abort(ctx context.Context, cmd *cobra.Command) error {
	partition, given := output.PartitionName(t.topic, t.partition), cmd.Flags().Changed
	switch {
	case given("start-offset"):
		found, err := t.producers(ctx)
		if err != nil {
			return toolFailed(cmd, "Failed to validate producer state for partition "+partition, err)
		}
		i := slices.IndexFunc(found, func(p kmsg.DescribeProducersResponseTopicPartitionActiveProducer) bool {
			return p.CurrentTxnStartOffset == t.start
		})
		if i < 0 || t.start < 0 {
			return toolError(cmd, fmt.Sprintf("Could not find any open transactions starting at offset %d on partition %s", t.start, partition))
		}
		t.producer, t.producerEpoch, t.coordinatorEpoch = found[i].ProducerID, found[i].ProducerEpoch, found[i].CoordinatorEpoch
	case !given("producer-id"):
		return toolError(cmd, "The transaction to abort must be identified either with --start-offset (for brokers on 3.0 or above) or with "+
			"--producer-id, --producer-epoch, and --coordinator-epoch (for older brokers)")
	case !given("producer-epoch"):
		return toolError(cmd, "Missing required argument --producer-epoch")
	case !given("coordinator-epoch"):
		return toolError(cmd, "Missing required argument --coordinator-epoch")
	}
	hangs := transactions.Hanging{
		Topic: t.topic, Partition: t.partition, StartOffset: t.start,
		ProducerID: t.producer, ProducerEpoch: int16(t.producerEpoch), CoordinatorEpoch: t.coordinatorEpoch,
	}
	if err := transactions.AbortHanging(ctx, t.Cluster, hangs); err != nil {
		return toolFailed(cmd, fmt.Sprintf("Failed to abort transaction AbortTransactionSpec(topicPartition=%s, producerId=%d, producerEpoch=%d, "+
			"coordinatorEpoch=%d)", partition, t.producer, t.producerEpoch, max(0, t.coordinatorEpoch)), err)
	}
	return nil
}

func (t *transactionsTool) findHanging(ctx context.Context, cmd *cobra.Command) error {
	var topics []string
	switch {
	case t.topic != "":
		topics = []string{t.topic}
	case t.broker < 0:
		return toolError(cmd, "The `find-hanging` command requires either --topic or --broker-id to limit the scope of the search")
	case t.partition >= 0:
		return toolError(cmd, "The --partition argument requires --topic to be provided")
	}
	found, err := transactions.FindHanging(ctx, t.Cluster, topics...)
	if err != nil {
		return err
	}
	placed, err := t.Admin.ListTopicsWithInternal(ctx, topics...)
	if err != nil {
		return err
	}
	rows := [][]string{{"Topic", "Partition", "ProducerId", "ProducerEpoch", "CoordinatorEpoch", "StartOffset", "LastTimestamp", "Duration(min)"}}
	for _, x := range found {
		minutes := (time.Now().UnixMilli() - x.LastWriteMs) / time.Minute.Milliseconds()
		if minutes < t.minutes || t.partition >= 0 && x.Partition != t.partition ||
			t.broker >= 0 && !slices.Contains(placed[x.Topic].Partitions[x.Partition].Replicas, t.broker) {
			continue
		}
		rows = append(rows, []string{x.Topic, strconv.Itoa(int(x.Partition)), output.Decimal(x.ProducerID), strconv.Itoa(int(x.ProducerEpoch)),
			strconv.Itoa(int(x.CoordinatorEpoch)), output.Decimal(x.StartOffset), output.Decimal(x.LastWriteMs), output.Decimal(minutes)})
	}
	return java.WriteTable(t.Out, rows)
}

// toolError prints an error as the Apache Kafka tool does and makes the command fail.
func toolError(cmd *cobra.Command, text string) error {
	output.Fprintln(cmd.ErrOrStderr(), text)
	return exit.SilentError{}
}

func toolFailed(cmd *cobra.Command, what string, err error) error {
	return toolError(cmd, what+": "+java.Message(err, nil)+". Enable debug logging for additional detail.")
}
