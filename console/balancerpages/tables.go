package balancerpages

import (
	"fmt"

	"kvorum/console/markup"
	"kvorum/console/web"
	"kvorum/console/widget"
	"kvorum/protocol/balancer"
)

// moveColumns returns the columns of moveCells, followed by more.
func moveColumns(more ...widget.Column) []widget.Column {
	return web.WithOptional(append(widget.TextColumns("Topic", "Partition", "From brokers", "To brokers", "Goal", "Reason"), more...), "Reason")
}

func moveCells(m *balancer.Move, more ...markup.Part) []markup.Part {
	return append([]markup.Part{widget.Link(m.Topic, "topics", m.Topic), widget.Grouped(m.Partition), widget.BrokerLinks(m.From), widget.BrokerLinks(m.To),
		widget.Badge("quiet", m.Goal), markup.Text(m.Reason)}, more...)
}

func movingTable(paging widget.Paging, all []balancer.Moving) markup.Part {
	var lines [][]markup.Part
	for i := range all {
		lines = append(lines, moveCells(&all[i].Move, progress(&all[i])))
	}
	return paging.Table("Moves in progress", "", moveColumns(widget.TextColumns("Progress")...), lines)
}

func progress(m *balancer.Moving) markup.Part {
	switch {
	case m.Bytes == 0:
		return markup.Text("nothing to copy")
	case m.CopiedBytes == balancer.Unknown:
		return widget.Size(balancer.Unknown)
	}
	return widget.Share(m.CopiedBytes, m.Bytes)
}

func planTables(paging widget.Paging, p *balancer.Plan) markup.Part {
	var goals, moves [][]markup.Part
	for _, g := range p.Goals {
		goals = append(goals, []markup.Part{markup.Text(g.Goal), widget.Grouped(g.Moves), widget.Size(g.Bytes)})
	}
	for i := range p.Moves {
		moves = append(moves, moveCells(&p.Moves[i], widget.Size(p.Moves[i].Bytes)))
	}
	parts := markup.Parts{widget.Table("Plan by goal", "", append(widget.TextColumns("Goal"), widget.NumberColumns("Moves", "To copy")...), goals),
		paging.Table("Planned moves", "", moveColumns(widget.NumberColumns("To copy")...), moves)}
	if len(p.Moves) < p.TotalMoves {
		parts = append(parts, widget.Notice(fmt.Sprintf("The table lists the first %s of %s moves.", widget.Grouped(len(p.Moves)), widget.Grouped(p.TotalMoves))))
	}
	return parts
}

func endedTable(paging widget.Paging, all []balancer.Ended) markup.Part {
	var lines [][]markup.Part
	for i := range all {
		m := &all[i]
		var outcome markup.Part = widget.Badge("good", string(m.Outcome))
		if m.Outcome != balancer.OutcomeCompleted {
			outcome = markup.Parts{widget.Badge("warn", string(m.Outcome)), markup.Text(" " + m.Cause)}
		}
		lines = append(lines, moveCells(&m.Move, outcome, markup.Text(widget.Time(m.EndedMs))))
	}
	return paging.Table("Recent moves", "", moveColumns(widget.TextColumns("Outcome", "Ended (UTC)")...), lines)
}

func decommissionsTable(paging widget.Paging, all []balancer.Decommission) markup.Part {
	var lines [][]markup.Part
	for _, d := range all {
		var state markup.Part = widget.Badge("lead", string(d.State))
		var timeLeft markup.Part = seconds(d.TimeLeftMs)
		switch {
		case d.State == balancer.DecommissionDone:
			state, timeLeft = widget.Badge("good", string(d.State)), widget.OrDash("")
		case d.Blocked != "":
			state = markup.Parts{widget.Badge("bad", "blocked"), markup.Text(" " + d.Blocked)}
		}
		lines = append(lines, []markup.Part{widget.Grouped(d.Broker), state, widget.OrDash(d.Principal), widget.Grouped(d.ReplicasLeft), widget.Size(d.BytesLeft),
			timeLeft})
	}
	columns := append(widget.TextColumns("Broker", "State", "Started by"), widget.NumberColumns("Replicas left", "Left to copy", "Time left")...)
	return paging.Table("Decommissions", "", web.WithOptional(columns, "Started by"), lines)
}

func loadTable(paging widget.Paging, all []balancer.Broker) markup.Part {
	var lines [][]markup.Part
	for _, b := range all {
		kind := "bad"
		if b.State == balancer.BrokerUp {
			kind = "good"
		}
		lines = append(lines, []markup.Part{widget.BrokerLink(b.ID), widget.Badge(kind, string(b.State)), widget.OrDash(b.Rack),
			widget.Share(b.DiskUsedBytes, b.DiskTotalBytes), widget.Grouped(b.Replicas), widget.Grouped(b.Leaders), widget.Size(b.ReplicaBytes),
			rate(b.BytesInPerSecond), rate(b.BytesOutPerSecond)})
	}
	columns := append(widget.TextColumns("Broker", "State", "Rack", "Disk usage"), widget.NumberColumns("Replicas", "Leaders", "Size", "Bytes in", "Bytes out")...)
	return paging.Table("Load at the last evaluation", "", web.WithOptional(columns, "Rack", "Size", "Bytes in", "Bytes out"), lines)
}
