package console

import (
	"net/http"
	"strconv"

	"kvorum/console/markup"
)

// sections lists the navigation entries.
var sections = []struct{ name, path string }{
	{"Cluster", "/"}, {"Topics", "/topics"}, {"Groups", "/groups"}, {"Quorum", "/quorum"}, {"Security", "/security"}, {"Migration", "/migration"},
}

// icon is a data URL. Otherwise browsers would request a favicon file on every page view.
const icon = "data:image/svg+xml,<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 16 16'><circle cx='8' cy='3.5' r='3' fill='%230b68cb'/>" +
	"<circle cx='3.5' cy='12' r='3' fill='%2318794e'/><circle cx='12.5' cy='12' r='3' fill='%2318794e'/></svg>"

// htmxConfig makes a refresh update only what changed, which preserves the focus and expanded sections.
const htmxConfig = `{"includeIndicatorCSS":false,"morphIgnore":["data-htmx-powered","open"]}`

// scriptsOf returns the script and stylesheet elements for the page at path.
func scriptsOf(path string) (all markup.Parts) {
	names := []string{"htmx.min", "live"}
	if path == "/" {
		names = append(names, "uplot.min", "chart")
		all = append(all, markup.El("link", markup.A("rel", "stylesheet"), markup.Local("href", "/assets/uplot.min.css")))
	}
	for _, name := range names {
		all = append(all, markup.El("script", markup.Local("src", "/assets/"+name+".js"), markup.A("defer", "")))
	}
	return all
}

func layout(r *http.Request, title, under string, content markup.Part) *markup.Element {
	var links markup.Parts
	for _, s := range sections {
		link := markup.El("a", markup.Local("href", s.path), markup.Text(s.name))
		if s.name == under {
			link = markup.El("a", markup.Local("href", s.path), markup.A("aria-current", "page"), markup.Text(s.name))
		}
		links = append(links, link)
	}
	return markup.El("html", markup.A("lang", "en"),
		markup.El("head",
			markup.El("meta", markup.A("charset", "utf-8")),
			markup.El("meta", markup.A("name", "viewport"), markup.A("content", "width=device-width, initial-scale=1")),
			markup.El("meta", markup.A("name", "htmx-config"), markup.A("content", htmxConfig)),
			markup.El("title", markup.Text(title+" · kvorum")),
			markup.El("link", markup.A("rel", "stylesheet"), markup.Local("href", "/assets/style.css")),
			markup.El("link", markup.A("rel", "icon"), markup.Local("href", icon)),
			scriptsOf(r.URL.Path)),
		markup.El("body",
			markup.El("header", markup.El("a", markup.Class("skip"), markup.Local("href", "#main"), markup.Text("Skip to content")),
				markup.El("strong", markup.Text("kvorum")),
				markup.El("nav", markup.A("aria-label", "Pages"), links), userMenu(sessionOf(r.Context()))),
			// Screen readers announce only status changes, rather than the whole page every few seconds.
			markup.El("p", markup.A("id", "news"), markup.A("role", "status"), markup.Class("unseen")),
			markup.El("p", markup.A("id", "late"), markup.A("role", "status")),
			markup.El("main", markup.A("id", "main"), markup.A("tabindex", "-1"), heading(title), content)))
}

func heading(title string) markup.Part { return markup.El("h1", markup.Text(title)) }

// column is a table column. Numeric columns are right-aligned.
type column struct {
	name   string
	number bool
}

func textColumns(names ...string) (out []column) {
	for _, n := range names {
		out = append(out, column{name: n})
	}
	return out
}

func numberColumns(names ...string) (out []column) {
	for _, n := range names {
		out = append(out, column{n, true})
	}
	return out
}

// role returns an ARIA role. Table elements need explicit roles, because browsers drop their semantics when the phone layout displays them as blocks.
func role(name string) markup.Part { return markup.A("role", name) }

// table renders a table whose first column holds the row headers. If there are no rows, it shows the text empty instead.
func table(caption, empty string, columns []column, rows [][]markup.Part) markup.Part {
	if len(rows) == 0 {
		return markup.Parts{markup.El("h2", markup.Text(caption)), markup.El("p", markup.Class("quiet"), markup.Text(empty))}
	}
	var head, body markup.Parts
	for _, c := range columns {
		head = append(head, markup.El("th", role("columnheader"), markup.A("scope", "col"), c.class(), markup.Text(c.name)))
	}
	for _, row := range rows {
		var cells markup.Parts
		for i, cell := range row {
			label := markup.A("data-label", columns[i].name) // shown next to the cell on phones
			if i == 0 {
				cells = append(cells, markup.El("th", role("rowheader"), markup.A("scope", "row"), columns[i].class(), label, cell))
			} else {
				cells = append(cells, markup.El("td", role("cell"), columns[i].class(), label, cell))
			}
		}
		body = append(body, markup.El("tr", role("row"), cells))
	}
	return markup.El("div", markup.Class("scroll"), markup.El("table", role("table"), markup.El("caption", markup.Text(caption)),
		markup.El("thead", role("rowgroup"), markup.El("tr", role("row"), head)), markup.El("tbody", role("rowgroup"), body)))
}

func (c column) class() markup.Part {
	if c.number {
		return markup.Class("number")
	}
	return markup.Parts{}
}

// field renders a filter input, prefilled from the request's query.
func field(v *pageRequest, label, name, hint string) markup.Part {
	return markup.El("label", markup.Text(label), markup.El("input", markup.A("name", name), markup.A("value", v.URL.Query().Get(name)),
		markup.A("placeholder", hint)))
}

// checkbox renders a filter checkbox.
func checkbox(v *pageRequest, label, name string) markup.Part {
	var checked markup.Part
	if v.URL.Query().Get(name) != "" {
		checked = markup.A("checked", "")
	}
	return markup.El("label", markup.Class("tick"), markup.El("input", markup.A("type", "checkbox"), markup.A("name", name), markup.A("value", "1"), checked),
		markup.Text(label))
}

func link(text string, steps ...string) markup.Part {
	return markup.El("a", markup.To(steps...), markup.Text(text))
}

// badge renders a status label. kind is the CSS class that sets its color, such as good, bad or quiet.
func badge(kind, text string) markup.Part {
	return markup.El("span", markup.Class("mark "+kind), markup.Text(text))
}

// size formats a number of bytes for display.
func size(bytes int64) markup.Text {
	if bytes < 0 {
		return "-"
	}
	const units = "KMGTPE"
	f, unit := float64(bytes), -1
	for f >= 1000 && unit < len(units)-1 {
		f, unit = f/1000, unit+1
	}
	if unit < 0 {
		return markup.Text(strconv.FormatInt(bytes, 10) + " B")
	}
	return markup.Text(strconv.FormatFloat(f, 'f', 1, 64) + " " + units[unit:unit+1] + "B")
}

// numberOrDash formats a number, or a dash if it is negative (unknown).
func numberOrDash(n int64) markup.Text {
	if n < 0 {
		return "-"
	}
	return markup.Number(n)
}

func orDash(text string) markup.Text {
	if text == "" {
		return "-"
	}
	return markup.Text(text)
}
