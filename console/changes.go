package console

import (
	"cmp"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/admin"
	"kvorum/console/markup"
	"kvorum/console/widget"
	"kvorum/internal/kafka"
)

const (
	// shownEvents is the number of events per timeline page, and shownChanges is the number of records shown per event. Creating a topic with 1,000
	// partitions writes 1,000 records.
	shownEvents, shownChanges = 100, 20
	// maxLogReaders limits concurrent reads of the metadata log. Each read copies the log and holds the metadata state in memory.
	maxLogReaders = 2
)

// event is the set of metadata changes made by one request, or by the controllers themselves at one time.
type event struct {
	First  kafka.Offset  `json:"first"`
	Last   kafka.Offset  `json:"last"`
	TimeMs int64         `json:"time_ms"`
	Author *admin.Author `json:"author,omitempty"`
	// Records is the total number of records. Changes holds the first shownChanges of them.
	Records int            `json:"records"`
	Changes []admin.Change `json:"changes"`
}

// timeline is a range of the metadata log, latest event first.
type timeline struct {
	Events []event `json:"events"`
	// Older is the value of ?until= that selects the page of older events.
	Older *kafka.Offset `json:"older,omitempty"`
}

// history calls do with the metadata log, as far back as the controllers retain it. The brokers supply the controllers' addresses.
func (v *pageRequest) history(do func(*admin.Metadata) error) error {
	select {
	case v.logReadSlots <- struct{}{}:
		defer func() { <-v.logReadSlots }()
	case <-v.ctx.Done():
		return v.ctx.Err()
	}
	controllers, withheld, err := v.throughControllers()
	if err != nil {
		return err
	}
	if withheld {
		return kerr.ClusterAuthorizationFailed
	}
	return controllers.History(v.ctx, do)
}

// loadTimeline loads the metadata changes at or below the path ?node=, up to the position ?until=. It filters by the author ?who= and the text ?q=.
func loadTimeline(v *pageRequest) (t timeline, err error) {
	query := v.URL.Query()
	t.Events = []event{}
	err = v.history(func(m *admin.Metadata) error {
		until, err := resolveOffset(m, cmp.Or(query.Get("until"), "now"))
		if err != nil {
			return err
		}
		return m.Changes(cmp.Or(query.Get("node"), "/"), query.Get("all") != "", func(c admin.Change) error {
			if c.Offset <= until && matchesAuthor(c.Author, query.Get("who")) &&
				(strings.Contains(c.Path, query.Get("q")) || strings.Contains(c.Record, query.Get("q"))) {
				t.add(c)
			}
			return nil
		})
	})
	slices.Reverse(t.Events)
	return t, err
}

// resolveOffset converts a position to a log offset. If clock skew between controllers makes a time match several offsets, it returns the last one.
func resolveOffset(m *admin.Metadata, text string) (kafka.Offset, error) {
	offsets, err := m.When(text, time.Now())
	if err != nil {
		return 0, badRequestError{err}
	}
	return offsets[len(offsets)-1], nil
}

// matchesAuthor reports whether the principal or client address of a contains filter. An empty filter matches every change.
func matchesAuthor(a *admin.Author, filter string) bool {
	return filter == "" || a != nil && (strings.Contains(a.Principal, filter) || strings.Contains(a.Client, filter))
}

func (t *timeline) add(c admin.Change) {
	if n := len(t.Events); n > 0 {
		if e := &t.Events[n-1]; e.TimeMs == c.TimeMs && e.Author == c.Author {
			e.Last, e.Records = c.Offset, e.Records+1
			if len(e.Changes) < shownChanges {
				e.Changes = append(e.Changes, c)
			}
			return
		}
	}
	if len(t.Events) == shownEvents {
		older := t.Events[0].Last
		t.Older, t.Events = &older, slices.Delete(t.Events, 0, 1)
	}
	t.Events = append(t.Events, event{First: c.Offset, Last: c.Offset, TimeMs: c.TimeMs, Author: c.Author, Records: 1, Changes: []admin.Change{c}})
}

func showTimeline(v *pageRequest, t timeline) markup.Part {
	var lines [][]markup.Part
	for _, e := range t.Events {
		author, request := markup.Part(markup.El("span", markup.Class("quiet"), markup.Text("controller"))), ""
		if e.Author != nil {
			author, request = markup.Text(e.Author.Principal+" from "+e.Author.Client), e.Author.Request
		}
		lines = append(lines, []markup.Part{markup.Text(widget.Time(e.TimeMs)), author, widget.OrDash(request), changesOf(&e),
			markup.El("a", markup.Local("href", "/quorum/diff?"+url.Values{"before": {offsetText(e.First - 1)}, "after": {offsetText(e.Last)}}.Encode()),
				markup.Text("Diff"))})
	}
	parts := markup.Parts{
		quorumViews(v),
		markup.El("form", widget.Field(v.URL.Query(), "Path", "node", "/topics/orders"), widget.Field(v.URL.Query(), "Principal", "who", "principal or address"), widget.Field(v.URL.Query(), "Contains", "q", "any text"),
			widget.Field(v.URL.Query(), "Until", "until", "now, @-1h, 1000"), widget.Checkbox(v.URL.Query(), "Include elections and ISR changes", "all"),
			markup.El("button", markup.Text("Search"))),
		widget.Table("Changes (latest first)", "No changes found. Try a broader filter or a later end time.",
			widget.TextColumns("Time (UTC)", "Principal", "Request", "Records", "Diff"),
			lines),
	}
	if t.Older != nil {
		query := v.URL.Query()
		query.Set("until", offsetText(*t.Older))
		parts = append(parts, markup.El("a", markup.Local("href", "/quorum/changes?"+query.Encode()), markup.Text("Older")))
	}
	return parts
}

// changesOf renders the records of an event as an expandable list, summarized by the path of the first record.
func changesOf(e *event) markup.Part {
	var records markup.Parts
	for _, c := range e.Changes {
		records = append(records, markup.El("li", markup.Text(c.Path), markup.El("pre", markup.Text(c.Record))))
	}
	if more := e.Records - len(e.Changes); more > 0 {
		records = append(records, markup.El("li", markup.Text("and "+strconv.Itoa(more)+" more")))
	}
	summary := e.Changes[0].Path
	if e.Records > 1 {
		summary += " and " + strconv.Itoa(e.Records-1) + " more"
	}
	return markup.El("details", markup.El("summary", markup.Text(summary)), markup.El("ul", records))
}

func offsetText(o kafka.Offset) string { return strconv.FormatInt(int64(o), 10) }
