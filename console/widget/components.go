// Package widget holds the components that the console's pages share: tables, forms, badges, and the formats of numbers, sizes and times. It builds on
// package markup and does not access the cluster.
package widget

import (
	"net/url"
	"strconv"
	"strings"

	"kvorum/console/markup"
)

// State renders the status line at the top of a page. live.js has screen readers announce it when it changes.
func State(parts ...markup.Part) markup.Part {
	return markup.El("p", markup.Class("state"), markup.Parts(parts))
}

// Stat is a key figure shown in a summary card.
type Stat struct {
	Name  string
	Value markup.Part
}

// StatOf returns the figure with the given name.
func StatOf(name string, value markup.Part) Stat { return Stat{name, value} }

// Stats renders a row of summary cards.
func Stats(all ...Stat) markup.Part {
	var parts markup.Parts
	for _, f := range all {
		parts = append(parts, markup.El("div", markup.El("dt", markup.Text(f.Name)), markup.El("dd", f.Value)))
	}
	return markup.El("dl", markup.Class("facts"), parts)
}

// View is one of the tabs of a resource.
type View struct{ Name, Address string }

// Views renders the tabs of a resource and marks the current one.
func Views(current *url.URL, of string, all ...View) markup.Part {
	var links markup.Parts
	for _, one := range all {
		path, _, _ := strings.Cut(one.Address, "?")
		var marked markup.Part
		if path == current.EscapedPath() {
			marked = markup.A("aria-current", "page")
		}
		links = append(links, markup.El("a", markup.Local("href", one.Address), marked, markup.Text(one.Name)))
	}
	return markup.El("nav", markup.Class("views"), markup.A("aria-label", of), links)
}

// Bar renders part as a fraction of whole. It is decorative: the caller shows the numbers next to it.
func Bar(part, whole int64, kind string) markup.Part {
	width := 0.0
	if whole > 0 {
		width = 100 * float64(min(max(part, 0), whole)) / float64(whole)
	}
	return markup.El("svg", markup.Class("bar "+kind), markup.A("viewBox", "0 0 100 4"), markup.A("preserveAspectRatio", "none"), markup.A("aria-hidden", "true"),
		markup.El("rect", markup.A("width", strconv.FormatFloat(width, 'f', 1, 64)), markup.A("height", "4")))
}

// Prose renders text, with backquoted spans as code.
func Prose(text string) markup.Part {
	var parts markup.Parts
	for i, piece := range strings.Split(text, "`") {
		if i%2 == 1 {
			parts = append(parts, markup.El("code", markup.Text(piece)))
		} else {
			parts = append(parts, markup.Text(piece))
		}
	}
	return parts
}

// Link renders a link to the page with the given path segments.
func Link(text string, steps ...string) markup.Part {
	return markup.El("a", markup.To(steps...), markup.Text(text))
}

// Badge renders a status label. kind is the CSS class that sets its color, such as good, bad or quiet.
func Badge(kind, text string) markup.Part {
	return markup.El("span", markup.Class("mark "+kind), markup.Text(text))
}

// Notice renders the explanation that replaces a part of a page.
func Notice(text string) markup.Part { return markup.El("p", markup.Class("quiet"), markup.Text(text)) }

// Collapsible renders a section that is collapsed until the user expands it.
func Collapsible(title string, parts ...markup.Part) markup.Part {
	return markup.El("details", markup.El("summary", markup.Text(title)), markup.Parts(parts))
}

// Card renders a titled panel, such as the frame of a form.
func Card(title string, parts ...markup.Part) markup.Part {
	return markup.El("section", markup.Class("card"), markup.El("h2", markup.Text(title)), markup.Parts(parts))
}

// Empty renders the panel that replaces a list without entries. parts can offer a next step.
func Empty(text string, parts ...markup.Part) markup.Part {
	return markup.El("div", markup.Class("empty"), markup.El("p", Prose(text)), markup.Parts(parts))
}

// Warning renders a message that qualifies the content of a page, such as an incomplete result.
func Warning(text string) markup.Part { return markup.El("p", markup.Class("warning"), Prose(text)) }

// Applied renders the confirmation of the change with the given title. It returns nil if title is empty.
func Applied(title string) markup.Part {
	if title == "" {
		return nil
	}
	return markup.El("p", markup.Class("applied"), markup.A("role", "status"), markup.El("strong", markup.Text("Done: ")), markup.Text(title))
}

// Share renders part as a bar and a percentage of total bytes, or a dash if total is negative (unknown).
func Share(part, total int64) markup.Part {
	if total < 0 {
		return NumberOrDash(total)
	}
	percent := int64(0)
	if total > 0 {
		percent = int64(100 * float64(part) / float64(total))
	}
	return markup.Parts{Bar(part, total, "lead"), Quantity{Text: markup.Number(percent) + "% of ", Value: percent}, Size(total)}
}
