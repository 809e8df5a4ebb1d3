package recordview

import (
	"net/url"
	"strings"
	"testing"
	"time"

	"kvorum/console/browse"
	"kvorum/console/markup"
)

// TestNullDiffersFromTextNull matters because some applications produce the text null when they mean to write a tombstone.
func TestNullDiffersFromTextNull(t *testing.T) {
	if none, text, empty := preview(nil, nil, 9), preview(new("null"), nil, 9), preview(new(""), nil, 9); none != "(null)" || text != "null" || empty != "" {
		t.Errorf("%q %q %q", none, text, empty)
	}
}

func TestJSONTreeShowsTokensAsWritten(t *testing.T) {
	got := markup.PlainText(jsonTree(` {"z" : 12345678901234567890123, "\u00e9\"" :[1.10, -0, 1e400, null, {}], "z":"<b>", "":[]} `))
	const want = `{ 4 fields }"z": 12345678901234567890123"\u00e9\"": [ 5 items ]1.10-01e400null{}]"z": "<b>""": []}`
	if got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	for _, text := range []string{"", "42", `"a"`, `{"a":1`, `{} {}`, strings.Repeat("[", 1<<20)} {
		if jsonTree(text) != nil {
			t.Errorf("%.20q is formatted", text)
		}
	}
}

func TestJSONTreeIsBounded(t *testing.T) {
	for want, text := range map[string]string{
		"more are in the download": "[" + strings.Repeat("1,", 200_000) + "1]",
		"in total":                 strings.Repeat("[", 9000) + strings.Repeat("]", 9000),
		"KiB in total":             "[" + strings.Repeat(`"`+strings.Repeat("x", 10_000)+`",`, 100) + "1]",
	} {
		if html := string(markup.Inner("", jsonTree(text))); !strings.Contains(html, want) || len(html) > 2*maxTreeBytes {
			t.Errorf("%.20s: %d bytes, want fewer and %q", text, len(html), want)
		}
	}
}

// TestReportNeverOverstates checks that only a search of every record is called complete.
func TestReportNeverOverstates(t *testing.T) {
	r, err := Parse("orders", url.Values{"q": {"x"}}, time.Time{})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		report browse.Report
		want   []string
	}{
		{browse.Report{State: browse.Finished, Complete: true}, []string{"Complete", "Found 0 matches"}},
		{browse.Report{State: browse.Scanning, Remaining: 1200}, []string{"Stopped", "Not scanned yet: 1,200 older offsets", "Continue search"}},
		{browse.Report{State: browse.Finished, Complete: true, Behind: 7}, []string{"Finished", "Outside this scan: 7 newer offsets"}},
		{browse.Report{State: browse.Finished, Complete: true, Withheld: 2}, []string{"Finished", "2 offsets after the start of an open transaction"}},
		{browse.Report{State: browse.Finished, Complete: true, Counts: browse.Counts{Undecoded: 3}}, []string{"Incomplete", "failed for 3 records"}},
		{browse.Report{State: browse.Finished, Partitions: []browse.Coverage{{Partition: 4, Error: "offline"}}},
			[]string{"Incomplete", "Partition 4: not read (offline)", "Continue search"}},
		{browse.Report{State: browse.Finished, Partitions: []browse.Coverage{{To: 9, End: 9, Gaps: []browse.Gap{{From: 2, To: 5, Reason: "corrupt"}}}}},
			[]string{"Incomplete", "offsets 2 to 4 were not read: corrupt", "0 to 8"}},
	} {
		text := markup.PlainText(r.Report(&c.report, false))
		for i, want := range c.want {
			if !strings.Contains(text, want) || i == 0 && !strings.HasPrefix(text, want) {
				t.Errorf("%+v: %q lacks %q", c.report, text, want)
			}
		}
	}
}
