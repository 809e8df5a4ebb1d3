package admin_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"kvorum/admin/offsets"
)

func TestParseSpan(t *testing.T) {
	now := time.UnixMilli(1_000_000_000_000)
	for text, want := range map[string]string{
		"start":                      "{{0 0} <nil>}",
		"end":                        "{{1 0} <nil>}",
		"7":                          "{{2 7} <nil>}",
		"+7":                         "{{0 7} <nil>}",
		"-7":                         "{{1 7} <nil>}",
		"@5":                         "{{3 5} <nil>}",
		"@-1h":                       "{{3 999996400000} <nil>}",
		"@2001-09-09":                "{{3 999993600000} <nil>}",
		"@2001-09-09T01:46:40Z":      "{{3 1000000000000} <nil>}",
		"@2001-09-09T01:46":          "{{3 999999960000} <nil>}",
		":@253402300799000":          "{{0 0} {3 253402300799000}}",
		":@32503680000000":           "{{0 0} {3 32503680000000}}",
		":@17000000000000":           "out of range",
		":end":                       "{{0 0} {1 0}}",
		"5:-1":                       "{{2 5} {1 1}}",
		"@2001-09-09T01:46:@-1m":     "{{3 999999960000} {3 999999940000}}",
		"@2001-09-09T01:46:40Z:end":  "{{3 1000000000000} {1 0}}",
		"soon":                       "invalid offset",
		"5:":                         "invalid offset",
		"":                           "invalid offset",
		"@soon":                      "invalid time",
		"99999999999999999999999999": "invalid offset",
	} {
		span, err := offsets.ParseSpan(text, now)
		got := fmt.Sprintf("{%v <nil>}", span.From)
		if span.To != nil {
			got = fmt.Sprintf("{%v %v}", span.From, *span.To)
		}
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) {
			t.Errorf("ParseSpan(%q) = %s, want %s", text, got, want)
		}
	}
}

func TestRelativeTimesAcceptDaysAndWeeks(t *testing.T) {
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	for text, ago := range map[string]time.Duration{
		"-1d": 24 * time.Hour, "-2w": 336 * time.Hour, "-1.5d": 36 * time.Hour, "-1w1d30m": 192*time.Hour + 30*time.Minute, "-90m": 90 * time.Minute,
		"-5000w": now.Sub(time.UnixMilli(0)),
	} {
		if got, err := offsets.ParseTimestamp(text, now); err != nil || got != now.Add(-ago).UnixMilli() {
			t.Errorf("ParseTimestamp(%q) = %d, %v; want %v before now", text, got, err, ago)
		}
	}
	for _, text := range []string{"-d", "-1.2.3d", "-1day", "1d", "-99999999999w"} {
		if got, err := offsets.ParseTimestamp(text, now); err == nil {
			t.Errorf("ParseTimestamp(%q) = %d, want an error", text, got)
		}
	}
}
