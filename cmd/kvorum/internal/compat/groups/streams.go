package groups

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/kafkatools"
	"kvorum/cmd/kvorum/internal/compat/java"
	"kvorum/cmd/kvorum/internal/compat/tool"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/internal/kafka"
)

// streamsGroupsTool implements kafka-streams-groups.sh (StreamsGroupCommand). It computes new offsets the same way as kafka-consumer-groups.sh.
type streamsGroupsTool struct {
	groupsTool
	topology, allInternal bool
	internal              []string
}

// StreamsCommand returns the `kvorum compat kafka-streams-groups` command.
func StreamsCommand() *cobra.Command {
	var t streamsGroupsTool
	cmd := t.Command("kafka-streams-groups", "List, describe and delete streams groups, and reset offsets (kafka-streams-groups.sh)",
		"kvorum group",
		"  kvorum compat kafka-streams-groups --bootstrap-server 127.0.0.1:9092 --list\n"+
			"  kvorum compat kafka-streams-groups --bootstrap-server 127.0.0.1:9092 --describe --group enricher --members\n"+
			"  kvorum compat kafka-streams-groups --bootstrap-server 127.0.0.1:9092 --reset-offsets --group enricher --all-input-topics --to-earliest --dry-run",
		t.run)
	tool.Actions(cmd,
		tool.Action{Selected: &t.list, Name: "list", Help: "list streams groups"},
		tool.Action{Selected: &t.describe, Name: "describe", Help: "describe streams groups"},
		tool.Action{Selected: &t.remove, Name: "delete", Help: "delete streams groups"},
		tool.Action{Selected: &t.reset.reset, Name: "reset-offsets", Help: "reset the offsets of inactive groups"},
		tool.Action{Selected: &t.reset.remove, Name: "delete-offsets", Help: "delete a group's committed offsets for input topics"},
	)
	f := cmd.Flags()
	t.reset.addScenarios(cmd)
	f.StringArrayVar(&t.reset.topics, "input-topic", nil, "TOPIC or TOPIC:PARTITION,PARTITION (repeatable)")
	f.BoolVar(&t.reset.allTopics, "all-input-topics", false, "all input topics of the group's topology")
	f.StringArrayVar(&t.internal, "delete-internal-topic", nil, "with --reset-offsets --execute, also delete this internal topic (repeatable)")
	f.BoolVar(&t.allInternal, "delete-all-internal-topics", false, "with --delete or --reset-offsets --execute, also delete the group's internal topics")
	f.BoolVar(&t.members, "members", false, "with --describe, show members")
	f.BoolVar(&t.offsets, "offsets", false, "with --describe, show offsets and lag (the default)")
	f.BoolVar(&t.topology, "topology", false, "with --describe, show the topology")
	f.BoolVar(&t.allGroups, "all-groups", false, "apply to all streams groups")
	f.StringArrayVar(&t.groups, "group", nil, "group ID (repeatable)")
	f.StringVar(&t.state, "state", "", "show the group state; with --list, optionally filter by comma-separated states")
	f.Lookup("state").NoOptDefVal = anyState
	f.BoolVar(&t.verbose, "verbose", false, "with --describe, also show epochs and target assignments")
	f.Int64Var(&t.timeout, "timeout", 30000, "timeout in milliseconds")
	cmd.MarkFlagsMutuallyExclusive("members", "offsets", "state", "topology")
	cmd.MarkFlagsMutuallyExclusive("input-topic", "all-input-topics")
	cmd.MarkFlagsMutuallyExclusive("group", "all-groups")
	return cmd
}

func (t *streamsGroupsTool) run(ctx context.Context, cmd *cobra.Command) error {
	ctx, cancel := context.WithTimeout(ctx, java.Millis(t.timeout))
	defer cancel()
	if t.list {
		return t.listOneType(ctx, []string{"NotReady", "Reconciling", "Empty", "Assigning", "Stable", "Dead"}, t.listed)
	}
	err := t.check(cmd)
	if err == nil {
		err = t.chooseGroups(ctx, t.listed)
	}
	if err != nil {
		return err
	}
	switch {
	case t.remove:
		err = t.runDelete(ctx)
	case t.reset.reset:
		err = t.runReset(ctx, cmd)
	case t.reset.remove:
		err = t.runDeleteOffsets(ctx)
	default:
		err = t.runDescribe(ctx)
	}
	if rejected := new(kerr.Error); errors.As(err, &rejected) {
		output.Fprintf(t.Out, "\nError: Executing streams group command failed due to %s\n", java.ResponseException(err))
		return exit.SilentError{}
	}
	return err
}

