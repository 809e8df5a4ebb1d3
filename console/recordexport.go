package console

import (
	"context"
	"errors"
	"fmt"
	"mime"
	"net/http"
	"net/url"
	"slices"
	"time"

	"kvorum/admin"
	"kvorum/console/browse"
	"kvorum/console/recordview"
)

const (
	// exportPageRecords is the number of records that a download holds in memory.
	exportPageRecords = 5000
	// listedRecords is the maximum length of the array that listRecords returns. Without parameters, it reads listDepth offsets of each partition.
	listedRecords, listDepth = 100, 20
	// listScanTime limits the scan of listRecords.
	listScanTime = 15 * time.Second
)

// attach makes a browser save the response instead of displaying it.
func attach(w http.ResponseWriter, name string) {
	w.Header().Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": name}))
}

// exportRecords sends every record that the request selects as JSON Lines, in scan order. If records are unreadable after the response has started, it
// aborts the connection, so that a partial file is not taken for a complete one.
func (c *Console) exportRecords(w http.ResponseWriter, r *http.Request) {
	_, err := c.streamRecords(w, r, maxRecordStreams, func(ctx context.Context, s *recordStream) error {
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
		panic(http.ErrAbortHandler)
	}
}

// downloadRecord sends the stored bytes of a key or value, or the whole record as JSON without schema decoding. The content type never depends on the
// record, so a browser does not interpret it.
func (c *Console) downloadRecord(w http.ResponseWriter, r *http.Request) {
	var data []byte
	var name string
	_, err := c.withCluster(r, func(v *pageRequest) error {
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
			data, err = appendJSONLine(nil, admin.RecordOf(raw))
		default:
			return badRequestError{fmt.Errorf("invalid record part %q: use key, value or record", part)}
		}
		if data == nil {
			return badRequestError{fmt.Errorf("the %s of this record is null, so it has no bytes to download", part)}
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

// listRecords responds with an array of records, oldest first: the first matches after ?from=, or else the latest ones. An array cannot state what was
// not read, so an incomplete result is an error.
func (c *Console) listRecords(w http.ResponseWriter, r *http.Request) {
	given := r.URL.Query()
	r = r.Clone(r.Context()) // This route ignores the parameters of the other routes.
	r.URL.RawQuery = url.Values{"q": given["q"], "from": given["from"], "partition": given["partition"]}.Encode()
	request, err := parseRecordRequest(r)
	if err == nil && request.Filtered() {
		_, _ = c.streamRecords(w, r, maxRecordStreams, func(ctx context.Context, s *recordStream) error { // It reports all errors, because s is not written to.
			return writeRecordList(ctx, w, s.cluster, s.Query)
		})
		return
	}
	if err == nil {
		_, err = c.withCluster(r, func(v *pageRequest) error { return writeRecordList(v.ctx, w, v.cluster, request.Query) })
	}
	if err != nil {
		c.failRead(w, r, err)
	}
}

func writeRecordList(ctx context.Context, w http.ResponseWriter, cluster *admin.Cluster, q browse.Query) error {
	if q.Limit = listedRecords; q.From == nil && !q.Filtered() {
		q.Depth = listDepth
	}
	deadline := time.Now().Add(listScanTime)
	scan, err := browse.Start(ctx, cluster, &q)
	if err != nil {
		return err
	}
	records, err := scan.Page(ctx, func(browse.Counts) bool { return time.Now().After(deadline) })
	if err != nil {
		return err
	}
	report := scan.Report()
	if omitted := recordview.Omissions(report); omitted != "" {
		return errors.New("the result would be incomplete: " + omitted + "; request records/page for the readable records")
	}
	if report.State == browse.Scanning {
		return fmt.Errorf("the scan did not finish within %v (%d records scanned): request records/search, which has no time limit", listScanTime, report.Records)
	}
	if !q.Forward {
		slices.Reverse(records)
	}
	writeJSON(w, http.StatusOK, records)
	return nil
}
