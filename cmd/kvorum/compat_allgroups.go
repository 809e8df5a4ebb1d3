package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// allGroupsTool implements kafka-groups.sh (GroupsCommand).
type allGroupsTool struct {
	compatTool
	list, consumer, share, streams bool
	kind, protocol                 string
}

func compatAllGroups() *cobra.Command {
	var t allGroupsTool
	cmd := t.command("kafka-groups", "List groups of all types (kafka-groups.sh)", "kvorum group",
		"  kvorum compat kafka-groups --bootstrap-server 127.0.0.1:9092 --list\n"+
			"  kvorum compat kafka-groups --bootstrap-server 127.0.0.1:9092 --list --group-type streams", t.run)
	actions(cmd, action{&t.list, "list", "list groups"})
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
		return usageError("--group-type must be a valid group type.")
	}
	groups, err := t.listedGroups(ctx, kmsg.NewPtrListGroupsRequest())
	if err != nil {
		return err
	}
	rows, width := [][]string{{"GROUP", "TYPE", "PROTOCOL"}}, 20
	for _, g := range groups {
		if !t.wants(&g, cmd.Flags().Changed("protocol")) {
			continue
		}
		row := escapeAll([]string{g.Group, typeOf(&g), g.ProtocolType})
		for _, cell := range row {
			width = max(width, len(cell))
		}
		rows = append(rows, row)
	}
	for _, row := range rows {
		for i, cell := range row {
			row[i] = fmt.Sprintf("%-*s", width, cell)
		}
		fprintln(t.out, strings.Join(row, " "))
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

// listedGroups sends req to all brokers and returns the groups sorted by name.
func (t *compatTool) listedGroups(ctx context.Context, req *kmsg.ListGroupsRequest) ([]kmsg.ListGroupsResponseGroup, error) {
	var groups []kmsg.ListGroupsResponseGroup
	for _, shard := range t.client.RequestSharded(ctx, req) {
		if shard.Err != nil {
			return nil, shard.Err
		}
		resp := shard.Resp.(*kmsg.ListGroupsResponse)
		if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
			return nil, err
		}
		groups = append(groups, resp.Groups...)
	}
	slices.SortFunc(groups, func(a, b kmsg.ListGroupsResponseGroup) int { return strings.Compare(a.Group, b.Group) })
	return groups, nil
}
