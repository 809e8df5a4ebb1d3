package console

import (
	"fmt"

	"kvorum/admin/reassign"
	"kvorum/console/markup"
	"kvorum/console/web"
	"kvorum/console/widget"
)

var reassignmentRoutes = web.Routes{
	Pages: []*web.Page{
		web.PageOf(web.Page{Pattern: "/reassignments", API: "/reassignments", Under: "Reassignments", Live: web.Always, Title: web.Named("Reassignments"),
			Requires: web.DescribeCluster}, loadReassignments, showReassignments),
	},
}

func loadReassignments(v *web.Request) ([]reassign.Moving, error) {
	all, err := reassign.Moves(v.Ctx, v.Cluster)
	if err != nil {
		return nil, err
	}
	return all, reassign.Measure(v.Ctx, v.Cluster, all)
}

func showReassignments(v *web.Request, all []reassign.Moving) markup.Part {
	if len(all) == 0 {
		return widget.Empty("No partitions are being reassigned. Start a reassignment with `kvorum partitions move` or `kvorum partitions balance`.",
			widget.ButtonLink("See the balancer's plan", "/balancer"))
	}
	var lines [][]markup.Part
	var copied, total int64
	unknown := 0
	for i := range all {
		m := &all[i]
		remaining := int64(-1)
		if m.Bytes < 0 {
			unknown++
		} else {
			copied, total, remaining = copied+m.Copied, total+m.Bytes, m.Bytes-m.Copied
		}
		move := m.Move()
		inSync := widget.Quantity{Text: markup.Text(fmt.Sprintf("%d of %d", len(m.CaughtUp), len(m.Adding))), Value: int64(len(m.CaughtUp))}
		lines = append(lines, []markup.Part{widget.Link(m.Topic, "topics", m.Topic), markup.Number(m.Partition), widget.BrokerLinks(move.From),
			widget.BrokerLinks(move.To), widget.Share(m.Copied, m.Bytes), widget.Size(remaining), inSync})
	}
	var incomplete markup.Part
	if unknown > 0 {
		incomplete = widget.Warning(fmt.Sprintf("The totals omit %d of %d partitions, because no broker reported their sizes.", unknown, len(all)))
	}
	remaining := total - copied
	if unknown == len(all) {
		total, remaining = -1, -1
	}
	columns := append(widget.TextColumns("Topic", "Partition", "From brokers", "To brokers", "Progress"),
		widget.NumberColumns("Remaining", "New replicas in sync")...)
	return markup.Parts{
		widget.Stats(widget.StatOf("Partitions", widget.Grouped(len(all))), widget.StatOf("Copied", widget.Share(copied, total)),
			widget.StatOf("Remaining", widget.Size(remaining))), incomplete,
		v.Paging("").Table("Reassignments in progress", "", web.WithOptional(columns, "Remaining", "New replicas in sync"), lines),
		widget.Notice("Progress compares the size of the new replicas with the size of the leader. " +
			"A partition leaves the list and the totals when its new replicas are in sync."),
	}
}
