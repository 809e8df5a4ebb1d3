// Package printed normalizes the output of Apache Kafka's tools so that it can be compared across runs and clusters. It replaces values that differ
// between runs, such as IDs, ports, epochs, metadata log offsets and times, with placeholders.
package printed

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// replacement is a pattern that differs between runs, and its placeholder.
type replacement struct {
	what *regexp.Regexp
	with string
}

// replacements are applied in this order.
var replacements = []replacement{
	{regexp.MustCompile(`127\.0\.0\.1:\d+`), "<address>"},
	{regexp.MustCompile(`(LeaderEpoch|HighWatermark|MaxFollowerLag|MaxFollowerLagTimeMs):(\s+)-?\d+`), "$1: <n>"},
	{regexp.MustCompile(`LeaderId:\s+[123]\b`), "LeaderId: <controller>"},
	{regexp.MustCompile(`\bEpoch: \d+`), "Epoch: <n>"},
	// A standalone word of 22 URL-safe base64 characters is Kafka's text form of a UUID.
	{regexp.MustCompile(`(^|[^A-Za-z0-9_-])[A-Za-z0-9_][A-Za-z0-9_-]{21}($|[^A-Za-z0-9_-])`), "$1<id>$2"},
	{regexp.MustCompile(`Local controller [123]\b`), "Local controller <controller>"},
	// Stack traces differ between releases.
	{regexp.MustCompile(`(?m)^\s+(at .*|\.\.\. \d+ more)\n?`), ""},
	{regexp.MustCompile(`"[^"]*/data"`), `"<path>"`},
	// These options come from a Java Set, whose order differs between processes.
	{regexp.MustCompile(`\[\[bootstrap-server\], \[config\]\]`), "[[config], [bootstrap-server]]"},
	{regexp.MustCompile(`(?m)[ \t]+$`), ""},
}

// unordered matches lists whose order is arbitrary: the ISR, which a broker proposes in any order, and the quorum's observers.
var unordered = []struct {
	list, separator *regexp.Regexp
	join            string
}{
	{regexp.MustCompile(`Isr: [\d,]+`), regexp.MustCompile(`,`), ","},
	{regexp.MustCompile(`CurrentObservers: +\[.*\]`), regexp.MustCompile(`, (?:\{)`), ", {"},
}

// valid matches a list of words from a Java Set, whose order differs between processes.
var valid = regexp.MustCompile(`Valid (?:states|types) are: [A-Za-z, ]+[A-Za-z]`)

// Normalize replaces the parts of a tool's output that differ between runs.
func Normalize(text string) string {
	for _, u := range unordered {
		text = u.list.ReplaceAllStringFunc(text, func(list string) string {
			open := strings.IndexAny(list, "0123456789{")
			if open < 0 {
				return list // empty list
			}
			head, body, tail := list[:open], list[open:], ""
			if strings.HasSuffix(body, "]") {
				head, body, tail = head+"{", body[1:len(body)-1], "]"
			}
			items := u.separator.Split(body, -1)
			slices.Sort(items)
			return head + strings.Join(items, u.join) + tail
		})
	}
	text = valid.ReplaceAllStringFunc(text, func(list string) string {
		head, words, _ := strings.Cut(list, ": ")
		items := strings.Split(words, ", ")
		slices.Sort(items)
		return head + ": " + strings.Join(items, ", ")
	})
	for _, r := range replacements {
		text = r.what.ReplaceAllString(text, r.with)
	}
	return text
}

// voterRow matches a row of the metadata-quorum replication table. The leader, offsets and times vary between runs.
var voterRow = regexp.MustCompile(`^\d+ \S+ -?\d+ -?\d+ -?\d+ -?\d+ (\w+)$`)

// Replication normalizes the table of `metadata-quorum describe --replication`. It separates columns with one space, replaces numbers with
// placeholders and sorts the rows.
func Replication(table string) string {
	lines := strings.Split(strings.TrimSpace(table), "\n")
	for i, line := range lines {
		line = strings.Join(strings.Fields(line), " ")
		if m := voterRow.FindStringSubmatch(line); m != nil {
			id, _, _ := strings.Cut(line, " ")
			if m[1] != "Observer" {
				id = "<controller>"
			}
			line = id + " <id> <offset> <lag> <time> <time> " + m[1]
		}
		lines[i] = line
	}
	slices.Sort(lines[1:])
	return strings.Join(lines, "\n") + "\n"
}

// Sorted sorts the lines of an output whose order is arbitrary.
func Sorted(text string) string {
	lines := strings.Split(strings.TrimRight(text, "\n"), "\n")
	slices.Sort(lines)
	return strings.Join(lines, "\n") + "\n"
}

// Resources normalizes the output of the acls tool. It sorts the resources and their ACLs, and removes whitespace, which differs between releases.
// After adding ACLs, the tool lists the ACLs that a broker knows. With Apache Kafka controllers, that list may not include the new ACLs yet, so it is
// omitted.
func Resources(text string) string {
	var blocks []string
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		switch {
		case line == "":
		case strings.HasPrefix(line, "(") && len(blocks) > 0:
			blocks[len(blocks)-1] += "\n " + line
		default:
			blocks = append(blocks, line)
		}
	}
	if strings.HasPrefix(text, "Adding ") {
		blocks = slices.DeleteFunc(blocks, func(b string) bool { return strings.HasPrefix(b, "Current ") })
	}
	for i, b := range blocks {
		head, entries, _ := strings.Cut(b, "\n")
		lines := strings.Split(entries, "\n")
		slices.Sort(lines)
		blocks[i] = strings.TrimSuffix(head+"\n"+strings.Join(lines, "\n"), "\n")
	}
	slices.Sort(blocks)
	return strings.Join(blocks, "\n") + "\n"
}

// Difference returns the section name, which is the first line of got, followed by the lines that appear in only one of the two texts.
func Difference(want, got string) string {
	w, g := strings.Split(want, "\n"), strings.Split(got, "\n")
	var out strings.Builder
	fmt.Fprintln(&out, g[0])
	for _, line := range w {
		if !slices.Contains(g, line) {
			fmt.Fprintln(&out, "-", line)
		}
	}
	for _, line := range g {
		if !slices.Contains(w, line) {
			fmt.Fprintln(&out, "+", line)
		}
	}
	if strings.Count(out.String(), "\n") == 1 {
		fmt.Fprintf(&out, "the lines differ only in order or count: want\n%s\ngot\n%s\n", want, got)
	}
	return out.String()
}
