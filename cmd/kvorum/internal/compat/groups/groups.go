// Package groups implements kafka-groups, kafka-consumer-groups, kafka-share-groups and kafka-streams-groups for `kvorum compat`.
package groups

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/cmd/kvorum/internal/compat/tool"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
)

// allGroupsTool implements kafka-groups.sh (GroupsCommand).
type allGroupsTool struct {
	tool.Base
	list, consumer, share, streams bool
	kind, protocol                 string
}

// Command returns the `kvorum compat kafka-groups` command.
func Command() *cobra.Command {
	var t allGroupsTool
	cmd := t.Command("kafka-groups", "List groups of all types (kafka-groups.sh)", "kvorum group",
		"  kvorum compat kafka-groups --bootstrap-server 127.0.0.1:9092 --list\n"+
			"  kvorum compat kafka-groups --bootstrap-server 127.0.0.1:9092 --list --group-type streams", t.run)
	tool.Actions(cmd, tool.Action{Selected: &t.list, Name: "list", Help: "list groups"})
	f := cmd.Flags()
	f.StringVar(&t.kind, "group-type", "", "list only groups of this type: classic, consumer, share or streams")
	f.StringVar(&t.protocol, "protocol", "", "list only groups with this protocol type")
	f.BoolVar(&t.consumer, "consumer", false, "list only consumer groups, including classic groups whose protocol type is consumer or empty")
	f.BoolVar(&t.share, "share", false, "list only share groups")
	f.BoolVar(&t.streams, "streams", false, "list only streams groups")
	cmd.MarkFlagsMutuallyExclusive("consumer", "share", "streams")
	for _, only := range []string{"consumer", "share", "streams"} {
		cmd.MarkFlagsMutuallyExclusive(only, "group-type")
		cmd.MarkFlagsMutuallyExclusive(only, "protocol")
	}
	return cmd
}

func (t *allGroupsTool) run(ctx context.Context, cmd *cobra.Command) error {
	t.kind = strings.ToLower(t.kind)
	if !slices.Contains([]string{"", "classic", "consumer", "share", "streams"}, t.kind) {
		return exit.UsageError("--group-type must be a valid group type.")
	}
	groups, err := listGroups(ctx, &t.Base, kmsg.NewPtrListGroupsRequest())
	if err != nil {
		return err
	}
	rows, width := [][]string{{"GROUP", "TYPE", "PROTOCOL"}}, 20
	for _, g := range groups {
		if !t.wants(&g, cmd.Flags().Changed("protocol")) {
			continue
		}
		row := output.EscapeAll([]string{g.Group, typeOf(&g), g.ProtocolType})
		for _, cell := range row {
			width = max(width, len(cell))
		}
		rows = append(rows, row)
	}
	for _, row := range rows {
		for i, cell := range row {
			row[i] = fmt.Sprintf("%-*s", width, cell)
		}
		output.Fprintln(t.Out, strings.Join(row, " "))
	}
	return nil
}

func (t *allGroupsTool) wants(g *kmsg.ListGroupsResponseGroup, ofProtocol bool) bool {
	kind := strings.ToLower(typeOf(g))
	switch {
	case t.kind != "" || ofProtocol:
		return (t.kind == "" || kind == t.kind) && (!ofProtocol || g.ProtocolType == t.protocol)
	case t.consumer:
		return kind == "consumer" || g.ProtocolType == "consumer" || g.ProtocolType == ""
	case t.share:
		return kind == "share"
	case t.streams:
		return kind == "streams"
	}
	return true
}

// listGroups sends req to all brokers and returns the groups sorted by name.
func listGroups(ctx context.Context, t *tool.Base, req *kmsg.ListGroupsRequest) ([]kmsg.ListGroupsResponseGroup, error) {
	shards, err := t.Cluster.RequestAllCoordinators(ctx, req)
	if err != nil {
		return nil, err
	}
	var groups []kmsg.ListGroupsResponseGroup
	for _, shard := range shards {
		resp := shard.Resp.(*kmsg.ListGroupsResponse)
		if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
			return nil, err
		}
		groups = append(groups, resp.Groups...)
	}
	slices.SortFunc(groups, func(a, b kmsg.ListGroupsResponseGroup) int { return strings.Compare(a.Group, b.Group) })
	return groups, nil
}
