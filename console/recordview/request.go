// Package recordview is the presentation of the console's record browser: the parameters of its URLs, and the markup of its pages and of the fragments
// that its streams send. Package browse finds the records, and package console serves the routes.
package recordview

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvorum/admin/offsets"
	"kvorum/admin/records"
	"kvorum/console/browse"
	"kvorum/console/markup"
)

const (
	// defaultLimit and maxLimit are the default and the maximum number of records on a page.
	defaultLimit, maxLimit = 50, 500
	// maxFilters and maxTermBytes limit the work that a search does for each record.
	maxFilters, maxTermBytes = 16, 4096
)

// Request is a parsed URL of the record browser.
type Request struct {
	browse.Query
	values url.Values
}

// FormError is an error in a field that users type. The page shows it below the form, so that the input is not lost.
type FormError struct{ error }

// Parse parses the query parameters. It returns a Request that can render its form even if there is an error.
func Parse(topic string, values url.Values, now time.Time) (*Request, error) {
	r := &Request{values: values}
	r.Topic, r.Text, r.Committed, r.Limit = topic, values.Get("q"), values.Get("committed") != "", defaultLimit
	if text := values.Get("limit"); text != "" {
		n, err := strconv.Atoi(text)
		if err != nil || n < 1 || n > maxLimit {
			return r, fmt.Errorf("invalid limit %q: use a number from 1 to %d", text, maxLimit)
		}
		r.Limit = n
	}
	return r, errors.Join(r.parsePartitions(), r.parseStart(now), r.parseCursors(), r.parseFilters())
}

func (r *Request) parsePartitions() error {
	for _, text := range strings.FieldsFunc(r.values.Get("partition"), func(c rune) bool { return c == ',' || c == ' ' }) {
		id, err := strconv.ParseInt(text, 10, 32)
		if err != nil || id < 0 {
			return fmt.Errorf("invalid partition %q: use a number, or a list such as 0,3", text)
		}
		r.Partitions = append(r.Partitions, int32(id))
	}
	return nil
}

func (r *Request) parseStart(now time.Time) error {
	text := r.values.Get("from")
	if when := r.values.Get("time"); when != "" && text != "" {
		return FormError{errors.New("both a start time and a start offset are set: clear one of them")}
	} else if when != "" {
		text = "@" + when
	}
	if text == "" {
		return nil
	}
	at, err := offsets.ParsePosition(text, now)
	r.From, r.Forward = &at, true
	return err
}

// parseCursors parses before and after. Together they select the records between two cursors.
func (r *Request) parseCursors() (err error) {
	before, after := r.values.Get("before"), r.values.Get("after")
	if after != "" {
		if r.Cursor, err = browse.ParseCursor(after); err != nil {
			return err
		}
		r.Forward = true
	}
	if before != "" {
		r.Until, r.Forward = r.Cursor, false
		r.Cursor, err = browse.ParseCursor(before)
	}
	return err
}

func (r *Request) parseFilters() (err error) {
	terms := r.filters()
	if len(terms) > maxFilters || slices.ContainsFunc(append(terms, r.Text), func(t string) bool { return len(t) > maxTermBytes }) {
		return FormError{fmt.Errorf("the search is too large: use at most %d filters, and at most %d bytes in each field", maxFilters, maxTermBytes)}
	}
	if r.Filter, err = records.ParseFilter(terms); err != nil {
		return FormError{fmt.Errorf("invalid filter %w", err)}
	}
	return nil
}

// filters returns the filter terms, without the form's empty fields.
func (r *Request) filters() []string {
	return slices.DeleteFunc(slices.Clone(r.values["filter"]), func(t string) bool { return t == "" })
}

// link returns the URL of a route below the topic's records, or of the page itself if route is empty. The URL selects the same records as r, from the
// position in the given pairs of names and values.
func (r *Request) link(route string, position ...string) string {
	values := url.Values{"filter": r.filters()}
	for _, name := range []string{"q", "partition", "committed", "limit"} {
		position = append(position, name, r.values.Get(name))
	}
	for pair := range slices.Chunk(position, 2) {
		if pair[1] != "" {
			values.Set(pair[0], pair[1])
		}
	}
	return strings.TrimSuffix(markup.Path("topics", r.Topic, "records")+route+"?"+values.Encode(), "?")
}

// anchored is like link, but retains the start position. It applies to the partitions for which a cursor has no offset.
func (r *Request) anchored(route string, position ...string) string {
	return r.link(route, append(position, "from", r.values.Get("from"), "time", r.values.Get("time"))...)
}
