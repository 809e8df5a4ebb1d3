package console

import (
	"context"
	"fmt"
	"time"

	"kvorum/admin/groups"
	"kvorum/console/markup"
	"kvorum/console/web"
	"kvorum/console/widget"
)

// topicGroupsTimeout limits how long an unresponsive coordinator delays the page of a topic.
const topicGroupsTimeout = 8 * time.Second

// topicGroup is a group that consumes a topic. Lag covers only that topic, and is a lower bound if LagIncomplete is set.
type topicGroup struct {
	Name          string `json:"group"`
	State         string `json:"state"`
	Members       int    `json:"members"`
	Lag           int64  `json:"lag"`
	LagIncomplete bool   `json:"lag_incomplete"`
}

// loadTopicGroups returns the groups of a topic, and the reason why some may be missing. Kafka has no request for that, so it examines all groups.
func loadTopicGroups(v *web.Request, topic string) (consumers []topicGroup, why string) {
	ctx, cancel := context.WithTimeout(v.Ctx, topicGroupsTimeout)
	defer cancel()
	all, err := groups.Summarize(ctx, v.Cluster)
	if err != nil {
		why = incompleteGroups(err)
	}
	if all == nil {
		return nil, why
	}
	consumers, failed := []topicGroup{}, []*groups.Summary{}
	for i := range all {
		g := &all[i]
		if g.Error != "" {
			failed = append(failed, g)
		}
		for _, t := range g.Topics {
			if t.Topic == topic {
				consumers = append(consumers, topicGroup{g.Name, g.State, g.Members, t.Lag, t.Incomplete})
			}
		}
	}
	if why == "" && len(failed) > 0 {
		why = fmt.Sprintf("The list of groups may be incomplete, because %d of %d groups could not be described, such as %s: %s",
			len(failed), len(all), failed[0].Name, failed[0].Error)
	}
	return consumers, why
}

func topicGroupsTable(v *web.Request, d *topicDetails) markup.Part {
	var lines [][]markup.Part
	for _, g := range d.Groups {
		lines = append(lines, []markup.Part{
			widget.Link(g.Name, "groups", g.Name), groupState(g.State), widget.Grouped(g.Members), web.Partial(widget.Grouped(g.Lag), g.LagIncomplete),
		})
	}
	columns := append(widget.TextColumns("Group", "State"), widget.NumberColumns("Members", "Lag in this topic")...)
	return markup.Parts{
		v.Paging("groups").Table("Consumer groups", "No group that you may describe consumes this topic.", columns, lines), groupsWarning(d.Problems),
	}
}
