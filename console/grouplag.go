package console

import (
	"cmp"
	"slices"

	"kvorum/admin/groups"
	"kvorum/console/laghistory"
	"kvorum/console/markup"
	"kvorum/console/web"
	"kvorum/console/widget"
)

// lagHistoryLimits keeps the lag history below about 25 MiB, because a broker can host the console.
var lagHistoryLimits = laghistory.Limits{Samples: maxSamples, Groups: 2500, Subscriptions: 100_000}

// visibleLag returns the lag history that the user may see, and explains why it is empty or shortened. The user must have described g in this request,
// which proves the permission on the group and on the topics of its offsets.
func visibleLag(v *web.Request, g *groups.Group) (points []laghistory.Point, why string) {
	withheld := false
	if len(consoleOf(v).options.Login) == 0 { // The sampler has the same credentials as the user.
		points = consoleOf(v).lagHistory.All(g.Name)
	} else {
		var topics []string
		for _, o := range g.Offsets {
			if o.Committed >= 0 || o.Error == "" { // Otherwise the error may be a denial.
				topics = append(topics, o.Topic)
			}
		}
		points, withheld = consoleOf(v).lagHistory.Visible(g.Name, slices.Compact(topics))
	}
	switch {
	case withheld:
		why = "Lag history is hidden for the time in which the group had topics that you may not describe, or that it no longer consumes."
	case len(consoleOf(v).options.Login) > 0 && consoleOf(v).options.Watcher == nil:
		why = "This console has no lag history, because it has no credentials of its own. Use the console on a broker that is a super user."
	case len(points) < 2:
		why = "Lag history appears after two samples, in about a minute. The console samples up to " + widget.Grouped(lagHistoryLimits.Groups).String() +
			" groups."
	}
	return points, why
}

// lagChart renders the lag of a group over time. Its headline is the peak, because the page already shows the current lag.
func lagChart(v *web.Request, g *groups.Group) markup.Part {
	points, why := visibleLag(v, g)
	var parts markup.Parts
	if len(points) >= 2 {
		latestMs := points[len(points)-1].TimeMs
		points = slices.DeleteFunc(points, func(p laghistory.Point) bool { return p.TimeMs < latestMs-watchIdle.Milliseconds() })
		peak := slices.MaxFunc(points, func(a, b laghistory.Point) int {
			return cmp.Or(cmp.Compare(a.Lag, b.Lag), cmp.Compare(a.TimeMs, b.TimeMs))
		})
		figure := chartFigure("lag", "records", "Lag over time", headline(widget.Grouped(peak.Lag).String()+" records at the peak", peak.Incomplete, peak.TimeMs))
		parts = append(parts, chartSection("Lag over time", "/api/v1"+markup.Path("groups", g.Name, "lag"), latestMs, figure))
	}
	if why != "" {
		parts = append(parts, widget.Notice(why))
	}
	return parts
}

// lagSamples is the lag history of a group.
type lagSamples struct {
	Samples []laghistory.Point `json:"samples"`
	// Note explains why there are few or no samples.
	Note string `json:"note,omitempty"`
}

// loadLagHistory returns the samples after ?since=.
func loadLagHistory(v *web.Request) (history lagSamples, err error) {
	g, err := loadGroup(v)
	if err != nil {
		return history, err
	}
	history.Samples, history.Note = visibleLag(v, &g)
	history.Samples, err = samplesSince(v, history.Samples, func(p laghistory.Point) int64 { return p.TimeMs })
	return history, err
}

func showLagHistory(v *web.Request, history lagSamples) markup.Part {
	var lines [][]markup.Part
	for _, p := range slices.Backward(history.Samples) {
		lines = append(lines, []markup.Part{markup.Text(widget.Time(p.TimeMs)), web.Partial(widget.Grouped(p.Lag), p.Incomplete)})
	}
	columns := append(widget.TextColumns("Time (UTC)"), widget.NumberColumns("Lag")...)
	parts := markup.Parts{groupViews(v, v.PathValue("group")), v.Paging("").Table("Lag history", "No samples.", columns, lines)}
	if history.Note != "" {
		parts = append(parts, widget.Notice(history.Note))
	}
	return parts
}
