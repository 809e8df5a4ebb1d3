package console

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin"
)

// TestLargeRecords checks that a page of large records is limited in size, so that it cannot exhaust the node's memory.
func TestLargeRecords(t *testing.T) {
	c, s := open(t)
	client, err := kgo.NewClient(kgo.SeedBrokers(c.options.Access.Brokers...), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	value := bytes.Repeat([]byte("x"), 900_000)
	const want = maxPageBytes/900_000 + 1
	for range want + 3 {
		if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Partition: 1, Value: value}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	status, text := get(t, s, "/api/v1/topics/orders/records?partition=1&from=start", c.Token())
	var records []admin.Record
	if err := json.Unmarshal([]byte(text), &records); err != nil || status != http.StatusOK || len(records) != want {
		t.Errorf("%d: %d records, want %d: %v", status, len(records), want, err)
	}
}

// TestTruncatedSearchShowsNote checks that a partial result is not presented as complete.
func TestTruncatedSearchShowsNote(t *testing.T) {
	v := &pageRequest{Request: httptest.NewRequest(http.MethodGet, "/topics/orders/records", nil), options: &Options{}}
	for _, c := range []struct {
		before, matching int // records already scanned; matching records added afterwards
		want             string
	}{{0, 1, ""}, {maxScanned - 1, 1, "stopped after 100000 records"}, {0, shownRecords, "The page is full"}} {
		f := &searchResult{text: "x", scanned: c.before}
		for range c.matching {
			f.add(admin.Record{Value: new("axe")})
		}
		if page := renderHTML(showRecords(v, f)); !strings.Contains(page, c.want) || strings.Contains(page, "may be more") != (c.want != "") {
			t.Errorf("%d of %d: %s, want %q", c.matching, f.scanned, page, c.want)
		}
	}
}

// TestNullDiffersFromTextNull matters because some applications produce the text null when they mean to write a tombstone.
func TestNullDiffersFromTextNull(t *testing.T) {
	if none, text, empty := displayValue(nil, nil), displayValue(new("null"), nil), displayValue(new(""), nil); none != "(null)" || text != "null" || empty != "" {
		t.Errorf("%q %q %q", none, text, empty)
	}
}
