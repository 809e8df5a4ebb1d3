package recordview

import (
	"fmt"
	"strings"

	"kvorum/console/browse"
	"kvorum/console/markup"
	"kvorum/console/widget"
)

// shownProblems is the number of problems that a report lists outside of its table.
const shownProblems = 5

// Report renders what a scan has covered and what it has not. running specifies that the scan continues.
func (r *Request) Report(report *browse.Report, running bool) markup.Part {
	var warnings markup.Parts
	for _, text := range r.warnings(report) {
		warnings = append(warnings, markup.El("p", markup.Class("warning"), markup.Text(text)))
	}
	if !r.Filtered() {
		return markup.El("div", markup.Class("report"), pageSummary(report), warnings)
	}
	var progress, next markup.Part
	if running && report.State == browse.Scanning {
		progress = markup.El("progress", markup.A("aria-label", "Offsets scanned"), markup.A("value", fmt.Sprint(report.Covered)),
			markup.A("max", fmt.Sprint(max(report.Covered+report.Remaining, 1))))
	}
	if report.Remaining > 0 || unavailable(report) {
		address := r.anchored("", "before", report.Older.String())
		if r.Forward {
			address = r.anchored("", "after", report.Newer.String())
		}
		next = markup.El("a", markup.Class("button small continue"), markup.A("rel", "noreferrer"), markup.Local("href", address), markup.Text("Continue search"))
	}
	return markup.El("div", markup.Class("report card"),
		markup.El("p", markup.Class("summary"), outcome(report, running), markup.Text(r.searchSummary(report)+" "), next), progress, warnings,
		widget.Collapsible("Scanned offsets by partition", coverageTable(report)))
}

func pageSummary(report *browse.Report) markup.Part {
	switch {
	case report.State == browse.Scanning:
		return widget.Warning("The cluster did not return a full page in time. Records on the next page may be out of order with these records.")
	case report.Matches > 0:
		return nil
	case report.Complete && report.Behind+report.Withheld == 0:
		return widget.Empty("The selected partitions contain no records.")
	}
	return widget.Empty("No records were found from this position.")
}

func outcome(report *browse.Report, running bool) markup.Part {
	switch {
	case report.State == browse.Scanning && running:
		return widget.Badge("lead", "Searching")
	case report.State == browse.Scanning:
		return widget.Badge("warn", "Stopped")
	case report.State == browse.PageFull:
		return widget.Badge("lead", "Page full")
	case !report.Complete || report.Undecoded > 0:
		return widget.Badge("warn", "Incomplete")
	case report.Behind+report.Withheld > 0:
		return widget.Badge("good", "Finished")
	}
	return widget.Badge("good", "Complete")
}

func (r *Request) searchSummary(report *browse.Report) string {
	text := fmt.Sprintf("Found %s in %s (%s) of %s.", counted(report.Matches, "match", "matches"), counted(report.Records, "record", "records"),
		widget.Size(report.Bytes), counted(int64(len(report.Partitions)), "partition", "partitions"))
	ahead, behind := "older", "newer"
	if r.Forward {
		ahead, behind = behind, ahead
	}
	if report.Remaining > 0 {
		text += fmt.Sprintf(" Not scanned yet: %s.", counted(report.Remaining, ahead+" offset", ahead+" offsets"))
	}
	if report.Behind > 0 {
		text += fmt.Sprintf(" Outside this scan: %s.", counted(report.Behind, behind+" offset", behind+" offsets"))
	}
	return text
}

// warnings returns the reasons why records may be missing from the covered offsets.
func (r *Request) warnings(report *browse.Report) (all []string) {
	for _, c := range report.Partitions {
		for _, text := range problems(c) {
			all = append(all, fmt.Sprintf("Partition %d: %s.", c.Partition, text))
		}
	}
	if len(all) > shownProblems {
		all = append(all[:shownProblems], counted(int64(len(all)-shownProblems), "more range was", "more ranges were")+" not read.")
	}
	if report.Undecoded > 0 {
		all = append(all, fmt.Sprintf("Schema decoding failed for %s. The search tested their encoded bytes, so it may have missed matches.",
			counted(report.Undecoded, "record", "records")))
	}
	if report.Withheld > 0 {
		all = append(all, fmt.Sprintf("Not read: %s after the start of an open transaction. Clear “Committed only” to include uncommitted records.",
			counted(report.Withheld, "offset", "offsets")))
	}
	return all
}

// Omissions describes the existing records that a scan could not read, for an error message.
func Omissions(report *browse.Report) string {
	for _, c := range report.Partitions {
		var unreadable []browse.Gap
		for _, g := range c.Gaps {
			if !g.Deleted {
				unreadable = append(unreadable, g)
			}
		}
		if c.Gaps = unreadable; len(problems(c)) > 0 {
			return fmt.Sprintf("partition %d: %s", c.Partition, problems(c)[0])
		}
	}
	return ""
}

func problems(c browse.Coverage) (all []string) {
	switch why := strings.TrimSuffix(c.Error, "."); {
	case why == "":
	case c.From == c.To:
		all = append(all, "not read ("+why+")")
	default:
		all = append(all, "not read to its end ("+why+")")
	}
	for _, g := range c.Gaps {
		all = append(all, fmt.Sprintf("offsets %s were not read: %s", offsetRange(g.From, g.To), g.Reason))
	}
	return all
}

func coverageTable(report *browse.Report) markup.Part {
	var rows [][]markup.Part
	for _, c := range report.Partitions {
		var skipped []string
		for _, part := range [][2]int64{{c.Start, min(c.From, c.End)}, {max(c.To, c.Start), c.End}} {
			if c.Start >= 0 && part[0] < part[1] {
				skipped = append(skipped, offsetRange(part[0], part[1]))
			}
		}
		rows = append(rows, []markup.Part{markup.Number(c.Partition), widget.Grouped(c.Records), widget.Size(c.Bytes), markup.Text(offsetRange(c.From, c.To)),
			widget.OrDash(strings.Join(append(skipped, problems(c)...), "; "))})
	}
	columns := append(widget.NumberColumns("Partition", "Records", "Size"), widget.TextColumns("Scanned offsets", "Not scanned")...)
	return markup.Parts{widget.Table("Coverage", "", columns, rows), widget.Notice("Offsets can outnumber records because of compaction, transaction " +
		"markers and omitted aborted records. Records written after the scan started are not included.")}
}

// offsetRange formats [from, to) with an inclusive end, so that both numbers are offsets in the range.
func offsetRange(from, to int64) string {
	if from >= to {
		return "none"
	}
	return fmt.Sprintf("%d to %d", from, to-1)
}

func counted(n int64, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return widget.Grouped(n).String() + " " + many
}
