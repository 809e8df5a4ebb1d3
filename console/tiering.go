package console

import (
	"kvorum/admin"
	"kvorum/console/markup"
	"kvorum/console/widget"
)

// tieringTable renders the local size, remote size and upload lag of each partition. It renders nothing for a topic that is not tiered.
func tieringTable(topic *admin.Topic) markup.Part {
	offset := func(n *int64) markup.Part {
		if n == nil {
			return markup.Text("-")
		}
		return widget.Grouped(*n)
	}
	bytes := func(n *int64) markup.Part {
		if n == nil {
			return markup.Text("-")
		}
		return widget.Size(*n)
	}
	var lines [][]markup.Part
	for _, p := range topic.Partitions {
		if t := p.Tiering; t != nil {
			lines = append(lines, []markup.Part{
				markup.Number(p.ID), offset(t.LocalStart), offset(t.RemoteEnd), bytes(t.LocalBytes), bytes(t.RemoteBytes), bytes(t.UploadLagBytes), widget.OrDash(t.Error),
			})
		}
	}
	if len(lines) == 0 {
		return markup.Parts{}
	}
	columns := append(widget.TextColumns("Partition"), widget.NumberColumns("Local start offset", "Remote end offset", "Local size", "Remote size", "Upload lag")...)
	return widget.Table("Tiered storage", "No partitions.", append(columns, widget.TextColumns("Error")...), lines)
}
