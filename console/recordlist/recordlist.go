// Package recordlist selects the records for the API route topics/TOPIC/records, which responds with a plain array. Its limits and its matching are a
// released interface, so they differ from the record browser's.
package recordlist

import (
	"context"
	"errors"
	"net/url"
	"slices"
	"time"

	"kvorum/admin"
	"kvorum/admin/records"
	"kvorum/console/browse"
	"kvorum/console/recordview"
)

const (
	// maxRecords is the maximum length of a list.
	maxRecords = 100
	// Depth is the number of offsets that a list without a start position reads at the end of each partition.
	Depth = 20
	// MaxScanned and scanTime limit a scan. It stops after the round that reaches either.
	MaxScanned, scanTime = 100_000, 15 * time.Second
	// olderTime limits the part of a search that goes beyond Depth.
	olderTime = 5 * time.Second
)

// Parse returns the query for the parameters q, from and partition. It ignores the parameters of the other routes.
func Parse(topic string, values url.Values, now time.Time) (*browse.Query, error) {
	request, err := recordview.Parse(topic, url.Values{"from": values["from"], "partition": values["partition"]}, now)
	if err != nil {
		return nil, err
	}
	q := &request.Query
	q.Text, q.Plain, q.Limit = values.Get("q"), true, maxRecords
	if q.From == nil {
		q.Depth = Depth
	}
	return q, nil
}

// Load returns the first matches after the start position, or else the latest matches, oldest first. truncated reports that the scan stopped before it
// had filled the list or read all offsets.
//
// Load fails if records after the start position, or else within Depth, are unreadable. A search without a start position then continues in the older
// records. That part never fails, because clients rely on a search to succeed if the latest records are readable.
func Load(ctx context.Context, c *admin.Cluster, q *browse.Query) (found []records.Record, truncated bool, err error) {
	scan, err := browse.Start(ctx, c, q)
	if err != nil {
		return nil, false, err
	}
	if found, err = scan.Page(ctx, stopAfter(scanTime)); err != nil {
		return nil, false, err
	}
	report := scan.Report()
	if omitted := recordview.Omissions(report); omitted != "" {
		return nil, false, errors.New("the result would be incomplete: " + omitted + "; request records/page for the readable records")
	}
	truncated = report.State == browse.Scanning
	if q.From == nil && q.Filtered() && report.State == browse.Finished {
		var older []records.Record
		older, truncated = searchOlder(ctx, scan)
		found = append(found, older...)
	}
	if !q.Forward {
		slices.Reverse(found)
	}
	return found, truncated, nil
}

// searchOlder continues a scan beyond Depth.
func searchOlder(ctx context.Context, scan *browse.Scan) (records []records.Record, truncated bool) {
	ctx, cancel := context.WithTimeout(ctx, 2*olderTime) // A broker that hangs must not use up the time of the whole request.
	defer cancel()
	scan.IgnoreDepth()
	records, err := scan.Page(ctx, stopAfter(olderTime))
	report := scan.Report()
	return records, err != nil || report.State == browse.Scanning || recordview.Omissions(report) != ""
}

// stopAfter returns the condition that stops a scan after a duration or MaxScanned records.
func stopAfter(d time.Duration) func(browse.Counts) bool {
	deadline := time.Now().Add(d)
	return func(scanned browse.Counts) bool { return scanned.Records >= MaxScanned || time.Now().After(deadline) }
}
