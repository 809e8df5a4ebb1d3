package printable

import "unicode/utf8"

const ellipsis = "[...]"

// Shorten replaces the middle of a text that is longer than limit bytes with an ellipsis. It keeps the end, where a message states the cause or the
// remedy. It does not split characters, and the result does not share memory with a longer text.
func Shorten(s string, limit int) string {
	if len(s) <= limit {
		return s
	}
	keep := max(limit-len(ellipsis), 0) / 2
	head, tail := keep, len(s)-keep
	for head > 0 && !utf8.RuneStart(s[head]) {
		head--
	}
	for tail < len(s) && !utf8.RuneStart(s[tail]) {
		tail++
	}
	return s[:head] + ellipsis + s[tail:]
}
