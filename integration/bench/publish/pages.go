package main

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"time"

	"kvorum/integration/kit/figures"
	"kvorum/internal/testkit/testrepo"
)

const benchmarksPage, readmePage = "docs/reference/benchmarks.md", "README.md"

// headlinesSection is the generated section of the README.
const headlinesSection = "headlines"

// publish rewrites the tables whose parts have finished, and the README's summary of all tables.
func (r results) publish() error {
	sections := map[string]string{}
	for _, t := range tables {
		section, err := r.section(t)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return err
		}
		sections[t.name] = section
	}
	if err := rewrite(benchmarksPage, sections); err != nil {
		return err
	}
	page, err := os.ReadFile(testrepo.Path(benchmarksPage))
	if err != nil {
		return err
	}
	summary, err := headlineTables(string(page))
	if err != nil {
		return err
	}
	return rewrite(readmePage, map[string]string{headlinesSection: summary})
}

// section returns a table and the origin of its figures. The error wraps fs.ErrNotExist if one of its parts has not finished.
func (r results) section(t table) (string, error) {
	var cells []figures.Figure
	var finished time.Time
	for _, p := range t.parts() {
		read, err := figures.Read(r.file(p))
		if err != nil {
			return "", err
		}
		cells = append(cells, slices.DeleteFunc(read, func(f figures.Figure) bool { return !strings.HasPrefix(f.Test, t.test) })...)
		if info, err := os.Stat(r.file(p)); err == nil && info.ModTime().After(finished) {
			finished = info.ModTime()
		}
	}
	if len(cells) == 0 {
		return "", fmt.Errorf("%s has no figures of %s; remove the file of its part and run again", r.dir, t.test)
	}
	return fmt.Sprintf("%s\nMeasured on %s at commit %s, built with %s, on %s.\n",
		markdown(cells), finished.UTC().Format(time.DateOnly), r.commit, runtime.Version(), describeMachine()), nil
}

// heading says whether the implementation of a column flushes a record before it acknowledges the record.
func heading(c figures.Column) string {
	notes := map[figures.Column]string{figures.Kvorum: ", default (fsync)", figures.Apache: ", default (no fsync)", figures.ApacheFlushed: " (fsync)"}
	return string(c) + notes[c]
}

// ratioHeading starts the heading of each column of ratios.
const ratioHeading = "Ratio"

// ratioHeadings has the columns with which kvorum is compared.
var ratioHeadings = map[figures.Column]string{figures.Apache: ratioHeading + " to default", figures.ApacheFlushed: ratioHeading + " to `flush.messages=1`"}

func describeMachine() string {
	cpus, _ := os.ReadFile("/proc/cpuinfo")
	model := "unknown model"
	if match := regexp.MustCompile(`model name\s*: (.*)`).FindSubmatch(cpus); match != nil {
		model = string(match[1])
	}
	return fmt.Sprintf("%s/%s with %d cores (%s)", runtime.GOOS, runtime.GOARCH, runtime.NumCPU(), model)
}

// markdown formats figures as a table, with rows and columns in the order of their first figure. A comparison also has columns of ratios.
func markdown(all []figures.Figure) string {
	var rows, remarks []string
	var columns []figures.Column
	cells := map[string]map[figures.Column]figures.Figure{}
	var compared []figures.Column
	for _, f := range all {
		if f.Remark {
			remarks = append(remarks, fmt.Sprintf("\n%s, %s: %s.\n", f.Column, f.Row, f.Text))
			continue
		}
		if cells[f.Row] == nil {
			rows, cells[f.Row] = append(rows, f.Row), map[figures.Column]figures.Figure{}
		}
		if !slices.Contains(columns, f.Column) {
			columns = append(columns, f.Column)
		}
		cells[f.Row][f.Column] = f
		if ratioHeadings[f.Column] != "" && f.Number > 0 && !slices.Contains(compared, f.Column) {
			compared = append(compared, f.Column)
		}
	}
	lines := [][]string{{""}}
	for _, c := range columns {
		lines[0] = append(lines[0], heading(c))
	}
	for _, c := range compared {
		lines[0] = append(lines[0], ratioHeadings[c])
	}
	for _, row := range rows {
		line := []string{row}
		for _, c := range columns {
			line = append(line, cmp.Or(cells[row][c].Text, "-"))
		}
		for _, c := range compared {
			line = append(line, ratio(cells[row][figures.Kvorum].Number, cells[row][c].Number))
		}
		lines = append(lines, line)
	}
	return formatTable(lines) + strings.Join(remarks, "")
}

