package console

import (
	"cmp"
	"errors"

	"kvorum/admin"
	"kvorum/console/markup"
	"kvorum/internal/kafka"
)

var errEnough = errors.New("enough")

// shownDifferences is how many values a page compares.
const shownDifferences = 1000

// difference is what two places of the metadata log have not in common.
type difference struct {
	Differences []admin.Difference `json:"differences"`
	// More is true where there are others.
	More bool `json:"more"`
}

// loadDifference compares ?before= with ?after= at or below ?node=: an hour ago with now unless they are given, or the
// beginning of what is known where that is younger.
func loadDifference(v *visit) (d difference, err error) {
	query := v.URL.Query()
	d.Differences = []admin.Difference{}
	err = v.history(func(m *admin.Metadata) error {
		var states [2]*admin.State
		for i, text := range []string{cmp.Or(query.Get("before"), "@-1h"), cmp.Or(query.Get("after"), "now")} {
			at, err := placeOf(m, text)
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
				return errEnough
			}
			d.Differences = append(d.Differences, one)
			return nil
		})
	})
	if errors.Is(err, errEnough) {
		err = nil
	}
	return d, err
}

// beginning is the first place of the log.
func beginning(m *admin.Metadata) (kafka.Offset, error) {
	for v, err := range m.Batches(0, admin.EndOfLog) {
		if err != nil {
			return 0, err
		}
		return v.LastOffset(), nil
	}
	return 0, errors.New("the metadata log is empty")
}

func showDifference(v *visit, d difference) markup.Part {
	value := func(kind string, text *string) markup.Part {
		if text == nil {
			return markup.El("span", markup.Class("quiet"), markup.Text("not there"))
		}
		return markup.El("pre", markup.Class(kind), markup.Text(*text))
	}
	var lines [][]markup.Part
	for _, one := range d.Differences {
		lines = append(lines, []markup.Part{markup.Text(one.Path), value("bad", one.Before), value("good", one.After)})
	}
	parts := markup.Parts{
		quorumViews(v),
		markup.El("form", field(v, "Before", "before", "@-1h"), field(v, "After", "after", "now"), field(v, "At or below", "node", "/configs"),
			markup.El("button", markup.Text("Compare"))),
		table("Differences", "There are none.", words("Node", "Before", "After"), lines),
	}
	if d.More {
		parts = append(parts, markup.El("p", markup.Text("There are more: compare a part of the tree.")))
	}
	return parts
}
