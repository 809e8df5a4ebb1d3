package console

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"

	"kvorum/admin"
	"kvorum/console/markup"
	"kvorum/console/widget"
)

var recordRoutes = routes{
	pages: []*page{
		pageOf(page{pattern: "/topics/{topic}/records", api: "/topics/{topic}/records", under: "Topics", title: recordsOf,
			requires: readTopic, ifDenied: showProduceOnly}, loadRecords, showRecords),
	},
	actions: []*action{
		{"/topics/{topic}/produce", "Topics", planProduce},
	},
}

const (
	// shownRecords is the maximum number of records on a page, and maxScanned is the maximum number that a search reads.
	shownRecords, maxScanned = 100, 100_000
	// maxPageBytes ends a page early once its keys and values reach this size, because memory holds several copies of them.
	maxPageBytes = 16 << 20
	// shownBytes is how much of a key or value a page shows. The JSON API returns all of it.
	shownBytes = 4096
)

// defaultFrom is the start position if ?from= is not set.
const defaultFrom = "-20"

// searchResult holds the records that contain the search text. It is encoded as a JSON array.
type searchResult struct {
	records       []admin.Record
	text          string
	size, scanned int // bytes of matching keys and values; number of records scanned
}

// MarshalJSON implements json.Marshaler.
func (f *searchResult) MarshalJSON() ([]byte, error) { return json.Marshal(f.records) }

// add scans a record and keeps it if it matches. It reports whether the page can hold more.
func (f *searchResult) add(r admin.Record) (more bool) {
	f.scanned++
	if containsText(r.Key, r.KeyBase64, f.text) || containsText(r.Value, r.ValueBase64, f.text) {
		f.records = append(f.records, r)
		f.size += sizeOf(r.Key, r.KeyBase64) + sizeOf(r.Value, r.ValueBase64)
	}
	return !f.full()
}

func (f *searchResult) full() bool { return len(f.records) >= shownRecords || f.size >= maxPageBytes }

// truncationNote renders a note that there may be more records, if the scan stopped early.
func (f *searchResult) truncationNote() markup.Part {
	why := "The page is full, and there may be more records. Select a partition, or start at a later offset."
	switch {
	case len(f.records) == 0 || !f.full() && f.scanned < maxScanned: // The empty table has its own message.
		return nil
	case !f.full():
		why = fmt.Sprintf("The search stopped after %d records, and there may be more matches. Select a partition, or start at another offset.", maxScanned)
	}
	return markup.El("p", markup.Class("quiet"), markup.Text(why))
}

// loadRecords reads the records that contain the text ?q=, starting at ?from=, from ?partition= or from all partitions.
func loadRecords(v *pageRequest) (*searchResult, error) {
	query := v.URL.Query()
	from := query.Get("from")
	if from == "" {
		from = defaultFrom
	}
	at, err := admin.ParseOffsetAt(from, time.Now())
	if err != nil {
		return nil, badRequestError{err}
	}
	end := admin.EndOfPartition
	c := &admin.Consume{Topics: []string{v.PathValue("topic")}, Span: admin.Span{From: at, To: &end}, Count: maxScanned, Decode: true}
	if text := query.Get("partition"); text != "" {
		id, err := strconv.ParseInt(text, 10, 32)
		if err != nil || id < 0 {
			return nil, badRequestError{fmt.Errorf("invalid partition %q", text)}
		}
		c.Partitions = []int32{int32(id)}
	}
	f := &searchResult{records: []admin.Record{}, text: query.Get("q")}
	return f, v.cluster.Records(v.ctx, c, f.add)
}

func containsText(text *string, bytes []byte, q string) bool {
	return text != nil && strings.Contains(*text, q) || strings.Contains(string(bytes), q)
}

func sizeOf(text *string, bytes []byte) int {
	if text != nil {
		return len(*text)
	}
	return len(bytes)
}

func showRecords(v *pageRequest, f *searchResult) markup.Part {
	var lines [][]markup.Part
	for _, r := range f.records {
		var headers []string
		for _, h := range r.Headers {
			headers = append(headers, h.Key+"="+displayValue(h.Value, h.ValueBase64))
		}
		lines = append(lines, []markup.Part{markup.Number(r.Partition), markup.Number(r.Offset),
			markup.Text(widget.Time(r.Timestamp)), decoded(displayValue(r.Key, r.KeyBase64), r.KeyProblem),
			decoded(displayValue(r.Value, r.ValueBase64), r.ValueProblem), markup.Text(strings.Join(headers, ", "))})
	}
	topic := v.PathValue("topic")
	return markup.Parts{
		topicViews(v, topic),
		markup.El("form", widget.Field(v.URL.Query(), "Contains", "q", "any text"), widget.Field(v.URL.Query(), "From", "from", defaultFrom+", start, 1000, @-1h"),
			widget.Field(v.URL.Query(), "Partition", "partition", "all"),
			markup.El("button", markup.Text("Search"))),
		produceForm(v),
		widget.Table("Records",
			fmt.Sprintf("No matching records among up to %d from this position. Select a partition, start at another offset, or change the search text.", maxScanned),
			append(widget.NumberColumns("Partition", "Offset"), widget.TextColumns("Time (UTC)", "Key", "Value", "Headers")...), lines),
		f.truncationNote(),
	}
}

// showProduceOnly renders the records page for a user who cannot read the topic but may be allowed to write to it.
func showProduceOnly(v *pageRequest) markup.Part {
	var confirmation markup.Part
	if v.URL.Query().Has("produced") {
		confirmation = widget.State(widget.Badge("good", "done"), markup.Text("The record was produced."))
	}
	return markup.Parts{topicViews(v, v.PathValue("topic")), confirmation, produceForm(v)}
}

// decoded renders a key or value, followed by the error if schema decoding failed.
func decoded(text, problem string) markup.Part {
	if problem == "" {
		return markup.El("pre", markup.Text(text))
	}
	return markup.Parts{markup.El("pre", markup.Text(text)), markup.El("small", markup.Text("not decoded: "+problem))}
}

// displayValue formats a key or value: text as is, and binary data in hexadecimal. A null is shown as (null), to distinguish it from the text null.
func displayValue(text *string, bytes []byte) string {
	switch {
	case text == nil && bytes == nil:
		return "(null)"
	case text == nil:
		if len(bytes) > shownBytes/2 {
			return hex.EncodeToString(bytes[:shownBytes/2]) + fmt.Sprintf(" … (%d bytes)", len(bytes))
		}
		return hex.EncodeToString(bytes)
	case len(*text) > shownBytes:
		return strings.ToValidUTF8((*text)[:shownBytes], "") + fmt.Sprintf(" … (%d bytes)", len(*text))
	}
	return *text
}

func recordsOf(v *pageRequest) string { return "Records in " + v.PathValue("topic") }
