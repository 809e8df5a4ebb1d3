package topic

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/failure"
	"kvorum/admin/topics"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/cmd/kvorum/internal/patterns"
)

// patternHelp describes topic name patterns. The flag name is the same as in rpk.
const patternHelp = "In TOPIC, * matches any characters and ? matches one character. Quote patterns such as 'orders-*' so\n" +
	"that the shell does not expand them. With --regex, each TOPIC is a regular expression that must\n" +
	"match the whole name. Patterns do not match internal topics."

func addRegex(cmd *cobra.Command, regex *bool) {
	cmd.Flags().BoolVarP(regex, "regex", "r", false, "treat topic names as regular expressions that must match the whole name")
}

// reportPatterns reports the patterns among the TOPIC arguments.
func reportPatterns(cmd *cobra.Command, args []string, regex bool, among patterns.Candidates, detail patterns.Detail) {
	in := patterns.Input{Name: "pattern", Syntax: patterns.Glob, Among: among, Detail: detail}
	if regex {
		in.Syntax = patterns.Regex
	}
	in.Report(cmd, args...)
}

// parseNames parses the TOPIC arguments. If they are invalid or have no pattern, no topics are listed, so it checks their syntax immediately.
func parseNames(cmd *cobra.Command, args []string, regex bool) (topics.Names, error) {
	names, err := topics.ParseNames(args, regex)
	if !names.Patterns() {
		reportPatterns(cmd, args, regex, patterns.Candidates{}, patterns.SyntaxOnly)
	}
	if err != nil {
		return nil, exit.UsageError(err.Error())
	}
	return names, nil
}

// expandTopics expands the arguments to topic names, and returns Failures for those that match no topic. If no argument is a pattern, it returns them
// unchecked, because the request that uses them reports unknown topics. several is true if there was a pattern.
func expandTopics(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, args []string, regex bool) (names []string, several bool, failed error) {
	parsed, err := parseNames(cmd, args, regex)
	if err != nil {
		return nil, false, err
	}
	if !parsed.Patterns() {
		return args, false, nil
	}
	all, err := topics.List(ctx, c, true)
	if err != nil {
		return nil, true, err
	}
	reportPatterns(cmd, args, regex, patterns.OfTopics(all, false), patterns.SyntaxOnly)
	topics, failed := parsed.Select(all, false)
	for i := range topics {
		names = append(names, topics[i].Name)
	}
	return names, true, failed
}

// expandExisting is like expandTopics. If ifExists is set, it skips the names and patterns that match no topic.
func expandExisting(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, args []string, regex, ifExists bool) (names []string, several bool, err error) {
	names, several, err = expandTopics(ctx, cmd, c, args, regex)
	if unmatched, ok := errors.AsType[failure.Failures](err); ok && ifExists {
		for _, name := range slices.Sorted(maps.Keys(unmatched)) {
			output.ReportSkipped(cmd, name, "does not exist")
		}
		return names, several, nil
	}
	if err == nil && !several {
		names, err = skipMissing(ctx, cmd, c, names, ifExists)
	}
	return names, several, err
}

// confirmDelete lists the topics that the patterns matched and asks for confirmation, even without a terminal.
func confirmDelete(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, action string, names []string) error {
	described, err := topics.Describe(ctx, c, names)
	if err != nil {
		return err
	}
	topics.Offsets(ctx, c, described)
	if err := output.WriteTable(cmd.ErrOrStderr(), sizesOf(described)); err != nil {
		return err
	}
	if cli.Prompts(cmd) {
		return cli.ConfirmOnCluster(ctx, cmd, c, action+output.Count(len(described), "topic"))
	}
	question := "delete this topic?"
	if len(described) > 1 {
		question = fmt.Sprintf("delete these %d topics?", len(described))
	}
	return cli.Confirm(cmd, question)
}

// sizesOf returns a table of topic sizes. The record counts are upper bounds, because compaction leaves gaps in the offsets.
func sizesOf(topics []topics.Topic) [][]string {
	rows := [][]string{{"TOPIC", "PARTITIONS", "RECORDS"}}
	for _, topic := range topics {
		var records int64
		for _, p := range topic.Partitions {
			if p.Start == nil || p.End == nil {
				records = -1
				break
			}
			records += *p.End - *p.Start
		}
		rows = append(rows, []string{topic.Name, strconv.Itoa(len(topic.Partitions)), output.NumberOrDash(records)})
	}
	return rows
}

// offset formats an offset that a broker reported, or returns a dash if n is nil.
func offset(n *int64) string {
	if n == nil {
		return "-"
	}
	return output.Decimal(*n)
}
