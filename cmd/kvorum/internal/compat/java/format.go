package java

import (
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"
	"unicode/utf8"

	"kvorum/cmd/kvorum/internal/output"
)

// Float formats a number as Java's toString does, such as 1.0 or 1.0E10.
func Float(f float64, bits int) string {
	if a := math.Abs(f); a == 0 || a >= 1e-3 && a < 1e7 {
		text := strconv.FormatFloat(f, 'f', -1, bits)
		if !strings.Contains(text, ".") {
			text += ".0"
		}
		return text
	}
	text := strconv.FormatFloat(f, 'E', -1, bits)
	mantissa, exponent, ok := strings.Cut(text, "E")
	if !ok {
		return strings.TrimPrefix(strings.Replace(text, "Inf", "Infinity", 1), "+") // also handles NaN
	}
	if !strings.Contains(mantissa, ".") {
		mantissa += ".0"
	}
	n, _ := strconv.Atoi(exponent)
	return mantissa + "E" + strconv.Itoa(n)
}

// WriteTable prints rows as ToolsUtils.prettyPrintTable does: each column is padded and followed by a tab.
func WriteTable(to io.Writer, rows [][]string) error {
	widths := make([]int, len(rows[0]))
	for _, row := range rows {
		for i, cell := range output.EscapeAll(row) {
			widths[i] = max(widths[i], utf8.RuneCountInString(cell))
		}
	}
	for _, row := range rows {
		var line strings.Builder
		for i, cell := range output.EscapeAll(row) {
			output.Fprintf(&line, "%-*s\t", widths[i], cell)
		}
		if _, err := output.Fprintln(to, output.Preformatted(line.String())); err != nil {
			return err
		}
	}
	return nil
}

// JoinIDs formats IDs as a comma-separated list.
func JoinIDs(ids []int32) string {
	return strings.ReplaceAll(strings.Trim(fmt.Sprint(ids), "[]"), " ", ",")
}

// OrEmpty returns the value of a nullable string, or "" for null.
func OrEmpty(text *string) string {
	if text == nil {
		return ""
	}
	return *text
}
