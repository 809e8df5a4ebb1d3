package console

import (
	"cmp"
	"slices"
	"strings"

	"kvorum/admin/groups"
	"kvorum/console/markup"
	"kvorum/console/web"
	"kvorum/console/widget"
)

var groupRoutes = web.Routes{
	Pages: []*web.Page{
		web.PageOf(web.Page{Pattern: "/groups", API: "/groups", Under: "Groups", Live: web.Always, Title: web.Named("Groups")}, loadGroups, showGroups),
		web.PageOf(web.Page{Pattern: "/groups/{group}", API: "/groups/{group}", Under: "Groups", Live: web.Always, Title: web.ValueOf("group"),
			Requires: web.DescribeGroup, Assets: chartAssets}, loadGroup, showGroup),
		web.PageOf(web.Page{Pattern: "/groups/{group}/lag", API: "/groups/{group}/lag", Under: "Groups", Title: web.ValueOf("group"),
			Requires: web.DescribeGroup}, loadLagHistory, showLagHistory),
		web.PageOf(web.Page{Pattern: "/groups/{group}/seek", Under: "Groups", Title: web.ValueOf("group"),
			Requires: web.DescribeGroup}, loadGroup, showSeek),
	},
	Actions: []*web.Action{
		{Path: "/groups/{group}/seek", Under: "Groups", Plan: planSeek, Requires: "the READ permission on the group and on its topics"},
		{Path: "/groups/{group}/delete", Under: "Groups", Plan: planDeleteGroup, Requires: "the DELETE permission on the group"},
	},
}

// groupsPart is the key in Problems for groups that are missing from a list.
const groupsPart = "groups"

// groupList is one page of the group list.
type groupList struct {
	web.Rows[*groups.Summary]
	// TotalLag is the lag of all groups that match the filter, on all pages. It is a lower bound if LagIncomplete is set.
	TotalLag      int64 `json:"total_lag"`
	LagIncomplete bool  `json:"lag_incomplete"`
	// Problems explains why groups may be missing.
	Problems map[string]string `json:"problems,omitempty"`

	members           int
	membersIncomplete bool
}

var groupColumns = []widget.Column{
	{Name: "Group"}, {Name: "State"}, {Name: "Protocol", Optional: true}, {Name: "Topics", Optional: true},
	{Name: "Coordinator", Number: true, Optional: true}, {Name: "Members", Number: true}, {Name: "Lag", Number: true},
}

var groupOrders = web.Orders[groups.Summary]{
	"group": func(a, b *groups.Summary) int { return strings.Compare(a.Name, b.Name) },
	"state": func(a, b *groups.Summary) int { return strings.Compare(a.State, b.State) },
	"protocol": func(a, b *groups.Summary) int {
		return cmp.Compare(groupProtocol(a.GroupType, a.ProtocolType), groupProtocol(b.GroupType, b.ProtocolType))
	},
	"topics": func(a, b *groups.Summary) int {
		return slices.CompareFunc(a.Topics, b.Topics, func(a, b groups.TopicLag) int { return strings.Compare(a.Topic, b.Topic) })
	},
	"coordinator": func(a, b *groups.Summary) int { return cmp.Compare(a.Coordinator, b.Coordinator) },
	"members":     func(a, b *groups.Summary) int { return cmp.Compare(a.Members, b.Members) },
	"lag":         func(a, b *groups.Summary) int { return cmp.Compare(a.TotalLag, b.TotalLag) },
}

func loadGroups(v *web.Request) (list groupList, err error) {
	found, err := groups.Summarize(v.Ctx, v.Cluster)
	if err != nil && web.IsAPIRequest(v.Request) {
		// A script can mistake a missing group for a deleted one, so the API waits for a coordinator failover, and fails if a broker stays unreachable.
		if listed, err := groups.List(v.Ctx, v.Cluster); listed == nil {
			return list, err
		}
		found, err = groups.Summarize(v.Ctx, v.Cluster)
	}
	if err != nil {
		if found == nil {
			return list, err
		}
		list.LagIncomplete, list.Problems = true, map[string]string{groupsPart: incompleteGroups(err)}
	}
	found = web.Matching(v, found, func(g groups.Summary) string { return g.Name })
	all := make([]*groups.Summary, len(found))
	for i := range found {
		g := &found[i]
		all[i], list.members = g, list.members+g.Members
		list.membersIncomplete = list.membersIncomplete || g.Error != ""
		list.TotalLag, list.LagIncomplete = list.TotalLag+g.TotalLag, list.LagIncomplete || g.LagIncomplete
	}
	list.Rows, err = groupOrders.Page(v, all)
	return list, err
}

func incompleteGroups(err error) string {
	return "The list of groups may be incomplete: " + err.Error()
}

// groupsWarning renders the reason why groups may be missing, if there is one.
func groupsWarning(problems map[string]string) markup.Part {
	if problems[groupsPart] == "" {
		return markup.Parts{}
	}
	return markup.El("p", markup.Class("warning"), markup.Text(problems[groupsPart])) // widget.Warning would alter backquotes in a group's name.
}

func showGroups(v *web.Request, list groupList) markup.Part {
	name := "Groups"
	if v.URL.Query().Get("q") != "" {
		name = "Matching groups"
	}
	note := "Lag is the end offset minus the committed offset. If a consumed partition has no committed offset, all its records count."
	if len(consoleOf(v).options.Login) > 0 {
		note += " The figures cover only the groups and topics that you may describe."
	}
	return markup.Parts{
		groupsWarning(list.Problems),
		widget.Stats(widget.StatOf(name, web.Partial(widget.Grouped(list.Total), list.Problems != nil)),
			widget.StatOf("Members", web.Partial(widget.Grouped(list.members), list.Problems != nil || list.membersIncomplete)),
			widget.StatOf("Total lag", web.Partial(widget.Grouped(list.TotalLag), list.LagIncomplete))),
		web.NameFilter(v), web.ListTable(v, list.Rows, "Groups", "No groups exist, or you may not describe any.", groupColumns, groupCells), widget.Notice(note),
	}
}

// shownTopics is the maximum number of topics that are shown for a group in the list.
const shownTopics = 3

func groupCells(g *groups.Summary) []markup.Part {
	var topics markup.Parts
	for i, t := range g.Topics[:min(len(g.Topics), shownTopics)] {
		if i > 0 {
			topics = append(topics, markup.Text(", "))
		}
		topics = append(topics, widget.Link(t.Topic, "topics", t.Topic))
	}
	if more := len(g.Topics) - shownTopics; more > 0 {
		topics = append(topics, markup.Text(" and "), widget.Grouped(more), markup.Text(" more"))
	}
	name := markup.Parts{widget.Link(g.Name, "groups", g.Name)}
	members, lag := widget.Grouped(g.Members), widget.Grouped(g.TotalLag)
	if g.Error != "" {
		name = append(name, markup.El("small", markup.Text(g.Error)))
		members, lag = widget.NumberOrDash(-1), widget.NumberOrDash(-1)
	}
	return []markup.Part{
		name, groupState(g.State), groupProtocol(g.GroupType, g.ProtocolType), topics, widget.NumberOrDash(int64(g.Coordinator)), members,
		web.Partial(lag, g.LagIncomplete),
	}
}
