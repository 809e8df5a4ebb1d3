// Package offsets implements kafka-get-offsets and kafka-delete-records for `kvorum compat`.
package offsets

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/compat/java"
	"kvorum/cmd/kvorum/internal/compat/tool"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/internal/bounded/regex"
	"kvorum/internal/jsonfile"
	"kvorum/internal/textfile"
	"kvorum/protocol/listoffsets"
)

// offsetsTool implements kafka-get-offsets.sh (GetOffsetShell).
type offsetsTool struct {
	tool.Base
	topic, topicPartitions, partitions, time string
	excludeInternal                          bool
}

// GetCommand returns the `kvorum compat kafka-get-offsets` command.
func GetCommand() *cobra.Command {
	var t offsetsTool
	cmd := t.Command("kafka-get-offsets", "Print partition offsets (kafka-get-offsets.sh)", "kvorum topic",
		"  kvorum compat kafka-get-offsets --bootstrap-server 127.0.0.1:9092 --topic orders\n"+
			"  kvorum compat kafka-get-offsets --bootstrap-server 127.0.0.1:9092 --topic-partitions 'orders:0-2,pay.*:1' --time earliest", t.run)
	cmd.Flags().StringVar(&t.topic, "topic", "", "topic name or regular expression")
	cmd.Flags().StringVar(&t.topicPartitions, "topic-partitions", "", "comma-separated PATTERN:PARTITIONS filters")
	cmd.Flags().StringVar(&t.partitions, "partitions", "", "comma-separated partitions of --topic")
	cmd.Flags().StringVar(&t.time, "time", "latest",
		"timestamp in Unix milliseconds, -1 to -6, latest, earliest, max-timestamp, earliest-local, latest-tiered or earliest-pending-upload")
	cmd.Flags().BoolVar(&t.excludeInternal, "exclude-internal-topics", false, "exclude internal topics")
	cmd.MarkFlagsMutuallyExclusive("topic", "topic-partitions")
	cmd.MarkFlagsMutuallyExclusive("partitions", "topic-partitions")
	return cmd
}

func (t *offsetsTool) run(ctx context.Context, cmd *cobra.Command) error {
	at, ok := offsetTimes[t.time]
	if !ok {
		var err error
		if at, err = strconv.ParseInt(t.time, 10, 64); err != nil {
			return exit.UsageError("--time " + t.time + " is neither a number nor one of the words")
		}
	}
	wanted, err := t.wanted()
	if err != nil {
		return exit.UsageError(err.Error())
	}
	topics, err := t.Admin.ListTopicsWithInternal(ctx)
	if err != nil {
		return err
	}
	var chosen kadm.TopicsSet
	for _, d := range topics.Sorted() {
		for _, p := range d.Partitions.Sorted() {
			if !(t.excludeInternal && d.IsInternal) && wanted(p.Topic, p.Partition) {
				chosen.Add(p.Topic, p.Partition)
			}
		}
	}
	if len(chosen) == 0 {
		output.Fprintln(cmd.ErrOrStderr(), "Error occurred: Could not match any topic-partitions with the specified filters")
		return exit.SilentError{}
	}
	found, err := t.Cluster.ListOffsets(ctx, chosen, at)
	if err != nil {
		return err
	}
	chosen.Sorted().Each(func(topic string, p int32) {
		if offset, ok := found[topic][p]; ok && offset >= 0 {
			output.Fprintf(t.Out, "%s:%d:%d\n", topic, p, offset)
		}
	})
	return nil
}

