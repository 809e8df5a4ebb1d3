package console

import (
	"cmp"
	"slices"
	"strings"

	"kvorum/admin"
	"kvorum/console/markup"
	"kvorum/console/widget"
)

var groupRoutes = routes{
	pages: []*page{
		pageOf(page{pattern: "/groups", api: "/groups", under: "Groups", title: named("Groups")}, loadGroups, showGroups),
		pageOf(page{pattern: "/groups/{group}", api: "/groups/{group}", under: "Groups", live: always, title: valueOf("group"),
			requires: describeGroup}, loadGroup, showGroup),
		pageOf(page{pattern: "/groups/{group}/seek", under: "Groups", title: valueOf("group"),
			requires: describeGroup}, loadGroup, showSeek),
	},
	actions: []*action{
		{"/groups/{group}/seek", "Groups", planSeek},
	},
}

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
		lines = append(lines, []markup.Part{widget.Link(g.Name, "groups", g.Name), groupState(g.State), widget.OrDash(g.Type), markup.Number(g.Coordinator)})
	}
	return markup.Parts{pagination(v, r, "/groups"), widget.Table("Groups", emptyListText(v), widget.TextColumns("Group", "State", "Type", "Coordinator"), lines)}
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
		groupViews(v, name), widget.State(how),
		widget.Stats(widget.StatOf("Total lag", widget.Grouped(g.TotalLag)), widget.StatOf("Members", widget.Grouped(len(g.Members))),
			widget.StatOf("Coordinator", markup.Text("broker ")+markup.Number(g.Coordinator)), widget.StatOf("Protocol", widget.OrDash(g.Type))),
		membersTable(&g), offsetsTable(&g), rebalancesTable(g.Rebalances),
	}
}

// groupViews renders the tabs of a group.
func groupViews(v *pageRequest, name string) markup.Part {
	all := []widget.View{{Name: "Members and offsets", Address: markup.Path("groups", name)}}
	if v.options.AllowChanges {
		all = append(all, widget.View{Name: "Reset offsets", Address: markup.Path("groups", name, "seek")})
	}
	return widget.Views(v.URL, "Group", all...)
}

func groupState(name string) markup.Part {
	switch strings.ToLower(name) {
	case "stable":
		return widget.Badge("good", name)
	case "empty", "dead":
		return widget.Badge("quiet", name)
	}
	return widget.Badge("warn", name) // rebalancing, or waiting for topics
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
				reads = append(reads, widget.Badge("warn", p+": "+widget.Grouped(lag).String()))
			case read:
				reads = append(reads, widget.Badge("good", p))
			default: // a task, or a partition without a committed offset
				reads = append(reads, widget.Badge("quiet", p))
			}
		}
		if m.Partitions == 0 {
			reads = markup.Parts{widget.Badge("warn", "unassigned")}
		}
		if more := m.Partitions - len(reads); more > 0 {
			reads = append(reads, markup.Text("and "), widget.Grouped(more), markup.Text(" more"))
		}
		lines = append(lines, []markup.Part{
			markup.Parts{markup.Text(cmp.Or(m.InstanceID, m.ClientID, m.ID)), markup.El("small", markup.Text(m.ID))},
			markup.Text(strings.TrimPrefix(m.Host, "/")), reads, widget.Grouped(m.Lag),
		})
	}
	what := "Partitions"
	if g.Type == "streams" {
		what = "Tasks (subtopology_partition)"
	}
	return markup.Parts{widget.Table("Members", "The group has no members.", append(widget.TextColumns("Member", "Host", what), widget.NumberColumns("Lag")...), lines),
		unassignedHint(g)}
}

// unassignedHint explains why no member of a share group has an assignment, if that is the case.
func unassignedHint(g *admin.Group) markup.Part {
	if g.Type != "share" || len(g.Members) == 0 || slices.ContainsFunc(g.Members, func(m admin.GroupMember) bool { return m.Partitions > 0 }) {
		return markup.Parts{}
	}
	return markup.El("p", widget.Prose("Members are assigned partitions once their topics exist and the brokers have created `__share_group_state`. With fewer than "+
		"three brokers, set `share.coordinator.state.topic.replication.factor=1` and `share.coordinator.state.topic.min.isr=1`."))
}

func offsetsTable(g *admin.Group) markup.Part {
	maximum := int64(0)
	for _, o := range g.Offsets {
		maximum = max(maximum, o.Lag)
	}
	var lines [][]markup.Part
	for _, o := range g.Offsets {
		lag := markup.Part(markup.Parts{widget.Bar(o.Lag, maximum, "warn"), widget.NumberOrDash(o.Lag)})
		if o.Error != "" {
			lag = widget.Badge("bad", o.Error)
		}
		lines = append(lines, []markup.Part{widget.Link(o.Topic, "topics", o.Topic), markup.Number(o.Partition), widget.NumberOrDash(o.Committed), widget.NumberOrDash(o.End), lag})
	}
	return widget.Table("Offsets", "No committed offsets or assigned partitions.",
		append(widget.TextColumns("Topic"), widget.NumberColumns("Partition", "Committed offset", "End offset", "Lag")...), lines)
}

func rebalancesTable(all []admin.GroupRebalance) markup.Part {
	var lines [][]markup.Part
	for _, r := range slices.Backward(all) {
		lines = append(lines, []markup.Part{markup.Text(widget.Time(r.TimeMs)), markup.Text(r.Reason), markup.Number(r.Members), markup.Number(r.Epoch)})
	}
	return widget.Table("Rebalances (latest first)", "The coordinator reported no rebalances. Only kvorum brokers report them.",
		append(widget.TextColumns("Time (UTC)", "Reason"), widget.NumberColumns("Members", "Epoch")...), lines)
}
