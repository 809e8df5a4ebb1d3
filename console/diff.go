package console

import (
	"cmp"
	"errors"

	"kvorum/admin/metadata"
	"kvorum/console/changetext"
	"kvorum/console/markup"
	"kvorum/console/web"
	"kvorum/console/widget"
	"kvorum/internal/kafka"
)

var errLimitReached = errors.New("limit reached")

// shownDifferences is the maximum number of differences on a page.
const shownDifferences = 1000

// difference is the diff between the metadata at two positions of the log.
type difference struct {
	Differences []metadata.Difference `json:"differences"`
	// More is true if the list is truncated.
	More bool `json:"more"`
	// Summary describes the differences in sentences. A new or deleted topic takes one line, so it can be complete although Differences is not.
	Summary []changetext.Line `json:"summary"`
	// SummaryTruncated is true if Summary is truncated.
	SummaryTruncated bool `json:"summary_truncated"`
}

// loadDifference compares the metadata at ?before= and ?after=, at or below the path ?node=. By default it compares one hour ago with now. If the log
// is less than an hour old, it starts at the beginning of the log.
func loadDifference(v *web.Request) (d difference, err error) {
	query := v.URL.Query()
	d.Differences = []metadata.Difference{}
	summary := changetext.NewDiff(shownDifferences, widget.ConfigValue)
	err = readHistory(v, func(m *metadata.Log) error {
		var at [2]kafka.Offset
		for i, text := range []string{cmp.Or(query.Get("before"), "@-1h"), cmp.Or(query.Get("after"), "now")} {
			var err error
			if at[i], err = resolveOffset(m, text); err != nil && i == 0 && query.Get("before") == "" {
				at[i], err = beginning(m)
			}
			if err != nil {
				return err
			}
		}
		before, after, err := metadata.StatesAt(m, at[0], at[1])
		if err != nil {
			return err
		}
		return metadata.Diff(before, after, cmp.Or(query.Get("node"), "/"), func(one metadata.Difference) error {
			if d.More = len(d.Differences) == shownDifferences; !d.More {
				d.Differences = append(d.Differences, one)
			}
			if !summary.Add(one.Path, one.Before, one.After) {
				return errLimitReached
			}
			return nil
		})
	})
	if errors.Is(err, errLimitReached) {
		d.SummaryTruncated, err = true, nil
	}
	d.Summary = summary.Lines()
	return d, err
}

// beginning returns the last offset of the log's first batch, the earliest state that can be compared.
func beginning(m *metadata.Log) (kafka.Offset, error) {
	for v, err := range m.Batches(0, metadata.EndOfLog) {
		if err != nil {
			return 0, err
		}
		return v.LastOffset(), nil
	}
	return 0, errors.New("the metadata log is empty")
}

func showDifference(v *web.Request, d difference) markup.Part {
	var lines [][]markup.Part
	for _, line := range d.Summary {
		lines = append(lines, []markup.Part{markup.Text(line.Text), markup.El("span", markup.Class("mono quiet"), markup.Text(line.Path))})
	}
	var truncated markup.Part
	if d.SummaryTruncated {
		truncated = widget.Warning("Only the first " + widget.Grouped(shownDifferences).String() + " differences are listed. " +
			"Compare a narrower path to see the rest.")
	}
	query := v.URL.Query()
	return markup.Parts{
		quorumViews(v),
		markup.El("form", widget.Field(query, "Before", "before", "@-1h"), widget.Field(query, "After", "after", "now"),
			widget.Field(query, "Path", "node", "/configs"), markup.El("button", markup.Text("Compare"))),
		truncated,
		widget.PagingOf(query, "").Table("Differences", "The metadata is the same at both positions.",
			[]widget.Column{{Name: "Change"}, {Name: "Path", Optional: true}}, lines),
	}
}
