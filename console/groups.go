package console

import (
	"cmp"
	"slices"
	"strings"

	"kvorum/admin"
	"kvorum/console/markup"
)

func loadGroups(v *pageRequest) (rows[admin.ListedGroup], error) {
	all, err := v.cluster.ListGroups(v.ctx)
	if err != nil {
		return rows[admin.ListedGroup]{}, err
	}
	return paginate(v, all, func(g admin.ListedGroup) string { return g.Name })
}

func showGroups(v *pageRequest, r rows[admin.ListedGroup]) markup.Part {
	var lines [][]markup.Part
	for _, g := range r.Items {
		lines = append(lines, []markup.Part{link(g.Name, "groups", g.Name), groupState(g.State), orDash(g.Type), markup.Number(g.Coordinator)})
	}
	return markup.Parts{pagination(v, r, "/groups"), table("Groups", emptyListText(v), textColumns("Group", "State", "Type", "Coordinator"), lines)}
}

func loadGroup(v *pageRequest) (admin.Group, error) {
	found, err := v.cluster.DescribeGroups(v.ctx, v.PathValue("group"))
	if err != nil {
		return admin.Group{}, err
	}
	return found[0], nil
}

func showGroup(v *pageRequest, g admin.Group) markup.Part {
	name := v.PathValue("group")
	how := markup.Parts{groupState(g.State)}
	if n := len(g.Rebalances); n > 0 {
		how = append(how, markup.Text("Last rebalance: "+g.Rebalances[n-1].Reason+"."))
	}
	return markup.Parts{
		groupViews(v, name), state(how),
		stats(stat{"Total lag", grouped(g.TotalLag)}, stat{"Members", grouped(len(g.Members))},
			stat{"Coordinator", markup.Text("broker ") + markup.Number(g.Coordinator)}, stat{"Protocol", orDash(g.Type)}),
		membersTable(&g), offsetsTable(&g), rebalancesTable(g.Rebalances),
	}
}

// groupViews renders the tabs of a group.
func groupViews(v *pageRequest, name string) markup.Part {
	all := []view{{"Members and offsets", markup.Path("groups", name)}}
	if v.options.AllowChanges {
		all = append(all, view{"Reset offsets", markup.Path("groups", name, "seek")})
	}
	return views(v, "Group", all...)
}

func groupState(name string) markup.Part {
	switch strings.ToLower(name) {
	case "stable":
		return badge("good", name)
	case "empty", "dead":
		return badge("quiet", name)
	}
	return badge("warn", name) // rebalancing, or waiting for topics
}

// shownPartitions is the maximum number of partitions shown per member.
const shownPartitions = 50

// membersTable renders each member's assigned partitions and lag.
func membersTable(g *admin.Group) markup.Part {
	lags := map[string]int64{}
	for _, o := range g.Offsets {
		lags[o.Topic+"-"+string(markup.Number(o.Partition))] = o.Lag
	}
	var lines [][]markup.Part
	for i := range g.Members {
		m := &g.Members[i]
		var reads markup.Parts
		for _, p := range m.Assigned[:min(len(m.Assigned), shownPartitions)] {
			switch lag, read := lags[p]; {
			case lag > 0:
				reads = append(reads, badge("warn", p+": "+string(grouped(lag))))
			case read:
				reads = append(reads, badge("good", p))
			default: // a task, or a partition without a committed offset
				reads = append(reads, badge("quiet", p))
			}
		}
		if m.Partitions == 0 {
			reads = markup.Parts{badge("warn", "unassigned")}
		}
		if more := m.Partitions - len(reads); more > 0 {
			reads = append(reads, markup.Text("and "), grouped(more), markup.Text(" more"))
		}
		lines = append(lines, []markup.Part{
			markup.Parts{markup.Text(cmp.Or(m.InstanceID, m.ClientID, m.ID)), markup.El("small", markup.Text(m.ID))},
			markup.Text(strings.TrimPrefix(m.Host, "/")), reads, grouped(m.Lag),
		})
	}
	what := "Partitions"
	if g.Type == "streams" {
		what = "Tasks (subtopology_partition)"
	}
	return markup.Parts{table("Members", "The group has no members.", append(textColumns("Member", "Host", what), numberColumns("Lag")...), lines),
		unassignedHint(g)}
}

// unassignedHint explains why no member of a share group has an assignment, if that is the case.
func unassignedHint(g *admin.Group) markup.Part {
	if g.Type != "share" || len(g.Members) == 0 || slices.ContainsFunc(g.Members, func(m admin.GroupMember) bool { return m.Partitions > 0 }) {
		return markup.Parts{}
	}
	return markup.El("p", prose("Members are assigned partitions once their topics exist and the brokers have created `__share_group_state`. With fewer than "+
		"three brokers, set `share.coordinator.state.topic.replication.factor=1` and `share.coordinator.state.topic.min.isr=1`."))
}

func offsetsTable(g *admin.Group) markup.Part {
	maximum := int64(0)
	for _, o := range g.Offsets {
		maximum = max(maximum, o.Lag)
	}
	var lines [][]markup.Part
	for _, o := range g.Offsets {
		lag := markup.Part(markup.Parts{bar(o.Lag, maximum, "warn"), numberOrDash(o.Lag)})
		if o.Error != "" {
			lag = badge("bad", o.Error)
		}
		lines = append(lines, []markup.Part{link(o.Topic, "topics", o.Topic), markup.Number(o.Partition), numberOrDash(o.Committed), numberOrDash(o.End), lag})
	}
	return table("Offsets", "No committed offsets or assigned partitions.",
		append(textColumns("Topic"), numberColumns("Partition", "Committed offset", "End offset", "Lag")...), lines)
}

func rebalancesTable(all []admin.GroupRebalance) markup.Part {
	var lines [][]markup.Part
	for _, r := range slices.Backward(all) {
		lines = append(lines, []markup.Part{markup.Text(timeText(r.TimeMs)), markup.Text(r.Reason), markup.Number(r.Members), markup.Number(r.Epoch)})
	}
	return table("Rebalances (latest first)", "The coordinator reported no rebalances. Only kvorum brokers report them.",
		append(textColumns("Time (UTC)", "Reason"), numberColumns("Members", "Epoch")...), lines)
}
