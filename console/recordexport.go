package console

import (
	"context"
	"fmt"
	"mime"
	"net/http"

	"kvorum/admin/records"
	"kvorum/console/browse"
	"kvorum/console/recordview"
	"kvorum/console/web"
)

// exportPageRecords is the number of records that a download holds in memory.
const exportPageRecords = 5000

// attach makes a browser save the response instead of displaying it.
func attach(w http.ResponseWriter, name string) {
	w.Header().Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": name}))
}

// exportRecords sends every record that the request selects as JSON Lines, in scan order. If records are unreadable after the response has started, it
// aborts the connection, so that a partial file is not taken for a complete one. The last line then holds the error, because a proxy that uses HTTP/1.0
// cannot tell an aborted response from a complete one.
func (c *Console) exportRecords(w http.ResponseWriter, r *http.Request) {
	stream, err := c.streamRecords(w, r, maxRecordStreams, func(ctx context.Context, s *recordStream) error {
		s.Limit = exportPageRecords
		scan, err := browse.Start(ctx, s.cluster, &s.Query)
		if err != nil {
			return err
		}
		for more := true; more; more = !scan.Done() || scan.NextPage() {
			records, err := scan.Step(ctx)
			if err != nil {
				return err
			}
			if omitted := recordview.Omissions(scan.Report()); omitted != "" {
				return fmt.Errorf("the download would be incomplete: %s; select other partitions or offsets", omitted)
			}
			var lines []byte
			for _, record := range records {
				if lines, err = appendJSONLine(lines, record); err != nil {
					return err
				}
			}
			attach(w, s.Topic+".jsonl")
			if err := s.write(lines); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		stream.sendError(err)
		panic(http.ErrAbortHandler)
	}
}

// downloadRecord sends the stored bytes of a key or value, or the whole record as JSON without schema decoding. The content type never depends on the
// record, so a browser does not interpret it.
func (c *Console) downloadRecord(w http.ResponseWriter, r *http.Request) {
	var data []byte
	var name string
	_, err := c.withCluster(r, func(v *web.Request) error {
		raw, _, err := fetchRecord(v)
		if err != nil {
			return err
		}
		part := r.PathValue("part")
		name = fmt.Sprintf("%s-%d-%d", raw.Topic, raw.Partition, raw.Offset)
		switch part {
		case "key":
			name, data = name+"-key.bin", raw.Key
		case "value":
			name, data = name+"-value.bin", raw.Value
		case "record":
			name += ".json"
			data, err = appendJSONLine(nil, records.FromClient(raw))
		default:
			return web.BadRequest(fmt.Errorf("invalid record part %q: use key, value or record", part))
		}
		if data == nil {
			return web.BadRequest(fmt.Errorf("the %s of this record is null, so it has no bytes to download", part))
		}
		return err
	})
	if err != nil {
		c.failRead(w, r, err)
		return
	}
	attach(w, name)
	w.Header().Set("Content-Type", "application/octet-stream")
	_, _ = w.Write(data) // A write error means that the client disconnected.
}
