package console

import (
	"strconv"
	"strings"

	"kvorum/console/markup"
)

// state renders the status line at the top of a page. live.js has screen readers announce it when it changes.
func state(parts ...markup.Part) markup.Part {
	return markup.El("p", markup.Class("state"), markup.Parts(parts))
}

// stat is a key figure shown in a summary card.
type stat struct {
	name  string
	value markup.Part
}

func stats(all ...stat) markup.Part {
	var parts markup.Parts
	for _, f := range all {
		parts = append(parts, markup.El("div", markup.El("dt", markup.Text(f.name)), markup.El("dd", f.value)))
	}
	return markup.El("dl", markup.Class("facts"), parts)
}

// view is one of the tabs of a resource.
type view struct{ name, address string }

// views renders the tabs of a resource and marks the current one.
func views(v *pageRequest, of string, all ...view) markup.Part {
	var links markup.Parts
	for _, one := range all {
		path, _, _ := strings.Cut(one.address, "?")
		var current markup.Part
		if path == v.URL.EscapedPath() {
			current = markup.A("aria-current", "page")
		}
		links = append(links, markup.El("a", markup.Local("href", one.address), current, markup.Text(one.name)))
	}
	return markup.El("nav", markup.Class("views"), markup.A("aria-label", of), links)
}

// bar renders part as a fraction of whole. It is decorative: the caller shows the numbers next to it.
func bar(part, whole int64, kind string) markup.Part {
	width := 0.0
	if whole > 0 {
		width = 100 * float64(min(max(part, 0), whole)) / float64(whole)
	}
	return markup.El("svg", markup.Class("bar "+kind), markup.A("viewBox", "0 0 100 4"), markup.A("preserveAspectRatio", "none"), markup.A("aria-hidden", "true"),
		markup.El("rect", markup.A("width", strconv.FormatFloat(width, 'f', 1, 64)), markup.A("height", "4")))
}

// grouped formats a number with thousands separators: 1,234,567.
func grouped[N ~int | ~int32 | ~int64](n N) markup.Text {
	digits := strconv.FormatInt(int64(n), 10)
	sign := ""
	if strings.HasPrefix(digits, "-") {
		sign, digits = "-", digits[1:]
	}
	for i := len(digits) - 3; i > 0; i -= 3 {
		digits = digits[:i] + "," + digits[i:]
	}
	return markup.Text(sign + digits)
}

// prose renders text, with backquoted spans as code.
func prose(text string) markup.Part {
	var parts markup.Parts
	for i, piece := range strings.Split(text, "`") {
		if i%2 == 1 {
			parts = append(parts, markup.El("code", markup.Text(piece)))
		} else {
			parts = append(parts, markup.Text(piece))
		}
	}
	return parts
}
