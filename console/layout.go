package console

import (
	"net/http"
	"strings"

	"kvorum/console/markup"
)

// sections lists the navigation entries.
var sections = []struct{ name, path string }{
	{"Cluster", "/"}, {"Brokers", "/brokers"}, {"Topics", "/topics"}, {"Groups", "/groups"}, {"Reassignments", "/reassignments"},
	{"Transactions", "/transactions"}, {"Quorum", "/quorum"}, {"Security", "/security"}, {"Migration", "/migration"},
}

// sectionPath returns the path of a navigation entry.
func sectionPath(name string) string {
	for _, s := range sections {
		if s.name == name {
			return s.path
		}
	}
	return "/"
}

// icon is a data URL. Otherwise browsers would request a favicon file on every page view.
const icon = "data:image/svg+xml,<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 16 16'><circle cx='8' cy='3.5' r='3' fill='%230b68cb'/>" +
	"<circle cx='3.5' cy='12' r='3' fill='%2318794e'/><circle cx='12.5' cy='12' r='3' fill='%2318794e'/></svg>"

// htmxConfig makes a refresh update only what changed, which preserves the focus and expanded sections.
const htmxConfig = `{"includeIndicatorCSS":false,"morphIgnore":["data-htmx-powered","open"]}`

// assetElements returns the elements that load the shared scripts and style sheets, followed by those of one page.
func assetElements(own []string) (all markup.Parts) {
	for _, name := range append([]string{"style.css", "htmx.min.js", "live.js"}, own...) {
		if strings.HasSuffix(name, ".css") {
			all = append(all, markup.El("link", markup.A("rel", "stylesheet"), markup.Local("href", "/assets/"+name)))
		} else {
			all = append(all, markup.El("script", markup.Local("src", "/assets/"+name), markup.A("defer", "")))
		}
	}
	return all
}

func layout(r *http.Request, title, under string, content markup.Part, assets ...string) *markup.Element {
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
			markup.El("link", markup.A("rel", "icon"), markup.Local("href", icon)),
			assetElements(assets)),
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
