package main

import (
	"cmp"
	"fmt"
	"os"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"time"

	"kvorum/integration/kit/figures"
	"kvorum/internal/testrepo"
)

const benchmarksPage, readmePage = "docs/reference/benchmarks.md", "README.md"

// The generated sections that are not in tables.
const runSection, headlinesSection = "run", "headlines"

// publish rewrites the generated sections of both pages.
func (r results) publish() error {
	var all []figures.Figure
	var finished time.Time
	for _, p := range parts {
		read, err := figures.Read(r.file(p))
		if err != nil {
			return err
		}
		all = append(all, read...)
		if info, err := os.Stat(r.file(p)); err == nil && info.ModTime().After(finished) {
			finished = info.ModTime()
		}
	}
	sections := map[string]string{runSection: fmt.Sprintf("All figures are from one run of `make bench` on %s, at commit %s, built with %s.\nThe machine: %s.\n",
		finished.UTC().Format(time.DateOnly), r.commit, runtime.Version(), describeMachine())}
	for _, t := range tables {
		cells := slices.DeleteFunc(slices.Clone(all), func(f figures.Figure) bool { return !strings.HasPrefix(f.Test, t.test) })
		if len(cells) == 0 {
			return fmt.Errorf("%s has no figures of %s; remove the file of its part and run again", r.dir, t.test)
		}
		sections[t.name] = markdown(cells)
	}
	if err := rewrite(benchmarksPage, sections); err != nil {
		return err
	}
	page, err := os.ReadFile(testrepo.Path(benchmarksPage))
	if err != nil {
		return err
	}
	summary, err := headlineTable(string(page))
	if err != nil {
		return err
	}
	return rewrite(readmePage, map[string]string{headlinesSection: summary})
}

func describeMachine() string {
	cpus, _ := os.ReadFile("/proc/cpuinfo")
	model := "unknown model"
	if match := regexp.MustCompile(`model name\s*: (.*)`).FindSubmatch(cpus); match != nil {
		model = string(match[1])
	}
	return fmt.Sprintf("%s/%s with %d cores (%s)", runtime.GOOS, runtime.GOARCH, runtime.NumCPU(), model)
}

// markdown formats figures as a table, with rows and columns in the order of their first figure. A comparison also has a column of ratios.
func markdown(all []figures.Figure) string {
	var rows, remarks []string
	var columns []figures.Column
	cells := map[string]map[figures.Column]figures.Figure{}
	withRatio := false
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
		withRatio = withRatio || f.Column == figures.Apache && f.Number > 0
	}
	lines := [][]string{{""}}
	for _, c := range columns {
		lines[0] = append(lines[0], string(c))
	}
	if withRatio {
		lines[0] = append(lines[0], "Ratio")
	}
	for _, row := range rows {
		line := []string{row}
		for _, c := range columns {
			line = append(line, cmp.Or(cells[row][c].Text, "-"))
		}
		if withRatio {
			line = append(line, ratio(cells[row][figures.Kvorum].Number, cells[row][figures.Apache].Number))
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

// headlineTable returns the README's table. It takes the medians from the benchmarks page, so that a test can compare the two pages.
func headlineTable(page string) (string, error) {
	lines := [][]string{{"", string(figures.Kvorum), string(figures.Apache)}}
	for _, h := range headlines {
		const median = ` ([^|(]+?)(?: \([^|]*\))? \|`
		match := regexp.MustCompile(`(?m)^\| ` + regexp.QuoteMeta(h.row) + ` \|` + median + median).FindStringSubmatch(page)
		if match == nil {
			return "", fmt.Errorf("%s has no row %q, which the README repeats", benchmarksPage, h.row)
		}
		lines = append(lines, []string{h.title, match[1], match[2]})
	}
	return formatTable(lines), nil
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