// wanted parses the topic and partition options into a filter.
func (t *offsetsTool) wanted() (func(string, int32) bool, error) {
	list := t.topicPartitions
	if list == "" {
		list = t.topic
		if list == "" {
			list = ".*"
		}
		if t.partitions != "" {
			var each []string
			for p := range strings.SplitSeq(t.partitions, ",") {
				each = append(each, list+":"+p)
			}
			list = strings.Join(each, ",")
		}
	}
	type rule struct {
		topic    *regexp.Regexp
		from, to int64 // to is exclusive
	}
	var rules []rule
	for item := range strings.SplitSeq(list, ",") {
		name, span, _ := strings.Cut(item, ":")
		if name == "" {
			name = ".*"
		}
		pattern, err := regex.Local.CompileWhole(name)
		if err != nil {
			return nil, err
		}
		r := rule{topic: pattern, to: 1 << 31}
		lower, upper, isRange := strings.Cut(span, "-")
		var errL, errU error
		if lower != "" {
			r.from, errL = strconv.ParseInt(lower, 10, 32)
		}
		switch {
		case isRange && upper != "":
			r.to, errU = strconv.ParseInt(upper, 10, 32)
		case !isRange && lower != "":
			r.to = r.from + 1
		}
		if errL != nil || errU != nil {
			return nil, fmt.Errorf("invalid rule %q: want PATTERN:PARTITION, PATTERN:FROM-UPTO, PATTERN:FROM- or PATTERN:-UPTO", item)
		}
		rules = append(rules, r)
	}
	return func(topic string, partition int32) bool {
		return slices.ContainsFunc(rules, func(r rule) bool {
			return r.topic.MatchString(topic) && int64(partition) >= r.from && int64(partition) < r.to
		})
	}, nil
}

// recordsTool implements kafka-delete-records.sh (DeleteRecordsCommand).
type recordsTool struct {
	tool.Base
	file string
}

// DeleteRecordsCommand returns the `kvorum compat kafka-delete-records` command.
func DeleteRecordsCommand() *cobra.Command {
	var t recordsTool
	cmd := t.Command("kafka-delete-records", "Delete records before given offsets (kafka-delete-records.sh)", "kvorum topic trim",
		"  kvorum compat kafka-delete-records --bootstrap-server 127.0.0.1:9092 --offset-json-file offsets.json", t.run)
	cmd.Flags().StringVar(&t.file, "offset-json-file", "", `JSON file: {"version":1,"partitions":[{"topic":...,"partition":...,"offset":...}]}`)
	cli.Must(cmd.MarkFlagRequired("offset-json-file"))
	return cmd
}

func (t *recordsTool) run(ctx context.Context, cmd *cobra.Command) error {
	text, err := textfile.Read(t.file)
	if err != nil {
		return err
	}
	var file struct {
		Partitions []struct {
			Topic     string
			Partition int32
			Offset    int64
		}
	}
	lines, err := jsonfile.UnmarshalList([]byte(text), &file, "partitions", "topic", "partition", "offset")
	if err != nil {
		return fmt.Errorf("read %s: %w", t.file, err)
	}
	if file.Partitions == nil {
		return fmt.Errorf(`read %s: line 1: missing field "partitions"`, t.file)
	}
	var offsets kadm.Offsets
	for i, p := range file.Partitions {
		if _, twice := offsets.Lookup(p.Topic, p.Partition); twice {
			return fmt.Errorf("%s: line %d: duplicate partition %s-%d", t.file, lines[i], p.Topic, p.Partition)
		}
		offsets.AddOffset(p.Topic, p.Partition, p.Offset, -1)
	}
	output.Fprintln(t.Out, "Executing records delete operation")
	responses, err := t.Admin.DeleteRecords(ctx, offsets)
	if err != nil {
		return err
	}
	output.Fprintln(t.Out, "Records delete operation completed:")
	for _, o := range offsets.Sorted() {
		r, _ := responses.Lookup(o.Topic, o.Partition)
		if r.Err != nil {
			output.Fprintf(t.Out, "partition: %s-%d\terror: %s\n", o.Topic, o.Partition, java.Exception(r.Err, nil))
		} else {
			output.Fprintf(t.Out, "partition: %s-%d\tlow_watermark: %d\n", o.Topic, o.Partition, r.LowWatermark)
		}
	}
	return nil
}

// offsetTimes maps names to the special timestamps of ListOffsetsRequest.
var offsetTimes = map[string]int64{
	"latest": listoffsets.Latest, "earliest": listoffsets.Earliest, "max-timestamp": listoffsets.MaxTimestamp, "earliest-local": listoffsets.EarliestLocal,
	"latest-tiered": listoffsets.LatestTiered, "earliest-pending-upload": listoffsets.EarliestPendingUpload,
}