// check rejects invalid combinations of options (StreamsGroupCommandOptions.checkArgs).
func (t *streamsGroupsTool) check(cmd *cobra.Command) error {
	changed := cmd.Flags().Changed
	switch {
	case len(t.groups) == 0 && !t.allGroups:
		return exit.UsageError("--group or --all-groups is missing")
	case t.reset.reset && !t.reset.execute && !t.reset.dryRun:
		return exit.UsageError("Option [reset-offsets] takes the option: [execute] or [dry-run]")
	case (t.reset.execute || t.reset.dryRun) && !t.reset.reset:
		return exit.UsageError("Only Option [reset-offsets] accepts [execute] or [dry-run]")
	case t.remove && (changed("input-topic") || changed("all-input-topics")):
		return exit.UsageError("Kafka Streams does not support topic-specific offset deletion from a streams group.")
	case t.allInternal && !t.remove && !(t.reset.reset && t.reset.execute):
		return exit.UsageError("Option [delete-all-internal-topics] takes [delete], or [reset-offsets] with [execute]")
	case len(t.internal) > 0 && !(t.reset.reset && t.reset.execute):
		return exit.UsageError("Option [delete-internal-topic] takes [reset-offsets] when [execute] is used.")
	}
	return nil
}

// listed returns the streams groups on all brokers that are in one of the states.
func (t *streamsGroupsTool) listed(ctx context.Context, states []string) ([]kmsg.ListGroupsResponseGroup, error) {
	req := kmsg.NewPtrListGroupsRequest()
	req.StatesFilter, req.TypesFilter = states, []string{"streams"}
	return listGroups(ctx, &t.Base, req)
}

// streamsGroup is a group's description and its coordinator.
type streamsGroup struct {
	kmsg.StreamsGroupDescribeResponseGroup
	at kadm.BrokerDetail
}

func (t *streamsGroupsTool) describedGroup(ctx context.Context, name string) (*streamsGroup, error) {
	return kafkatools.AwaitFailover(ctx, t.Cluster, func(ctx context.Context) (*streamsGroup, error) { return t.requestGroup(ctx, name) })
}

func (t *streamsGroupsTool) requestGroup(ctx context.Context, name string) (*streamsGroup, error) {
	found := t.Admin.FindGroupCoordinators(ctx, name)[name]
	if found.Err != nil {
		return nil, found.Err
	}
	req := kmsg.NewPtrStreamsGroupDescribeRequest()
	req.Groups, req.IncludeTopologyDescription = []string{name}, t.topology
	response, err := t.Cluster.RequestCoordinator(ctx, found.NodeID, req)
	if err != nil {
		return nil, err
	}
	groups := response.(*kmsg.StreamsGroupDescribeResponse).Groups
	if len(groups) != 1 {
		return nil, errors.New("the response contains no group")
	}
	if err := kerr.ErrorForCode(groups[0].ErrorCode); err != nil {
		return nil, &java.ResponseError{Err: err, Message: groups[0].ErrorMessage}
	}
	return &streamsGroup{groups[0], kadm.BrokerDetail{NodeID: found.NodeID, Host: found.Host, Port: found.Port}}, nil
}

// sources returns the application's input topics and, if own is true, its repartition topics.
func (g *streamsGroup) sources(own bool) (topics []string) {
	if g.Topology == nil {
		return nil
	}
	for _, s := range g.Topology.Subtopologies {
		topics = append(topics, s.SourceTopics...)
		for _, of := range s.RepartitionSourceTopics {
			if own {
				topics = append(topics, of.Topic)
			}
		}
	}
	return topics
}

// internalTopics returns the application's repartition and changelog topics. As a safeguard against deleting other topics, it omits any topic whose
// name does not look internal, whatever the topology says.
func (t *streamsGroupsTool) internalTopics(g *streamsGroup) (topics []string) {
	if g.Topology == nil {
		return nil
	}
	sources := g.sources(false)
	for _, s := range g.Topology.Subtopologies {
		for _, of := range slices.Concat(s.RepartitionSourceTopics, s.StateChangelogTopics) {
			switch {
			case slices.Contains(sources, of.Topic):
			case strings.HasPrefix(of.Topic, g.Group+"-") && kafka.StreamsTopic.MatchString(of.Topic):
				topics = append(topics, of.Topic)
			default:
				output.Fprintf(t.Out, "\nError: The internal topic '%s' is not inferred as internal and thus will not be deleted with the group '%s'.\n",
					of.Topic, g.Group)
			}
		}
	}
	return topics
}
