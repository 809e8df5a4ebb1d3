// Package timeline groups the records of a metadata log into the events that the console's history page shows.
package timeline

import (
	"slices"
	"strings"

	"kvorum/admin/metadata"
	"kvorum/console/changetext"
	"kvorum/internal/kafka"
)

// MaxEvents is the number of events per page, and maxChanges is the number of records shown per event. Creating a topic with 1,000 partitions writes
// 1,000 records.
const MaxEvents, maxChanges = 100, 20

// Event is the set of metadata changes made by one request, or by the controllers themselves at one time.
type Event struct {
	First  kafka.Offset     `json:"first"`
	Last   kafka.Offset     `json:"last"`
	TimeMs int64            `json:"time_ms"`
	Author *metadata.Author `json:"author,omitempty"`
	// Records is the total number of records. Changes holds the first maxChanges of them.
	Records int               `json:"records"`
	Changes []metadata.Change `json:"changes"`
	// Summary describes the records in sentences.
	Summary []string `json:"summary"`

	summary changetext.Summary
	records []changetext.Record // parallel to Changes
}

// Origin returns the text that follows an author's principal: the balancer's goal, or the client's address.
func Origin(a *metadata.Author) string {
	if goal := metadata.BalancerGoal(a); goal != "" {
		return " for the goal " + goal
	}
	if a.Client == "" {
		return ""
	}
	return " from " + a.Client
}

// Page is a range of the metadata log, latest event first.
type Page struct {
	Events []Event `json:"events"`
	// Older is the value of Filter.Until that selects the page of older events.
	Older *kafka.Offset `json:"older,omitempty"`
}

// Filter selects the records of a Page.
type Filter struct {
	// Path selects the records at, above or below a path of the metadata tree.
	Path string
	// Until is the last offset to include.
	Until kafka.Offset
	// Author must occur in the principal or client address, and Text must occur in the path or JSON of the record.
	Author, Text string
	// Routine includes elections, ISR changes and the bookkeeping of the balancer, guardrails and mirrors.
	Routine bool
}

// Read returns the latest events that match the filter. It replays the whole log, but encodes only the records that it needs.
func Read(m *metadata.Log, f Filter, format changetext.Formatter) (Page, error) {
	p, history := Page{Events: []Event{}}, changetext.NewHistory(f.Path, format)
	if err := seed(history, m, f.Path); err != nil {
		return p, err
	}
	// The history needs every record to know the values that a change replaces, so the filters apply afterwards.
	var previous metadata.Change
	err := metadata.ScanChanges(m, history.Source(), func(c metadata.Change, r metadata.LazyRecord) error {
		if c.TimeMs != previous.TimeMs || c.Author != previous.Author {
			history.StartRequest()
		}
		previous = c
		entry, inScope := history.Apply(c.Path, r)
		routine := entry.Routine || metadata.IsBookkeeping(&c, r, f.Path)
		if inScope && (f.Routine || !routine) && c.Offset <= f.Until && matchesAuthor(c.Author, f.Author) &&
			(strings.Contains(c.Path, f.Text) || strings.Contains(r.JSON(), f.Text)) {
			p.add(c, r).summary.Add(entry)
		}
		return nil
	})
	for i := range p.Events {
		e := &p.Events[i]
		e.Summary = e.summary.Lines()
		for j, r := range e.records {
			e.Changes[j].Record = r.JSON()
		}
	}
	slices.Reverse(p.Events)
	return p, err
}

// seed gives history the values at or below scope that precede the log's first record, if the controllers have deleted older records.
func seed(history *changetext.History, m *metadata.Log, scope string) error {
	for first, err := range m.Batches(0, metadata.EndOfLog) {
		if err != nil || first.BaseOffset() == 0 {
			return err
		}
		state, err := m.StateAt(first.BaseOffset() - 1)
		if err != nil {
			return err
		}
		if node, err := state.Tree().Find(scope); err == nil { // Otherwise the path did not exist yet.
			return node.Leaves("/"+strings.Trim(scope, "/"), func(path, value string) error {
				history.Seed(path, value)
				return nil
			})
		}
		break
	}
	return nil
}

// matchesAuthor reports whether the principal or client address of a contains filter. An empty filter matches every change.
func matchesAuthor(a *metadata.Author, filter string) bool {
	return filter == "" || a != nil && (strings.Contains(a.Principal, filter) || strings.Contains(a.Client, filter))
}

// add adds a change to the last event or to a new one, and returns that event.
func (p *Page) add(c metadata.Change, r changetext.Record) *Event {
	if n := len(p.Events); n == 0 || p.Events[n-1].TimeMs != c.TimeMs || p.Events[n-1].Author != c.Author {
		if n == MaxEvents {
			p.Older, p.Events = new(p.Events[0].Last), p.Events[1:]
		}
		p.Events = append(p.Events, Event{First: c.Offset, TimeMs: c.TimeMs, Author: c.Author})
	}
	e := &p.Events[len(p.Events)-1]
	e.Last, e.Records = c.Offset, e.Records+1
	if len(e.Changes) < maxChanges {
		e.Changes, e.records = append(e.Changes, c), append(e.records, r)
	}
	return e
}
