package console

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"kvorum/admin/groups"
	"kvorum/console/markup"
	"kvorum/console/web"
	"kvorum/console/widget"
)

func loadGroup(v *web.Request) (groups.Group, error) {
	found, err := groups.Describe(v.Ctx, v.Cluster, v.PathValue("group"))
	if err != nil {
		return groups.Group{}, err
	}
	return found[0], nil
}

func showGroup(v *web.Request, g groups.Group) markup.Part {
	name := v.PathValue("group")
	how := markup.Parts{groupState(g.State)}
	if n := len(g.Rebalances); n > 0 {
		how = append(how, markup.Text("Last rebalance: "+g.Rebalances[n-1].Reason+"."))
	}
	var warning markup.Part
	if g.LagIncomplete {
		warning = widget.Warning("The total lag omits partitions that are unavailable or that you may not describe.")
	}
	return markup.Parts{
		groupViews(v, name), widget.State(how), warning,
		widget.Stats(widget.StatOf("Total lag", web.Partial(widget.Grouped(g.TotalLag), g.LagIncomplete)), widget.StatOf("Members", widget.Grouped(len(g.Members))),
			widget.StatOf("Coordinator", markup.Text("broker ")+markup.Number(g.Coordinator)), widget.StatOf("Protocol", groupProtocol(g.GroupType, g.Type)),
			widget.StatOf("Assignor", widget.OrDash(g.Assignor))),
		lagChart(v, &g), membersTable(v, &g), offsetsTable(v, &g), rebalancesTable(v, g.Rebalances),
	}
}

// groupViews renders the tabs of a group.
func groupViews(v *web.Request, name string) markup.Part {
	all := []widget.View{{Name: "Overview", Address: markup.Path("groups", name)}, {Name: "Lag history", Address: markup.Path("groups", name, "lag")}}
	if v.AllowChanges {
		all = append(all, widget.View{Name: "Reset or delete", Address: markup.Path("groups", name, "seek")})
	}
	return widget.Views(v.URL, "Group", all...)
}

// groupProtocol names a group's rebalance protocol. The protocol type of a classic group is usually "consumer", which is also the name of the newer
// rebalance protocol, so it is shown only if it is something else, such as "connect".
func groupProtocol(groupType, protocolType string) markup.Text {
	if groupType = strings.ToLower(groupType); groupType == "classic" && protocolType != "" && protocolType != "consumer" {
		return markup.Text("classic (" + protocolType + ")")
	}
	return widget.OrDash(groupType)
}

// planDeleteGroup lists the offsets that are lost, so a commit after the preview invalidates the plan.
func planDeleteGroup(v *web.Request) (*web.Plan, error) {
	name := v.PathValue("group")
	g, err := loadGroup(v)
	if err != nil {
		return nil, err
	}
	if len(g.Members) > 0 {
		return nil, web.BadRequest(fmt.Errorf("cannot delete group %s while it has active members (%d): stop its consumers first", name, len(g.Members)))
	}
	p := &web.Plan{
		Title: "Delete group " + name, Button: "Delete group", Destructive: true, Back: markup.Path("groups", name), Then: "/groups",
		Steps: []web.Step{{What: "group " + name, Before: &g.State}},
		Note: "All committed offsets of the group are deleted, including any for topics that you may not describe. They cannot be restored. " +
			"A consumer that uses this group ID again starts at the position that its auto.offset.reset specifies.",
	}
	for _, o := range g.Offsets {
		if o.Committed >= 0 {
			p.Steps = append(p.Steps, web.Step{What: fmt.Sprintf("offset of %s-%d", o.Topic, o.Partition), Before: offset(o.Committed)})
		}
	}
	p.Do = func(ctx context.Context) error {
		if err := groups.Delete(ctx, v.Cluster, name); err != nil {
			return err
		}
		consoleOf(v).lagHistory.Forget(name)
		return nil
	}
	return p, nil
}

func groupState(name string) markup.Part {
	switch strings.ToLower(name) {
	case "":
		return widget.Badge("quiet", "unknown")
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
func membersTable(v *web.Request, g *groups.Group) markup.Part {
	lags, incomplete := map[string]int64{}, map[string]bool{}
	for _, o := range g.Offsets {
		incomplete[o.Member] = incomplete[o.Member] || o.Error != ""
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
			case read && lag == 0:
				reads = append(reads, widget.Badge("good", p))
			default: // a task, or a partition whose lag is unknown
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
			markup.Text(strings.TrimPrefix(m.Host, "/")), reads, web.Partial(widget.Grouped(m.Lag), incomplete[m.ID]),
		})
	}
	what := "Partitions"
	if g.GroupType == "streams" {
		what = "Tasks (subtopology_partition)"
	}
	columns := []widget.Column{{Name: "Member"}, {Name: "Host", Optional: true}, {Name: what, Unsorted: true}, {Name: "Lag", Number: true}}
	return markup.Parts{v.Paging("members").Table("Members", "The group has no members.", columns, lines), unassignedHint(g)}
}

// unassignedHint explains why no member of a share group has an assignment, if that is the case.
func unassignedHint(g *groups.Group) markup.Part {
	if g.GroupType != "share" || len(g.Members) == 0 || slices.ContainsFunc(g.Members, func(m groups.Member) bool { return m.Partitions > 0 }) {
		return markup.Parts{}
	}
	return markup.El("p", widget.Prose("Members are assigned partitions once their topics exist and the brokers have created "+
		"`__share_group_state`. That fails if `share.coordinator.state.topic.replication.factor` exceeds the number of brokers."))
}

func offsetsTable(v *web.Request, g *groups.Group) markup.Part {
	maximum := int64(0)
	for _, o := range g.Offsets {
		maximum = max(maximum, o.Lag)
	}
	var lines [][]markup.Part
	for _, o := range g.Offsets {
		lag := markup.Part(markup.Parts{widget.Bar(o.Lag, maximum, "warn"), widget.NumberOrDash(o.Lag)})
		if o.Error != "" {
			lag = markup.Parts{widget.NumberOrDash(-1), markup.El("small", markup.Class("bad"), markup.Text(o.Error))}
		} else if o.Committed < 0 && o.Lag > 0 {
			lag = markup.Parts{lag, markup.El("small", markup.Text("no committed offset"))}
		}
		lines = append(lines, []markup.Part{
			widget.Link(o.Topic, "topics", o.Topic), markup.Number(o.Partition), widget.NumberOrDash(o.Committed), widget.NumberOrDash(o.End), lag,
		})
	}
	return v.Paging("offsets").Table("Offsets", "No committed offsets or assigned partitions.",
		append(widget.TextColumns("Topic"), widget.NumberColumns("Partition", "Committed offset", "End offset", "Lag")...), lines)
}

func rebalancesTable(v *web.Request, all []groups.Rebalance) markup.Part {
	var lines [][]markup.Part
	for _, r := range slices.Backward(all) {
		lines = append(lines, []markup.Part{markup.Text(widget.Time(r.TimeMs)), markup.Text(r.Reason), markup.Number(r.Members), markup.Number(r.Epoch)})
	}
	return v.Paging("rebalances").Table("Rebalances", "The coordinator reported no rebalances. Only kvorum brokers report them.",
		append(widget.TextColumns("Time (UTC)", "Reason"), widget.NumberColumns("Members", "Epoch")...), lines)
}
