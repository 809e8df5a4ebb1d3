package widget

import (
	"strconv"
	"strings"
	"time"

	"kvorum/console/markup"
)

// Quantity is a formatted number. A table sorts it by its value rather than by its text.
type Quantity struct {
	markup.Text
	Value int64
}

// String returns the formatted number.
func (q Quantity) String() string { return string(q.Text) }

// unknown stands for a value that is not available. It sorts below every known value.
var unknown = Quantity{"-", -1}

// Grouped formats a number with thousands separators: 1,234,567.
func Grouped[N ~int | ~int32 | ~int64](n N) Quantity {
	digits, negative := strings.CutPrefix(strconv.FormatInt(int64(n), 10), "-")
	for i := len(digits) - 3; i > 0; i -= 3 {
		digits = digits[:i] + "," + digits[i:]
	}
	if negative {
		digits = "-" + digits
	}
	return Quantity{markup.Text(digits), int64(n)}
}

// NumberOrDash formats an offset or a count, or a dash if it is negative (unknown).
func NumberOrDash(n int64) Quantity {
	if n < 0 {
		return unknown
	}
	return Grouped(n)
}

// Size formats a number of bytes, or a dash if it is negative (unknown). It uses binary units, because Kafka's default sizes are powers of two.
func Size(bytes int64) Quantity {
	switch {
	case bytes < 0:
		return unknown
	case bytes < 1024:
		return Quantity{markup.Number(bytes) + " B", bytes}
	}
	const units = "KMGTPE"
	f, unit := float64(bytes)/1024, 0
	for f >= 1023.95 { // A larger value would be rounded to 1024.0.
		f, unit = f/1024, unit+1
	}
	return Quantity{markup.Text(strings.TrimSuffix(strconv.FormatFloat(f, 'f', 1, 64), ".0") + " " + units[unit:unit+1] + "iB"), bytes}
}

// durationUnits lists the units of Duration, largest first.
var durationUnits = []struct {
	name string
	ms   int64
}{{"d", 86_400_000}, {"h", 3_600_000}, {"min", 60_000}, {"s", 1000}, {"ms", 1}}

// Duration formats milliseconds in the largest unit that fits and the next one, such as "7 d" or "1 h 30 min". A negative duration is unknown.
func Duration(ms int64) Quantity {
	if ms < 0 {
		return unknown
	}
	i := 0
	for i < len(durationUnits)-1 && ms < durationUnits[i].ms {
		i++
	}
	text := Grouped(ms/durationUnits[i].ms).String() + " " + durationUnits[i].name
	if rest := ms % durationUnits[i].ms; rest > 0 && rest >= durationUnits[i+1].ms {
		text += " " + Grouped(rest/durationUnits[i+1].ms).String() + " " + durationUnits[i+1].name
	}
	return Quantity{markup.Text(text), ms}
}

// Time formats a Unix time in milliseconds, in UTC.
func Time(ms int64) string { return time.UnixMilli(ms).UTC().Format("2006-01-02 15:04:05.000") }

// OrDash returns text, or a dash if text is empty.
func OrDash(text string) markup.Text {
	if text == "" {
		return "-"
	}
	return markup.Text(text)
}
