package mirrorpages

import (
	"slices"

	"kvorum/admin/mirrors"
	"kvorum/console/markup"
	"kvorum/console/web"
	"kvorum/console/widget"
	"kvorum/internal/kafka"
	"kvorum/protocol/mirror"
)

// topicDetails is one topic of a mirror.
type topicDetails struct {
	mirrors.Topic
	Gaps   []mirrors.Gap `json:"gaps"`
	parent *mirrors.Mirror
}

func topicTitle(v *web.Request) string { return v.PathValue("mirror") + " / " + v.PathValue("topic") }

func loadTopic(v *web.Request) (topicDetails, error) {
	d, err := loadMirror(v)
	if err != nil {
		return topicDetails{}, err
	}
	selected, err := d.Select([]string{v.PathValue("topic")})
	if err != nil {
		return topicDetails{}, web.NotFound(err)
	}
	return topicDetails{selected[0], d.Gaps, d.Mirror}, nil
}

func showTopic(v *web.Request, d topicDetails) markup.Part {
	name, topics := d.parent.Name, []mirrors.Topic{d.Topic}
	stats := append([]widget.Stat{widget.StatOf("Mirror", widget.Link(name, "mirrors", name)), widget.StatOf("Topic", widget.Link(d.Name, "topics", d.Name))},
		summaryStats(d.Summary)...)
	return markup.Parts{
		stateLine(d.Summary.State), gapWarnings(d.Gaps), widget.Stats(stats...), buttons(v, d.parent, &d.Topic),
		problemsTable(v, name, d.parent.Problems(topics)), partitionsTable(v, &d.Topic), stopsTable(v, topics),
	}
}

func offset(o kafka.Offset) widget.Quantity { return widget.NumberOrDash(int64(o)) }

func partitionsTable(v *web.Request, t *mirrors.Topic) markup.Part {
	if t.Phase == mirror.Promoted {
		return nil
	}
	var lines [][]markup.Part
	for _, p := range t.Partitions {
		leader, note := markup.Part(widget.NumberOrDash(-1)), p.Error
		if p.Leader != kafka.NoLeader {
			leader = widget.BrokerLink(int32(p.Leader))
		}
		if note == "" && p.Throttled {
			note = "throttled by a quota at the source"
		}
		lines = append(lines, []markup.Part{markup.Number(p.Partition), badge(p.State), leader, offset(p.HighWatermark), offset(p.SourceEndOffset),
			widget.NumberOrDash(p.LagRecords), age(p.LagMs), widget.OrDash(note)})
	}
	columns := slices.Concat(widget.TextColumns("Partition", "State", "Leader"),
		widget.NumberColumns("End offset", "Source end offset", "Lag in records", "Lag in time"), widget.TextColumns("Details"))
	return v.Paging("partitions").Table("Partitions", "", web.WithOptional(columns, "Leader", "End offset", "Source end offset"), lines)
}

// stopsTable renders where the mirroring of each sealed partition ended.
func stopsTable(v *web.Request, topics []mirrors.Topic) markup.Part {
	var lines [][]markup.Part
	failover := false
	for _, t := range topics {
		for _, p := range t.Partitions {
			if p.Stop == nil {
				continue
			}
			by, last := "promotion", ""
			if t.Failover {
				by, failover = "failover", true
			}
			if p.Stop.TimestampMs >= 0 {
				last = widget.Time(p.Stop.TimestampMs)
			}
			lines = append(lines, []markup.Part{markup.Text(t.Name), markup.Number(p.Partition), markup.Text(by), widget.OrDash(last), offset(p.Stop.EndOffset),
				offset(p.Stop.SourceEndOffset), widget.Grouped(p.Stop.AbortedCount)})
		}
	}
	if len(lines) == 0 {
		return nil
	}
	columns := slices.Concat(widget.TextColumns("Topic", "Partition", "Ended by", "Last timestamp"),
		widget.NumberColumns("End offset", "Source end offset", "Aborted transactions"))
	parts := markup.Parts{v.Paging("stops").Table("Stop points", "", web.WithOptional(columns, "Ended by", "Last timestamp"), lines)}
	if failover {
		parts = append(parts, widget.Notice("The source end offset is the last one that the leader saw. The source may have accepted more records afterward."))
	}
	return parts
}

// ReadOnlyNotice tells the reader of a topic's own page that the topic belongs to a mirror. It renders nothing if name is empty.
func ReadOnlyNotice(name, topic string) markup.Part {
	if name == "" {
		return nil
	}
	return markup.El("p", markup.Class("warning"), markup.Text("This topic is read-only until it is promoted, because "),
		widget.Link("mirror "+name, "mirrors", name, "topics", topic), markup.Text(" copies it from another cluster."))
}
