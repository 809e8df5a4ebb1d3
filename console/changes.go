package console

import (
	"cmp"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/admin/metadata"
	"kvorum/console/markup"
	"kvorum/console/timeline"
	"kvorum/console/web"
	"kvorum/console/widget"
	"kvorum/internal/kafka"
)

// maxLogReaders limits concurrent reads of the metadata log. Each read copies the log and holds the metadata state in memory.
const maxLogReaders = 2

// readHistory calls do with the metadata log, as far back as the controllers retain it. The brokers supply the controllers' addresses.
func readHistory(v *web.Request, do func(*metadata.Log) error) error {
	return consoleOf(v).logReadSlots.Do(v.Ctx, ownerOf(v.Request), func() error {
		controllers, withheld, err := throughControllers(v)
		if err != nil {
			return err
		}
		if withheld {
			return kerr.ClusterAuthorizationFailed
		}
		return metadata.History(v.Ctx, controllers, do)
	})
}

// loadTimeline loads the metadata changes at or below the path ?node=, up to the position ?until=. It filters by the author ?who= and the text ?q=.
func loadTimeline(v *web.Request) (t timeline.Page, err error) {
	query := v.URL.Query()
	err = readHistory(v, func(m *metadata.Log) error {
		until, err := resolveOffset(m, cmp.Or(query.Get("until"), "now"))
		if err != nil {
			return err
		}
		filter := timeline.Filter{Path: query.Get("node"), Until: until, Author: query.Get("who"), Text: query.Get("q"), Routine: query.Get("all") != ""}
		t, err = timeline.Read(m, filter, widget.ConfigValue)
		return err
	})
	return t, err
}

// resolveOffset converts a position to a log offset. If clock skew between controllers makes a time match several offsets, it returns the last one.
func resolveOffset(m *metadata.Log, text string) (kafka.Offset, error) {
	offsets, err := m.When(text, time.Now())
	if err != nil {
		return 0, web.BadRequest(err)
	}
	return offsets[len(offsets)-1], nil
}

// showTimeline renders the events in log order. The table does not sort, because it holds only a part of the log.
func showTimeline(v *web.Request, t timeline.Page) markup.Part {
	var lines [][]markup.Part
	for _, e := range t.Events {
		author, request := markup.Part(markup.El("span", markup.Class("quiet"), markup.Text("not recorded"))), ""
		if e.Author != nil {
			author, request = markup.Parts{markup.Text(e.Author.Principal), markup.El("small", markup.Text(timeline.Origin(e.Author)))}, e.Author.Request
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
			widget.Checkbox(query, "Include elections, ISR changes and bookkeeping", "all"), markup.El("button", markup.Text("Search"))),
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
func changesOf(e *timeline.Event) markup.Part {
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
