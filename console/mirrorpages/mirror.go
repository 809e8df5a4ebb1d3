package mirrorpages

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"kvorum/admin/mirrors"
	"kvorum/console/markup"
	"kvorum/console/web"
	"kvorum/console/widget"
	"kvorum/protocol/mirror"
)

// mirrorDetails has the fields of `kvorum mirror status -o json`.
type mirrorDetails struct {
	*mirrors.Mirror
	Problems []mirrors.Problem `json:"problems"`
	Gaps     []mirrors.Gap     `json:"gaps"`
}

func loadMirror(v *web.Request) (mirrorDetails, error) {
	report, err := mirrors.Describe(v.Ctx, v.Cluster, v.PathValue("mirror"))
	if err != nil {
		return mirrorDetails{}, classify(err)
	}
	m := &report.Mirrors[0]
	return mirrorDetails{m, m.Problems(m.TopicStatuses), report.Gaps}, nil
}

func showMirror(v *web.Request, d mirrorDetails) markup.Part {
	m := d.Mirror
	stats := append([]widget.Stat{widget.StatOf("Topics", widget.Grouped(len(m.TopicStatuses)))}, summaryStats(m.Summary)...)
	if !m.Ended {
		stats = append(stats, widget.StatOf("Age of group offsets", offsetsAge(m.Sync, time.Now().UnixMilli())))
	}
	return markup.Parts{
		stateLine(m.Summary.State), gapWarnings(d.Gaps), widget.Stats(stats...), buttons(v, m, nil), problemsTable(v, m.Name, d.Problems),
		syncProblems(v, m), topicsTable(v, m), stopsTable(v, m.TopicStatuses), groupsTable(v, m), settingsTable(m),
	}
}

func offsetsAge(sync *mirror.SyncStatus, nowMs int64) widget.Quantity {
	if sync == nil || sync.OffsetsMs == 0 {
		return age(-1)
	}
	return age(max(0, nowMs-sync.OffsetsMs))
}

// syncProblems renders the error and the findings of the latest synchronization. They no longer matter once the mirror has ended.
func syncProblems(v *web.Request, m *mirrors.Mirror) (parts markup.Parts) {
	if m.Sync == nil || m.Ended {
		return nil
	}
	if m.Sync.Error != "" && !m.Paused {
		parts = append(parts, warning("Topics, configs and group offsets are not being synchronized: "+m.Sync.Error))
	}
	var lines [][]markup.Part
	for _, f := range m.Sync.Findings {
		lines = append(lines, []markup.Part{markup.Text(f.Kind), widget.OrDash(f.Topic), markup.Text(f.Message)})
	}
	if len(lines) > 0 {
		parts = append(parts, v.Paging("findings").Table("Findings", "", widget.TextColumns("Kind", "Topic", "Details"), lines))
	}
	return parts
}

func problemsTable(v *web.Request, name string, problems []mirrors.Problem) markup.Part {
	var lines [][]markup.Part
	for _, p := range problems {
		lines = append(lines, []markup.Part{
			topicLink(name, p.Topic), badge(p.State), widget.Grouped(len(p.Partitions)), widget.OrDash(p.Error), widget.Prose(p.Remedy),
		})
	}
	if len(lines) == 0 {
		return nil
	}
	columns := slices.Concat(widget.TextColumns("Topic", "State"), widget.NumberColumns("Partitions"), widget.TextColumns("Error", "Remedy"))
	return v.Paging("problems").Table("Problems", "", columns, lines)
}

func topicLink(name, topic string) markup.Part {
	return widget.Link(topic, "mirrors", name, "topics", topic)
}

func topicsTable(v *web.Request, m *mirrors.Mirror) markup.Part {
	var lines [][]markup.Part
	for _, t := range m.TopicStatuses {
		lines = append(lines, append([]markup.Part{topicLink(m.Name, t.Name), badge(t.Summary.State)}, summaryCells(t.Summary)...))
	}
	columns := web.WithOptional(slices.Concat(widget.TextColumns("Topic", "State"), summaryColumns), "Partitions")
	return v.Paging("topics").Table("Topics", "The mirror has no topics.", columns, lines)
}

func groupsTable(v *web.Request, m *mirrors.Mirror) markup.Part {
	if m.Sync == nil || m.Ended {
		return nil
	}
	var lines [][]markup.Part
	for _, g := range m.Sync.Groups {
		members, outcome := "none", "copied"
		if g.Active {
			members = "active"
		}
		if g.Skipped != "" {
			outcome = "skipped: " + g.Skipped
		} else if g.Clamped > 0 {
			outcome = fmt.Sprintf("copied, %d lowered to the end of the mirrored log", g.Clamped)
		}
		lines = append(lines, []markup.Part{widget.Link(g.Name, "groups", g.Name), markup.Text(strings.Join(g.Topics, ", ")), markup.Text(members),
			markup.Text(outcome)})
	}
	return v.Paging("groups").Table("Consumer groups", "The latest synchronization found no offsets to copy.",
		web.WithOptional(widget.TextColumns("Group", "Topics", "Members at the source", "Offsets"), "Topics"), lines)
}

func settingsTable(m *mirrors.Mirror) markup.Part {
	limit, acls := "none", "not copied"
	if m.BytesPerSecond > 0 {
		limit = widget.Size(m.BytesPerSecond).String() + "/s"
	}
	if m.ACLs {
		acls = "copied"
	}
	var lines [][]markup.Part
	for _, setting := range [][2]string{
		{"Source", strings.Join(m.Source, ", ")}, {"Source cluster ID", m.SourceClusterID}, {"Topics", m.Topics}, {"Excluded topics", m.ExcludeTopics},
		{"Groups", m.Groups}, {"Excluded groups", m.ExcludeGroups}, {"ACLs", acls}, {"Bandwidth limit", limit},
		{"Created", widget.Time(m.CreatedMs) + " UTC by " + m.Principal},
	} {
		lines = append(lines, []markup.Part{markup.Text(setting[0]), widget.OrDash(setting[1])})
	}
	return widget.Table("Settings", "", widget.TextColumns("Setting", "Value"), lines)
}
