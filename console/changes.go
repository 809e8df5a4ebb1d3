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
	"kvorum/console/changetext"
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
	// Summary describes the records in sentences.
	Summary []string `json:"summary"`

	summary changetext.Summary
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
		scope := cmp.Or(query.Get("node"), "/")
		history := changetext.NewHistory(scope, widget.ConfigValue)
		if err := seed(history, m, scope); err != nil {
			return err
		}
		// The history needs every record to know the values that a change replaces, so the filters apply afterwards.
		all, who, text := query.Get("all") != "", query.Get("who"), query.Get("q")
		var previous admin.Change
		return m.Changes(history.Source(), true, func(c admin.Change) error {
			if c.TimeMs != previous.TimeMs || c.Author != previous.Author {
				history.StartRequest()
			}
			previous = c
			entry, inScope := history.Apply(c.Path, c.Record)
			if inScope && (all || !entry.Routine) && c.Offset <= until && matchesAuthor(c.Author, who) &&
				(strings.Contains(c.Path, text) || strings.Contains(c.Record, text)) {
				t.add(c).summary.Add(entry)
			}
			return nil
		})
	})
	for i := range t.Events {
		t.Events[i].Summary = t.Events[i].summary.Lines()
	}
	slices.Reverse(t.Events)
	return t, err
}

// seed gives history the values at or below scope that precede the log's first record, if the controllers have deleted older records.
func seed(history *changetext.History, m *admin.Metadata, scope string) error {
	for first, err := range m.Batches(0, admin.EndOfLog) {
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

// add adds a change to the last event or to a new one, and returns that event.
func (t *timeline) add(c admin.Change) *event {
	if n := len(t.Events); n > 0 {
		if e := &t.Events[n-1]; e.TimeMs == c.TimeMs && e.Author == c.Author {
			e.Last, e.Records = c.Offset, e.Records+1
			if len(e.Changes) < shownChanges {
				e.Changes = append(e.Changes, c)
			}
			return e
		}
	}
	if len(t.Events) == shownEvents {
		older := t.Events[0].Last
		t.Older, t.Events = &older, slices.Delete(t.Events, 0, 1)
	}
	t.Events = append(t.Events, event{First: c.Offset, Last: c.Offset, TimeMs: c.TimeMs, Author: c.Author, Records: 1, Changes: []admin.Change{c}})
	return &t.Events[len(t.Events)-1]
}

// showTimeline renders the events in log order. The table does not sort, because it holds only a part of the log.
func showTimeline(v *pageRequest, t timeline) markup.Part {
	var lines [][]markup.Part
	for _, e := range t.Events {
		author, request := markup.Part(markup.El("span", markup.Class("quiet"), markup.Text("not recorded"))), ""
		if e.Author != nil {
			author, request = markup.Parts{markup.Text(e.Author.Principal), markup.El("small", markup.Text(" from "+e.Author.Client))}, e.Author.Request
		}
		date, clock, _ := strings.Cut(widget.Time(e.TimeMs), " ")
		diff := "/quorum/diff?" + url.Values{"before": {offsetText(e.First - 1)}, "after": {offsetText(e.Last)}}.Encode()
		lines = append(lines, []markup.Part{markup.El("span", markup.Class("nowrap"), markup.Text(clock), markup.El("small", markup.Text(" "+date))),
			changesOf(&e), author, widget.OrDash(request), markup.El("a", markup.Local("href", diff), markup.Text("Diff"))})
	}
	query := v.URL.Query()
	return markup.Parts{
		quorumViews(v),
		markup.El("form", widget.Field(query, "Path", "node", "/topics/orders"), widget.Field(query, "Principal", "who", "principal or address"),
			widget.Field(query, "Contains", "q", "any text"), widget.Field(query, "Until", "until", "now, @-1h, 1000"),
			widget.Checkbox(query, "Include elections and ISR changes", "all"), markup.El("button", markup.Text("Search"))),
		widget.Table("Changes, latest first", "No changes found. Try a broader filter or a later end time.",
			[]widget.Column{{Name: "Time (UTC)"}, {Name: "Change"}, {Name: "Principal"}, {Name: "Request", Optional: true}, {Name: "Diff"}}, lines),
		timelinePages(v.URL.Query(), t.Older),
	}
}

// timelinePages renders the links to the latest events and to the older ones.
func timelinePages(query url.Values, older *kafka.Offset) markup.Part {
	var links markup.Parts
	if query.Get("until") != "" {
		query.Del("until")
		links = append(links, markup.El("a", markup.Local("href", "?"+query.Encode()), markup.Text("Latest")))
	}
	if older != nil {
		query.Set("until", offsetText(*older))
		links = append(links, markup.El("a", markup.Local("href", "?"+query.Encode()), markup.Text("Older")))
	}
	if links == nil {
		return nil
	}
	return markup.El("nav", markup.Class("pages"), markup.A("aria-label", "Pages of changes"), links)
}

// changesOf renders the summary of an event, followed by its records in a collapsed list.
func changesOf(e *event) markup.Part {
	var sentences, records markup.Parts
	for _, line := range e.Summary {
		sentences = append(sentences, markup.El("li", markup.Text(line)))
	}
	for _, c := range e.Changes {
		records = append(records, markup.El("li", markup.El("small", markup.Text(c.Path)), markup.El("pre", markup.Text(c.Record))))
	}
	if more := e.Records - len(e.Changes); more > 0 {
		records = append(records, markup.El("li", markup.Text("and "+strconv.Itoa(more)+" more")))
	}
	return markup.El("div", markup.Class("event"), markup.El("ul", sentences),
		widget.Collapsible("Records ("+widget.Grouped(e.Records).String()+")", markup.El("ul", records)))
}

func offsetText(o kafka.Offset) string { return strconv.FormatInt(int64(o), 10) }
