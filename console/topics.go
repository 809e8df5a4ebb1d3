package console

import (
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"kvorum/admin"
	"kvorum/console/markup"
	"kvorum/console/widget"
)

var topicRoutes = routes{
	pages: []*page{
		pageOf(page{pattern: "/topics", api: "/topics", under: "Topics", title: named("Topics")}, loadTopics, showTopics),
		pageOf(page{pattern: "/topics/{topic}", api: "/topics/{topic}", under: "Topics", live: always, title: valueOf("topic"),
			requires: describeTopic}, loadTopicDetails, showTopic),
	},
}

// shownRows is the number of topics or groups per page. Browsers are slow to render 10,000 rows.
const shownRows = 200

// rows is one page of a list, with its position in the list.
type rows[T any] struct {
	Total int `json:"total"`
	From  int `json:"from"`
	Items []T `json:"items"`
}

// paginate returns the items whose names contain ?q=, starting at row ?from=.
func paginate[T any](v *pageRequest, all []T, name func(T) string) (rows[T], error) {
	from := 0
	if text := v.URL.Query().Get("from"); text != "" {
		var err error
		if from, err = strconv.Atoi(text); err != nil || from < 0 {
			return rows[T]{}, badRequestError{fmt.Errorf("invalid from=%q: must be a row number", text)}
		}
	}
	q := strings.ToLower(v.URL.Query().Get("q"))
	all = slices.DeleteFunc(slices.Clone(all), func(t T) bool { return !strings.Contains(strings.ToLower(name(t)), q) })
	from = min(from, len(all))
	return rows[T]{len(all), from, all[from:min(from+shownRows, len(all))]}, nil
}

// pagination renders the filter and the page links above a list.
func pagination[T any](v *pageRequest, r rows[T], path string) markup.Part {
	q := v.URL.Query().Get("q")
	to := func(from int, text string) markup.Part {
		return markup.El("a", markup.Local("href", path+"?"+url.Values{"q": {q}, "from": {strconv.Itoa(from)}}.Encode()), markup.Text(text))
	}
	p := markup.Parts{markup.El("form", markup.El("label", markup.Text("Name contains"), markup.El("input", markup.A("type", "search"), markup.A("name", "q"),
		markup.A("value", q))), markup.El("button", markup.Text("Search")))}
	if r.From > 0 {
		p = append(p, to(max(0, r.From-shownRows), "Previous"), markup.Text(" "))
	}
	if end := r.From + len(r.Items); end < r.Total {
		p = append(p, markup.Text(fmt.Sprintf("%d to %d of %d ", r.From+1, end, r.Total)), to(end, "Next"))
	}
	return p
}

// emptyListText returns the message for an empty list.
func emptyListText(v *pageRequest) string {
	if v.URL.Query().Get("q") != "" {
		return "No names match the filter."
	}
	return "None."
}

// listedTopic is a topic in the topic list. Bytes is the total size of all replicas, or -1 if no broker reported it.
type listedTopic struct {
	admin.Topic
	Bytes int64 `json:"bytes"`
}

func loadTopics(v *pageRequest) (r rows[listedTopic], err error) {
	topics := v.cluster.Topics()
	defer topics.Close()
	all, err := topics.List(v.ctx, true)
	if err != nil {
		return r, err
	}
	some, err := paginate(v, all, func(t admin.Topic) string { return t.Name })
	if err != nil {
		return r, err
	}
	sizes := map[string]int64{}
	for _, one := range topics.Sizes(v.ctx, some.Items) {
		sizes[one.Topic] += one.Bytes
	}
	r = rows[listedTopic]{some.Total, some.From, make([]listedTopic, len(some.Items))}
	for i, t := range some.Items {
		r.Items[i] = listedTopic{t, -1}
		if n, reported := sizes[t.Name]; reported {
			r.Items[i].Bytes = n
		}
	}
	return r, nil
}

func showTopics(v *pageRequest, r rows[listedTopic]) markup.Part {
	var lines [][]markup.Part
	for i := range r.Items {
		t, replicas := &r.Items[i], 0
		for _, p := range t.Partitions {
			replicas = max(replicas, len(p.Replicas))
		}
		lines = append(lines, []markup.Part{widget.Link(t.Name, "topics", t.Name), stateOf(&t.Topic), widget.Grouped(len(t.Partitions)), markup.Number(replicas), widget.Size(t.Bytes)})
	}
	return markup.Parts{
		widget.Views(v.URL, "Topics", widget.View{Name: "All topics", Address: "/topics"}, widget.View{Name: "Deleted topics", Address: "/deleted"}),
		pagination(v, r, "/topics"), createForm(v),
		widget.Table("Topics", emptyListText(v), append(widget.TextColumns("Topic", "State"), widget.NumberColumns("Partitions", "Replication factor", "Size")...), lines),
	}
}

// stateOf renders a badge for the health of a topic's partitions.
func stateOf(t *admin.Topic) markup.Part {
	behind, leaderless := 0, 0
	for _, p := range t.Partitions {
		if len(p.ISR) < len(p.Replicas) {
			behind++
		}
		if p.Leader < 0 {
			leaderless++
		}
	}
	switch {
	case leaderless > 0:
		return widget.Badge("bad", fmt.Sprintf("%d offline", leaderless))
	case behind > 0:
		return widget.Badge("warn", fmt.Sprintf("%d under-replicated", behind))
	}
	return widget.Badge("good", "in sync")
}

// loadTopic loads the partitions of a topic, but not its configs.
func loadTopic(v *pageRequest) (admin.Topic, error) {
	topics := v.cluster.Topics()
	defer topics.Close()
	return topics.Metadata(v.ctx, v.PathValue("topic"))
}

// changesAt returns the URL of the history of a metadata path.
func changesAt(node string) string { return "/quorum/changes?" + url.Values{"node": {node}}.Encode() }
