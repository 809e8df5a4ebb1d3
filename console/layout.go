package console

import (
	"cmp"
	"net/http"
	"strings"

	"kvorum/console/markup"
)

// section is a navigation entry. icon is an SVG path in a box of 24 by 24.
type section struct{ name, path, icon string }

// migrationSection names the entry that is listed only while a migration is relevant.
const migrationSection = "Migration"

// sections lists the navigation entries.
var sections = []section{
	{"Cluster", "/", "M4 4h7v9H4zM15 4h5v5h-5zM15 13h5v7h-5zM4 17h7v3H4z"},
	{"Brokers", "/brokers", "M3 4h18v6H3zM3 14h18v6H3zM7 7h.01M7 17h.01"},
	{"Topics", "/topics", "M12 3l9 5-9 5-9-5zM3 12l9 5 9-5M3 16l9 5 9-5"},
	{"Groups", "/groups", "M9 4a3.5 3.5 0 1 0 .01 0M2.5 20a6.5 6 0 0 1 13 0M16 4.3a3.5 3.5 0 0 1 0 6.4M18.5 15a6 6 0 0 1 3 5"},
	{"Clients", "/clients", "M4 5h16v11H4zM2 20h20"},
	{"Reassignments", "/reassignments", "M4 8h16M16 4l4 4-4 4M20 16H4M8 12l-4 4 4 4"},
	{"Balancer", "/balancer", "M12 4v16M7 20h10M5 7h14M5 7l-3 7h6zM19 7l-3 7h6z"},
	{"Mirrors", "/mirrors", "M12 3v18M8 7l-5 10h5zM16 7l5 10h-5z"},
	{"Transactions", "/transactions", "M8 4H4v16h4M16 4h4v16h-4M8.5 12l2.5 2.5 4.5-5"},
	{"Quorum", "/quorum", quorumIcon},
	{"Security", "/security", "M12 3l8 3v6c0 4.5-3.5 7.5-8 9-4.5-1.5-8-4.5-8-9V6z"},
	{migrationSection, "/migration", "M3 12h12M11 8l4 4-4 4M14 4h6v16h-6"},
}

const (
	quorumIcon = "M12 3a2.5 2.5 0 1 0 .01 0M5 15.5a2.5 2.5 0 1 0 .01 0M19 15.5a2.5 2.5 0 1 0 .01 0M10.7 7.8l-4.4 8M13.3 7.8l4.4 8M7.5 18h9"
	menuIcon   = "M4 6h16M4 12h16M4 18h16"
)

// favicon is a data URL. Otherwise browsers would request a favicon file on every page view.
const favicon = "data:image/svg+xml,<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 24 24'><path d='" + quorumIcon +
	"' fill='%234263e6' stroke='%234263e6' stroke-width='2'/></svg>"

// htmxConfig makes a refresh update only what changed, which preserves the focus and expanded sections.
const htmxConfig = `{"includeIndicatorCSS":false,"morphIgnore":["data-htmx-powered","open"]}`

// sectionPath returns the path of a navigation entry.
func sectionPath(name string) string {
	for _, s := range sections {
		if s.name == name {
			return s.path
		}
	}
	return "/"
}

// assetElements returns the elements that load the shared scripts and style sheets, followed by the assets of one page.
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

// layout returns the document of a page that belongs to the navigation entry under.
func (c *Console) layout(r *http.Request, title, under string, content markup.Part, assets ...string) *markup.Element {
	var guest markup.Part
	if sessionOf(r.Context()) == nil {
		guest = markup.Class("guest")
	}
	return markup.El("html", markup.A("lang", "en"),
		markup.El("head",
			markup.El("meta", markup.A("charset", "utf-8")),
			markup.El("meta", markup.A("name", "viewport"), markup.A("content", "width=device-width, initial-scale=1")),
			markup.El("meta", markup.A("name", "htmx-config"), markup.A("content", htmxConfig)),
			markup.El("title", markup.Text(title+" · "+cmp.Or(c.options.ClusterName, "kvorum"))),
			markup.El("link", markup.A("rel", "icon"), markup.Local("href", favicon)),
			assetElements(assets)),
		markup.El("body", guest, c.header(sessionOf(r.Context()), under),
			// Screen readers announce only status changes, rather than the whole page every few seconds.
			markup.El("p", markup.A("id", "news"), markup.A("role", "status"), markup.Class("unseen")),
			markup.El("p", markup.A("id", "late"), markup.A("role", "status")),
			markup.El("main", markup.A("id", "main"), markup.A("tabindex", "-1"), heading(r, title, under), content)))
}

// header renders the sidebar. A visitor without a session sees neither the navigation nor anything that was read from the cluster.
func (c *Console) header(s *session, under string) markup.Part {
	brand := markup.El("a", markup.Class("brand"), markup.Local("href", "/"), icon(quorumIcon), markup.Text("kvorum"))
	if s == nil {
		return markup.El("header", brand, clusterLabel(c.options.ClusterName, true))
	}
	id, migrating := c.identity.get()
	var links markup.Parts
	for _, entry := range sections {
		var current markup.Part
		if entry.name == under {
			current = markup.A("aria-current", "page")
		} else if entry.name == migrationSection && !migrating && len(c.options.Controllers) == 0 {
			continue
		}
		links = append(links, markup.El("a", markup.Local("href", entry.path), current, icon(entry.icon), markup.Text(entry.name)))
	}
	// The menu is a popover, so that it opens on a phone without a script. On a wide screen, the style sheet always shows it.
	return markup.El("header", markup.El("a", markup.Class("skip"), markup.Local("href", "#main"), markup.Text("Skip to content")),
		brand, clusterLabel(cmp.Or(c.options.ClusterName, id), c.options.AllowChanges),
		markup.El("button", markup.Class("menu"), markup.A("popovertarget", "menu"), icon(menuIcon), markup.El("span", markup.Class("unseen"), markup.Text("Menu"))),
		markup.El("div", markup.A("id", "menu"), markup.A("popover", ""), markup.El("nav", markup.A("aria-label", "Pages"), links), userMenu(s)))
}

func clusterLabel(name string, writable bool) markup.Part {
	if name == "" {
		return nil
	}
	label := markup.Text("Cluster")
	if !writable {
		label += " · read-only"
	}
	return markup.El("p", markup.Class("cluster"), markup.El("small", label), markup.El("strong", markup.A("title", name), markup.Text(name)))
}

func icon(path string) markup.Part {
	return markup.El("svg", markup.Class("icon"), markup.A("viewBox", "0 0 24 24"), markup.A("aria-hidden", "true"), markup.El("path", markup.A("d", path)))
}

// heading renders the title of a page. On a page below a navigation entry, a link to that entry precedes the title.
func heading(r *http.Request, title, under string) markup.Part {
	var parent markup.Part
	if path := sectionPath(under); under != "" && under != title && r.URL.Path != path {
		parent = markup.El("a", markup.Local("href", path), markup.Text(under))
	}
	return markup.El("div", markup.Class("title"), parent, markup.El("h1", markup.Text(title)))
}
