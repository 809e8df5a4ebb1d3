package recordview

import (
	"slices"
	"strconv"

	"kvorum/admin/records"
	"kvorum/console/browse"
	"kvorum/console/markup"
	"kvorum/console/widget"
)

// Form renders the controls that select records.
func (r *Request) Form() markup.Part {
	const filterHint = "value.customer.id=42"
	var filters markup.Parts
	for _, term := range append(r.filters(), "") {
		label := "Filter"
		if len(filters) > 0 {
			label = "And"
		}
		filters = append(filters, widget.Input(label, "filter", term, filterHint))
	}
	when := markup.El("label", markup.Text("From time (UTC)"), markup.El("input", markup.A("type", "datetime-local"), markup.A("step", "1"),
		markup.A("name", "time"), markup.A("value", r.values.Get("time"))))
	sizes := []int{25, defaultLimit, 100, maxLimit, r.Limit}
	slices.Sort(sizes)
	var limits []string
	for _, n := range slices.Compact(sizes) {
		limits = append(limits, strconv.Itoa(n))
	}
	var reset markup.Part
	if r.Filtered() || r.From != nil || r.Partitions != nil {
		reset = widget.ButtonLink("Clear", markup.Path("topics", r.Topic, "records"))
	}
	// On a phone, records.css hides the secondary fields unless this box is checked. It has no name, so the form does not submit it.
	var inUse markup.Part
	if len(r.Filter) > 0 || r.From != nil || r.Partitions != nil || r.Committed || r.Limit != defaultLimit {
		inUse = markup.A("checked", "")
	}
	more := markup.El("label", markup.Class("tick more"), markup.El("input", markup.A("type", "checkbox"), inUse), markup.Text("More options"))
	return markup.El("form", markup.Class("record-query"), markup.A("role", "search"),
		markup.El("div", markup.Class("terms"), widget.Field(r.values, "Contains", "q", "text in the key, value or headers"), filters),
		markup.El("div", markup.Class("scope"), when, widget.Field(r.values, "From offset", "from", "1000, -20, @-1h"),
			widget.Field(r.values, "Partitions", "partition", "all"), widget.Select("Page size", "limit", strconv.Itoa(r.Limit), limits...),
			widget.Checkbox(r.values, "Committed only", "committed"), markup.El("button", markup.Class("primary"), markup.Text("Search")), reset, more),
		markup.El("small", widget.Prose("Searches are case-sensitive. Filters: `key=42`, `value*=text`, `header.trace~^ab`, `value.items.0.sku!=A1`.")))
}

// Results renders a page of records, which must be latest first, with its controls. records.js takes over from here for searches and live tails.
func (r *Request) Results(records []records.Record, report *browse.Report) markup.Part {
	attrs := markup.Parts{markup.A("id", "records"), markup.A("data-state", string(report.State)), markup.Local("data-tail", r.link("/tail"))}
	if r.Filtered() {
		attrs = append(attrs, markup.A("data-search", ""))
	}
	if r.From == nil && r.Cursor.IsZero() && !r.Filtered() { // The page ends at the end of the topic, so a live tail can extend it.
		attrs = append(attrs, markup.A("data-cursor", report.Newer.String()))
	}
	if r.Forward {
		attrs = append(attrs, markup.A("data-forward", ""))
	}
	download := widget.ButtonLink("Download page", r.link("/export", "before", report.Newer.String(), "after", report.Older.String()))
	if r.Filtered() {
		download = widget.ButtonLink("Download all matches", r.anchored("/export"))
	}
	var head markup.Parts
	for _, name := range []string{"Time (UTC)", "Partition", "Offset", "Key", "Value"} {
		head = append(head, markup.El("th", markup.A("scope", "col"), markup.Text(name)))
	}
	return markup.El("section", attrs,
		markup.El("div", markup.Class("toolbar"), r.Pager(report), markup.El("div", markup.Class("actions"),
			scriptButton("cancel", "Cancel search"), scriptButton("tail", "Live tail"), markup.El("span", markup.Class("export"), download))),
		markup.El("div", markup.Class("reports"), r.Report(report, false)),
		markup.El("div", markup.Class("table record-table"), markup.El("table",
			markup.El("caption", markup.Class("unseen"), markup.Text("Records, latest first")),
			markup.El("thead", markup.El("tr", head)), markup.El("tbody", Rows(records)))),
		r.Pager(report))
}

// scriptButton renders a button that stays hidden until records.js enables it.
func scriptButton(action, text string) markup.Part {
	return markup.El("button", markup.A("type", "button"), markup.A("data-action", action), markup.A("hidden", ""), markup.Text(text))
}

// Pager renders the links to the neighboring pages and to both ends of the topic.
func (r *Request) Pager(report *browse.Report) markup.Part {
	older, newer := report.Remaining > 0 || unavailable(report), report.Behind > 0
	if r.Forward {
		older, newer = newer, older
	}
	link := func(text, rel, address string, enabled bool) markup.Part {
		if !enabled {
			return markup.El("span", markup.Class("button"), markup.A("aria-disabled", "true"), markup.Text(text))
		}
		// A cursor can be kilobytes long, and a Referer header would repeat it.
		return markup.El("a", markup.Class("button"), markup.A("rel", rel+" noreferrer"), markup.Local("href", address), markup.Text(text))
	}
	return markup.El("nav", markup.Class("record-pages"), markup.A("aria-label", "Pages of records"),
		link("Latest", "first", r.link(""), true),
		link("Newer", "prev", r.anchored("", "after", report.Newer.String()), newer),
		link("Older", "next", r.anchored("", "before", report.Older.String()), older),
		link("Oldest", "last", r.link("", "from", "start"), older))
}

func unavailable(report *browse.Report) bool {
	return slices.ContainsFunc(report.Partitions, func(c browse.Coverage) bool { return c.Error != "" })
}
