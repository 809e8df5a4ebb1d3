package recordview

import (
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"

	"kvorum/admin/records"
	"kvorum/console/markup"
	"kvorum/console/widget"
)

const (
	// previewBytes is how much of a key, value or header a row shows, and previewHeaders is the number of headers that it shows.
	previewBytes, previewHeaders = 240, 4
	// detailBytes is how much of a text the details show, and dumpBytes is how much of binary data. Downloads hold all of it.
	detailBytes, dumpBytes = 64 << 10, 4 << 10
	// detailHeaders is the number of headers that the details show, and headerBytes is how much of each.
	detailHeaders, headerBytes = 200, 2 << 10
)

// Rows renders a table row for each record.
func Rows(records []records.Record) markup.Part {
	var rows markup.Parts
	for _, r := range records {
		var headers []string
		for _, h := range r.Headers[:min(len(r.Headers), previewHeaders)] {
			headers = append(headers, truncate(h.Key, previewBytes)+"="+preview(h.Value, h.ValueBase64, previewBytes))
		}
		if n := len(r.Headers) - previewHeaders; n > 0 {
			headers = append(headers, fmt.Sprintf("and %d more", n))
		}
		var headerLine markup.Part
		if headers != nil {
			headerLine = markup.El("small", markup.Text("Headers: "+strings.Join(headers, ", ")))
		}
		rows = append(rows, markup.El("tr", markup.Class("record"),
			markup.El("th", markup.A("scope", "row"),
				markup.El("a", markup.Class("open"), markup.A("rel", "noreferrer"), markup.Local("href", pathOf(&r)), markup.Text(widget.Time(r.Timestamp)))),
			markup.El("td", markup.Number(r.Partition)), markup.El("td", markup.Number(r.Offset)),
			markup.El("td", previewCell(r.Key, r.KeyBase64, r.KeyProblem)),
			markup.El("td", previewCell(r.Value, r.ValueBase64, r.ValueProblem), headerLine)))
	}
	return rows
}

func pathOf(r *records.Record) string {
	return markup.Path("topics", r.Topic, "records", strconv.Itoa(int(r.Partition)), strconv.FormatInt(r.Offset, 10))
}

func previewCell(text *string, data []byte, problem string) markup.Part {
	class := "preview"
	if text == nil {
		class += " quiet"
	}
	return markup.Parts{markup.El("div", markup.Class(class), markup.Text(preview(text, data, previewBytes))), notDecoded(problem)}
}

func notDecoded(problem string) markup.Part {
	if problem == "" {
		return nil
	}
	return markup.El("small", markup.Class("warn"), markup.Text("not decoded: "+truncate(problem, headerBytes)))
}

// preview formats a key or value: text as is, and binary data in hexadecimal. A null is shown as (null), to distinguish it from the text null.
func preview(text *string, data []byte, limit int) string {
	switch {
	case text != nil:
		return truncate(*text, limit)
	case data == nil:
		return "(null)"
	case len(data) > limit/2:
		return "0x" + hex.EncodeToString(data[:limit/2]) + ellipsis(len(data))
	}
	return "0x" + hex.EncodeToString(data)
}

func truncate(text string, limit int) string {
	if len(text) <= limit {
		return text
	}
	return strings.ToValidUTF8(text[:limit], "") + ellipsis(len(text))
}

func ellipsis(size int) string { return " … (" + widget.Size(int64(size)).String() + " in total)" }

// Detail is one record with the stored sizes of its key and value, which are -1 for null.
type Detail struct {
	records.Record
	KeyBytes   int `json:"key_bytes"`
	ValueBytes int `json:"value_bytes"`
}

// Render renders the record in full, within the limits of a page.
func (d *Detail) Render() markup.Part {
	path := pathOf(&d.Record)
	var headers markup.Parts
	for _, h := range d.Headers[:min(len(d.Headers), detailHeaders)] {
		headers = append(headers, markup.El("dt", markup.Text(truncate(h.Key, headerBytes))),
			markup.El("dd", markup.Text(preview(h.Value, h.ValueBase64, headerBytes))))
	}
	if len(headers) > 0 {
		headers = markup.Parts{markup.El("div", markup.Class("part-title"), markup.El("strong", markup.Text("Headers"))),
			markup.El("dl", markup.Class("record-headers"), headers)}
	}
	if n := len(d.Headers) - detailHeaders; n > 0 {
		headers = append(headers, widget.Notice(fmt.Sprintf("%d more headers are in the download.", n)))
	}
	return markup.El("div", markup.Class("record-detail"), markup.Local("data-json", "/api/v1"+path),
		markup.El("div", markup.Class("part-title"),
			markup.El("a", markup.Local("href", path), markup.Text(fmt.Sprintf("Partition %d, offset %d", d.Partition, d.Offset))),
			markup.El("span", markup.Class("quiet"), markup.Text(fmt.Sprintf("%s UTC (%d)", widget.Time(d.Timestamp), d.Timestamp))),
			partActions(path, "record")),
		part{"Key", d.Key, d.KeyBase64, d.KeyBytes, d.KeySchema, d.KeyProblem}.render(path),
		part{"Value", d.Value, d.ValueBase64, d.ValueBytes, d.ValueSchema, d.ValueProblem}.render(path), headers)
}

// part is a record's key or value.
type part struct {
	title           string
	text            *string
	data            []byte
	size            int
	schema, problem string
}

func (p part) render(path string) markup.Part {
	title := markup.El("strong", markup.Text(p.title))
	if p.size < 0 {
		return markup.El("div", markup.Class("part-title"), title, markup.El("span", markup.Class("quiet"), markup.Text("(null)")))
	}
	format, body := "text", markup.Part(nil)
	if p.text == nil {
		dump := hex.Dump(p.data[:min(len(p.data), dumpBytes)])
		if len(p.data) > dumpBytes {
			dump += ellipsis(len(p.data))
		}
		format, body = "binary", markup.El("pre", markup.Class("dump"), markup.A("tabindex", "0"), markup.Text(dump))
	} else if body = jsonTree(*p.text); body != nil {
		format = "JSON"
	} else {
		body = markup.El("pre", markup.Text("\n"+truncate(*p.text, detailBytes))) // HTML parsers drop a newline at the start of pre.
	}
	if p.schema != "" && p.problem == "" {
		format += ", decoded with schema " + p.schema
	}
	return markup.Parts{markup.El("div", markup.Class("part-title"), title,
		markup.El("span", markup.Class("quiet"), markup.Text(widget.Size(int64(p.size)).String()+", "+format)), notDecoded(p.problem),
		partActions(path, strings.ToLower(p.title))), body}
}

func partActions(path, name string) markup.Part {
	return markup.El("span", markup.Class("actions"),
		markup.El("button", markup.Class("small"), markup.A("type", "button"), markup.A("data-copy", name), markup.Text("Copy "+name)),
		markup.El("a", markup.Class("button small"), markup.Local("href", path+"/"+name), markup.Text("Download "+name)))
}
