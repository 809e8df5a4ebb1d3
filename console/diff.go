package console

import (
	"cmp"
	"errors"

	"kvorum/admin"
	"kvorum/console/markup"
	"kvorum/console/widget"
	"kvorum/internal/kafka"
)

var errLimitReached = errors.New("limit reached")

// shownDifferences is the maximum number of differences on a page.
const shownDifferences = 1000

// difference is the diff between the metadata at two positions of the log.
type difference struct {
	Differences []admin.Difference `json:"differences"`
	// More is true if the list is truncated.
	More bool `json:"more"`
}

// loadDifference compares the metadata at ?before= and ?after=, at or below the path ?node=. By default it compares one hour ago with now. If the log
// is less than an hour old, it starts at the beginning of the log.
func loadDifference(v *pageRequest) (d difference, err error) {
	query := v.URL.Query()
	d.Differences = []admin.Difference{}
	err = v.history(func(m *admin.Metadata) error {
		var states [2]*admin.State
		for i, text := range []string{cmp.Or(query.Get("before"), "@-1h"), cmp.Or(query.Get("after"), "now")} {
			at, err := resolveOffset(m, text)
			if err != nil && i == 0 && query.Get("before") == "" {
				at, err = beginning(m)
			}
			if err == nil {
				states[i], err = m.StateAt(at)
			}
			if err != nil {
				return err
			}
		}
		return admin.Diff(states[0], states[1], cmp.Or(query.Get("node"), "/"), func(one admin.Difference) error {
			if len(d.Differences) == shownDifferences {
				d.More = true
				return errLimitReached
			}
			d.Differences = append(d.Differences, one)
			return nil
		})
	})
	if errors.Is(err, errLimitReached) {
		err = nil
	}
	return d, err
}

// beginning returns the last offset of the log's first batch, the earliest state that can be compared.
func beginning(m *admin.Metadata) (kafka.Offset, error) {
	for v, err := range m.Batches(0, admin.EndOfLog) {
		if err != nil {
			return 0, err
		}
		return v.LastOffset(), nil
	}
	return 0, errors.New("the metadata log is empty")
}

func showDifference(v *pageRequest, d difference) markup.Part {
	value := func(kind string, text *string) markup.Part {
		if text == nil {
			return markup.El("span", markup.Class("quiet"), markup.Text("absent"))
		}
		return markup.El("pre", markup.Class(kind), markup.Text(*text))
	}
	var lines [][]markup.Part
	for _, one := range d.Differences {
		lines = append(lines, []markup.Part{markup.Text(one.Path), value("bad", one.Before), value("good", one.After)})
	}
	parts := markup.Parts{
		quorumViews(v),
		markup.El("form", widget.Field(v.URL.Query(), "Before", "before", "@-1h"), widget.Field(v.URL.Query(), "After", "after", "now"), widget.Field(v.URL.Query(), "Path", "node", "/configs"),
			markup.El("button", markup.Text("Compare"))),
		widget.Table("Differences", "No differences.", widget.TextColumns("Path", "Before", "After"), lines),
	}
	if d.More {
		parts = append(parts, markup.El("p", markup.Text("The list is truncated. Compare a narrower path to see the rest.")))
	}
	return parts
}
