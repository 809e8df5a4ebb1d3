package console

import (
	"slices"

	"kvorum/admin/topics"
	"kvorum/console/markup"
	"kvorum/console/web"
	"kvorum/console/widget"
)

var tieringColumns = slices.Concat(widget.TextColumns("Partition"),
	widget.NumberColumns("Local start offset", "Remote end offset", "Local size", "Remote size", "Upload lag"), widget.TextColumns("Error"))

// tieringTable renders the local size, remote size and upload lag of each partition. It renders nothing for a topic that is not tiered.
func tieringTable(v *web.Request, topic *topics.Topic) markup.Part {
	var lines [][]markup.Part
	for _, p := range topic.Partitions {
		if t := p.Tiering; t != nil {
			lines = append(lines, []markup.Part{
				markup.Number(p.ID), optional(t.LocalStart, widget.NumberOrDash), optional(t.RemoteEnd, widget.NumberOrDash),
				optional(t.LocalBytes, widget.Size), optional(t.RemoteBytes, widget.Size), optional(t.UploadLagBytes, widget.Size), widget.OrDash(t.Error),
			})
		}
	}
	if len(lines) == 0 {
		return markup.Parts{}
	}
	return v.Paging("tiering").Table("Tiered storage", "No partitions.", tieringColumns, lines)
}