// formatTable formats a header and its rows.
func formatTable(lines [][]string) string {
	var b strings.Builder
	for i, line := range lines {
		fmt.Fprintf(&b, "| %s |\n", strings.TrimSpace(strings.Join(line, " | ")))
		if i == 0 {
			fmt.Fprintf(&b, "|%s\n", strings.Repeat("---|", len(line)))
		}
	}
	return b.String()
}

// ratio formats the ratio of two figures, with 1 for the smaller.
func ratio(a, b float64) string {
	if a <= 0 || b <= 0 {
		return "-"
	}
	factor := max(a/b, b/a)
	text := fmt.Sprintf("%.1f", factor)
	if factor >= 10 {
		text = fmt.Sprintf("%.0f", factor)
	}
	if a > b {
		return text + " : 1"
	}
	return "1 : " + text
}

// headlineTables returns the README's tables, one for each set of column headings. It takes the headings and the medians from the benchmarks page, so
// that a figure keeps its label, and a test can compare the two pages.
func headlineTables(page string) (string, error) {
	var all [][][]string
	for _, h := range headlines {
		header, medians := findRow(page, h.row)
		if medians == nil {
			return "", fmt.Errorf("%s has no row %q, which the README repeats", benchmarksPage, h.row)
		}
		i := slices.IndexFunc(all, func(lines [][]string) bool { return slices.Equal(lines[0], header) })
		if i < 0 {
			i = len(all)
			all = append(all, [][]string{header})
		}
		all[i] = append(all[i], append([]string{h.title}, medians...))
	}
	var formatted []string
	for _, lines := range all {
		formatted = append(formatted, formatTable(lines))
	}
	return strings.Join(formatted, "\n"), nil
}

// findRow returns the medians in a row of the page and the header of its table, both without the ratios. medians is nil if the page has no such row.
func findRow(page, row string) (header, medians []string) {
	for line := range strings.Lines(page) {
		cells := strings.Split(strings.TrimSuffix(strings.TrimPrefix(strings.TrimSpace(line), "|"), " |"), " | ")
		cells[0] = strings.TrimSpace(cells[0])
		switch {
		case strings.HasPrefix(line, "| | "):
			header = slices.DeleteFunc(cells, func(cell string) bool { return strings.HasPrefix(cell, ratioHeading) })
		case cells[0] == row && len(header) > 0 && len(cells) >= len(header):
			for _, cell := range cells[1:len(header)] {
				median, _, _ := strings.Cut(cell, " (")
				medians = append(medians, median)
			}
			return header, medians
		}
	}
	return nil, nil
}

func rewrite(page string, sections map[string]string) error {
	content, err := os.ReadFile(testrepo.Path(page))
	if err != nil {
		return err
	}
	text := string(content)
	for name, section := range sections {
		if text, err = replaceSection(text, name, section); err != nil {
			return fmt.Errorf("%s: %w", page, err)
		}
	}
	fmt.Println("writing", page)
	return os.WriteFile(testrepo.Path(page), []byte(text), 0o644)
}

// replaceSection replaces the text between the markers of a generated section.
func replaceSection(page, name, section string) (string, error) {
	begin, end := "<!-- "+name+": written by make bench -->\n", "<!-- end of "+name+" -->\n"
	before, rest, _ := strings.Cut(page, begin)
	_, after, found := strings.Cut(rest, end)
	if !found {
		return "", fmt.Errorf("the markers %q and %q are missing", begin, end)
	}
	return before + begin + "\n" + section + "\n" + end + after, nil
}
