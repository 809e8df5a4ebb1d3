package client

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvorum/admin/clients"
	"kvorum/cmd/kvorum/internal/output"
)

// activityHeader holds the headings of activityCells.
var activityHeader = []string{"REQUESTS", "IN", "OUT", "AVG LATENCY", "MAX LATENCY", "ERRORS", "THROTTLED"}

func activityCells(a clients.Activity) []string {
	mean, highest := "-", "-"
	if a.Requests > 0 {
		mean, highest = duration(a.MeanLatency()), duration(a.MaxLatency())
	}
	return []string{
		output.Decimal(a.Requests), output.Bytes(a.BytesIn), output.Bytes(a.BytesOut), mean, highest, output.Decimal(a.Failed), duration(a.Throttle()),
	}
}

// duration formats a latency or a throttle time with a precision that suits its magnitude.
func duration(d time.Duration) string {
	switch {
	case d == 0:
		return "0"
	case d < 10*time.Millisecond:
		return strconv.FormatFloat(d.Seconds()*1000, 'f', 2, 64) + "ms"
	case d < time.Second:
		return d.Round(time.Millisecond).String()
	}
	return d.Round(100 * time.Millisecond).String()
}

// ago formats the time from t to now, or returns a dash if t is zero. A broker's clock may be ahead of the local one.
func ago(t, now time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return max(now.Sub(t), 0).Round(time.Second).String() + " ago"
}

func principal(id clients.Identity) string {
	if id.Principal == "" {
		return "(unauthenticated)"
	}
	return id.Principal
}

// maxNameWidth keeps one long name from widening every row of a table. The client IDs of Kafka Streams usually fit.
const maxNameWidth = 120

func abbreviate(name string) string {
	if runes := []rune(name); len(runes) > maxNameWidth {
		return string(runes[:maxNameWidth]) + "..."
	}
	return output.OrDash(name)
}

// pairs formats attributes as KEY=VALUE, sorted by key.
func pairs(attributes map[string]string) string {
	var all []string
	for _, key := range slices.Sorted(maps.Keys(attributes)) {
		all = append(all, key+"="+attributes[key])
	}
	return output.OrDash(strings.Join(all, ","))
}

// pushedMillis formats a duration in milliseconds that a client has pushed, or returns a dash if it has not.
func pushedMillis(ms *float64) string {
	if ms == nil {
		return "-"
	}
	return number(*ms) + "ms"
}

// number formats a pushed value with at most three decimal places, unless it would then appear to be zero or be very long.
func number(value float64) string {
	if size := max(value, -value); size != 0 && size < 0.001 || size >= 1e18 {
		return strconv.FormatFloat(value, 'g', 3, 64)
	}
	return strings.TrimSuffix(strings.TrimRight(strconv.FormatFloat(value, 'f', 3, 64), "0"), ".")
}
