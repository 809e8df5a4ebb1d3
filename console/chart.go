package console

import (
	"math"
	"strconv"
	"time"

	"kvorum/console/markup"
	"kvorum/console/widget"
)

// graph defines a chart. field is the path of the value in a sample's JSON, which chart.js plots.
type graph struct {
	name, unit, field string
	value             func(*sample) float64
}

var (
	graphs = []graph{
		{"Produce rate", "records/s", "written_per_second", func(m *sample) float64 { return m.Written }},
		{"Total consumer lag", "records", "lag", func(m *sample) float64 { return m.Lag }},
		{"Request latency", "ms", "answer_ms", func(m *sample) float64 { return m.AnswerMs }},
	}
	nodeGraphs = []graph{
		{"Request rate (this node)", "requests/s", "node.requests_per_second", func(m *sample) float64 { return m.Node.Requests }},
		{"Produce latency p99 (this node)", "ms", "node.write_p99_ms", func(m *sample) float64 { return m.Node.WriteMs }},
	}
)

// charts renders the charts of recent activity and a link to the same data as a table. The elements that chart.js adds survive a page refresh.
func charts(all []sample) markup.Part {
	if len(all) < 2 {
		return markup.Parts{}
	}
	skipMorph, hours := markup.A("hx-morph-skip", ""), markup.Parts{}
	for _, h := range []string{"1", "3", "6"} {
		hours = append(hours, markup.El("label", markup.El("input", markup.A("type", "radio"), markup.A("name", "hours"), markup.A("value", h)), markup.Text(h+" h")))
	}
	var figures markup.Parts
	for _, g := range graphsOf(all) {
		figures = append(figures, g.figure(all, skipMorph))
	}
	return markup.Parts{
		markup.El("section", markup.Class("charts"), markup.A("aria-label", "Recent activity"),
			markup.A("data-newest", strconv.FormatInt(all[len(all)-1].TimeMs, 10)),
			markup.El("fieldset", skipMorph, markup.A("hidden", ""), markup.El("legend", markup.Text("Time range")), hours,
				markup.El("button", markup.A("type", "button"), markup.A("hidden", ""), markup.Text("Zoom out")),
				markup.El("span", markup.Class("hint"), markup.Text("Drag across a chart to zoom in."))), figures),
		markup.El("p", widget.Link("View as table", "load")),
	}
}

// figure renders a chart's caption and the container that chart.js draws in.
func (g *graph) figure(all []sample, skipMorph markup.Part) markup.Part {
	top := 0.0
	for i := range all {
		top = max(top, g.value(&all[i]))
	}
	first, last := all[0].TimeMs, &all[len(all)-1]
	return markup.El("figure", markup.A("data-field", g.field), markup.A("data-unit", g.unit),
		markup.El("figcaption", markup.Text(g.name+" "), markup.El("strong", markup.Text(formatValue(g.value(last))+" "+g.unit))),
		markup.El("div", markup.Class("plot"), skipMorph),
		markup.El("small", markup.Text("max "+formatValue(top)+" from "+clockTime(first)+" to "+clockTime(last.TimeMs)+" UTC")))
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
