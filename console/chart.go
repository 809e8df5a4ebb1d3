package console

import (
	"math"
	"strconv"
	"time"

	"kvorum/console/markup"
	"kvorum/console/widget"
)

// chartAssets lists the files that a page with charts needs.
var chartAssets = []string{"uplot.min.css", "uplot.min.js", "chart.js"}

// graph defines a chart. field is the path of the value in a sample's JSON, which chart.js plots. If the value is a lower bound, the sample also has the
// field FIELD_incomplete.
type graph struct {
	name, unit, field string
	value             func(*sample) (value float64, incomplete bool)
}

var (
	graphs = []graph{
		{"Produce rate", "records/s", "written_per_second", func(m *sample) (float64, bool) { return m.Written, m.WrittenIncomplete }},
		{"Total consumer lag", "records", "lag", func(m *sample) (float64, bool) { return m.Lag, m.LagIncomplete }},
		{"Request latency", "ms", "answer_ms", func(m *sample) (float64, bool) { return m.AnswerMs, false }},
	}
	nodeGraphs = []graph{
		{"Request rate (this node)", "requests/s", "node.requests_per_second", func(m *sample) (float64, bool) { return m.Node.Requests, false }},
		{"Produce latency p99 (this node)", "ms", "node.write_p99_ms", func(m *sample) (float64, bool) { return m.Node.WriteMs, false }},
	}
)

// charts renders the charts of recent activity and a link to the same data as a table.
func charts(all []sample) markup.Part {
	if len(all) < 2 {
		return markup.Parts{}
	}
	var figures markup.Parts
	for _, g := range graphsOf(all) {
		figures = append(figures, g.figure(all))
	}
	return markup.Parts{
		chartSection("Recent activity", "/api/v1/load", all[len(all)-1].TimeMs, figures),
		markup.El("p", widget.Link("View as table", "load"), markup.Text(" · "),
			markup.El("a", markup.Local("href", "/groups?sort=-lag"), markup.Text("Current lag by group"))),
	}
}

// skipMorph makes the elements that chart.js adds survive a page refresh.
var skipMorph = markup.A("hx-morph-skip", "")

// chartSection renders figures with their shared controls. chart.js fetches the samples from source when it lacks the one at latestMs.
func chartSection(label, source string, latestMs int64, figures markup.Part) markup.Part {
	var hours markup.Parts
	for _, h := range []string{"1", "3", "6"} {
		radio := markup.El("input", markup.A("type", "radio"), markup.A("name", "hours"), markup.A("value", h))
		hours = append(hours, markup.El("label", radio, markup.Text(h+" h")))
	}
	return markup.El("section", markup.Class("charts"), markup.A("aria-label", label), markup.Local("data-source", source),
		markup.A("data-latest", strconv.FormatInt(latestMs, 10)),
		markup.El("fieldset", skipMorph, markup.A("hidden", ""), markup.El("legend", markup.Text("Time range")), hours,
			markup.El("button", markup.A("type", "button"), markup.A("hidden", ""), markup.Text("Zoom out")),
			markup.El("span", markup.Class("hint"), markup.Text("Drag across a chart to zoom in."))), figures)
}

// figure renders a chart whose headline is the latest sample. That sample can be minutes or hours old, so the headline always has its time.
func (g *graph) figure(all []sample) markup.Part {
	top := 0.0
	for i := range all {
		value, _ := g.value(&all[i])
		top = max(top, value)
	}
	first, last := all[0].TimeMs, &all[len(all)-1]
	value, incomplete := g.value(last)
	return chartFigure(g.field, g.unit, g.name, headline(formatValue(value)+" "+g.unit, incomplete, last.TimeMs),
		markup.El("small", markup.Text("max "+formatValue(top)+" from "+clockTime(first)+" to "+clockTime(last.TimeMs)+" UTC")))
}

// chartFigure renders a chart's caption and the container that chart.js draws in.
func chartFigure(field, unit, name string, headline markup.Part, footer ...markup.Part) markup.Part {
	return markup.El("figure", markup.A("data-field", field), markup.A("data-unit", unit), markup.El("figcaption", markup.Text(name+" "), headline),
		markup.El("div", markup.Class("plot"), skipMorph), markup.Parts(footer))
}

// headline renders the value of a sample with its time, and with its date unless that is today.
func headline(value string, incomplete bool, timeMs int64) markup.Part {
	if incomplete {
		value = "at least " + value
	}
	at, layout := time.UnixMilli(timeMs).UTC(), time.DateTime
	if at.Format(time.DateOnly) == time.Now().UTC().Format(time.DateOnly) {
		layout = time.TimeOnly
	}
	return markup.Parts{markup.El("strong", markup.Text(value)), markup.Text(" sampled at " + at.Format(layout) + " UTC")}
}

// formatValue formats a number for display, with about three significant digits or its whole integer part.
func formatValue(f float64) string {
	switch {
	case f >= 1000:
		return widget.Grouped(int64(math.Round(f))).String()
	case f >= 100 || f == 0:
		return strconv.FormatFloat(f, 'f', 0, 64)
	case f >= 10:
		return strconv.FormatFloat(f, 'f', 1, 64)
	}
	return strconv.FormatFloat(f, 'f', 2, 64)
}

func clockTime(ms int64) string { return time.UnixMilli(ms).UTC().Format("15:04") }
