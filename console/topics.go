package console

import (
	"cmp"
	"fmt"
	"net/url"
	"strings"
	"sync"

	"kvorum/admin/topics"
	"kvorum/console/markup"
	"kvorum/console/web"
	"kvorum/console/widget"
)

var topicRoutes = web.Routes{
	Pages: []*web.Page{
		web.PageOf(web.Page{Pattern: "/topics", API: "/topics", Under: "Topics", Title: web.Named("Topics")}, loadTopics, showTopics),
		web.PageOf(web.Page{Pattern: "/topics/{topic}", API: "/topics/{topic}", Under: "Topics", Live: web.Always, Title: web.ValueOf("topic"),
			Requires: web.DescribeTopic}, loadTopicDetails, showTopic),
	},
}

// listedTopic is a topic in the topic list.
type listedTopic struct {
	topics.Topic
	topicFigures
}

// topicList is one page of the topic list.
type topicList struct {
	web.Rows[*listedTopic]
	// Problems explains the figures that could not be loaded.
	Problems map[string]string `json:"problems,omitempty"`

	hidden int // number of internal topics that match the filter but are not listed
}

var topicColumns = []widget.Column{
	{Name: "Topic"}, {Name: "State"}, {Name: "Partitions", Number: true, Optional: true}, {Name: "Replication factor", Number: true, Optional: true},
	{Name: "Records", Number: true}, {Name: "Size", Number: true}, {Name: "Cleanup policy", Optional: true}, {Name: "Retention", Number: true, Optional: true},
}

var topicOrders = web.Orders[listedTopic]{
	"topic": func(a, b *listedTopic) int { return strings.Compare(a.Name, b.Name) },
	"state": func(a, b *listedTopic) int { // The worst state comes first.
		offlineA, behindA := unhealthyPartitions(&a.Topic)
		offlineB, behindB := unhealthyPartitions(&b.Topic)
		return cmp.Or(cmp.Compare(offlineB, offlineA), cmp.Compare(behindB, behindA))
	},
	"partitions": func(a, b *listedTopic) int { return cmp.Compare(len(a.Partitions), len(b.Partitions)) },
	"replication-factor": func(a, b *listedTopic) int {
		return cmp.Compare(replicationFactor(&a.Topic), replicationFactor(&b.Topic))
	},
	"records":        func(a, b *listedTopic) int { return cmp.Compare(a.Records, b.Records) },
	"size":           func(a, b *listedTopic) int { return cmp.Compare(a.Bytes, b.Bytes) },
	"cleanup-policy": func(a, b *listedTopic) int { return strings.Compare(a.policy(), b.policy()) },
	"retention":      func(a, b *listedTopic) int { return cmp.Compare(a.retainedMs(), b.retainedMs()) },
}

// figureSource is a kind of request that supplies some of the topicFigures.
type figureSource int

const (
	fromOffsets figureSource = iota + 1
	fromLogDirs
	fromConfigs
)

// sortSources maps a sort key to the request that it depends on. The other keys need only the metadata.
var sortSources = map[string]figureSource{"records": fromOffsets, "size": fromLogDirs, "cleanup-policy": fromConfigs, "retention": fromConfigs}

// listsInternal reports whether the list includes internal topics. By default, the JSON API includes them and the page does not.
func listsInternal(v *web.Request) bool {
	if value := v.URL.Query().Get("internal"); value != "" {
		return value != "0" && value != "false"
	}
	return web.IsAPIRequest(v.Request)
}

// loadTopics requests only the sort column for all topics, and the other figures for the topics on the page.
func loadTopics(v *web.Request) (list topicList, err error) {
	found, err := topics.List(v.Ctx, v.Cluster, true)
	if err != nil {
		return list, err
	}
	all, internal := make([]*listedTopic, 0, len(found)), listsInternal(v)
	for _, t := range web.Matching(v, found, func(t topics.Topic) string { return t.Name }) {
		if t.Internal && !internal {
			list.hidden++
		} else {
			all = append(all, &listedTopic{Topic: t})
		}
	}
	sortSource := sortSources[v.Paging("").Sort]
	list.addFigures(v, all, sortSource)
	if list.Rows, err = topicOrders.Page(v, all); err != nil {
		return list, err
	}
	var loading sync.WaitGroup
	for source := fromOffsets; source <= fromConfigs; source++ {
		if source != sortSource {
			loading.Go(func() { list.addFigures(v, list.Items, source) })
		}
	}
	loading.Wait()
	return list, nil
}

// addFigures loads the figures of one source. The sources write to different fields, so they can be loaded concurrently.
func (list *topicList) addFigures(v *web.Request, listed []*listedTopic, source figureSource) {
	plain, names := make([]topics.Topic, len(listed)), make([]string, len(listed))
	for i, t := range listed {
		plain[i], names[i] = t.Topic, t.Name
	}
	switch source {
	case fromOffsets:
		topics.Offsets(v.Ctx, v.Cluster, plain) // The copies share their partitions with listed.
		for _, t := range listed {
			t.countRecords(t.Partitions)
		}
	case fromLogDirs:
		replicas := make(map[string][]topics.ReplicaSize, len(listed))
		for _, r := range topics.Sizes(v.Ctx, v.Cluster, plain) {
			replicas[r.Topic] = append(replicas[r.Topic], r)
		}
		for _, t := range listed {
			t.sumSizes(t.Partitions, replicas[t.Name])
		}
	case fromConfigs:
		configs, err := topics.ConfigValues(v.Ctx, v.Cluster, names, cleanupPolicyKey, retentionMsKey, retentionBytesKey)
		if err != nil {
			list.Problems = map[string]string{configsPart: "Cleanup policy and retention are unavailable: " + err.Error()}
		}
		for _, t := range listed {
			t.setRetention(configs[t.Name])
		}
	}
}

func showTopics(v *web.Request, list topicList) markup.Part {
	parts := markup.Parts{
		widget.Views(v.URL, "Topics", widget.View{Name: "All topics", Address: "/topics"}, widget.View{Name: "Deleted topics", Address: "/deleted"}),
		topicsToolbar(v, list.hidden),
	}
	if why := list.Problems[configsPart]; why != "" {
		parts = append(parts, widget.Warning(why))
	}
	parts = append(parts, web.ListTable(v, list.Rows, "Topics", "No topics exist, or you may not describe any.", topicColumns, topicCells))
	if len(list.Items) > 0 {
		parts = append(parts, widget.Notice(figuresNote))
	}
	return parts
}

// topicsToolbar renders the filter, the switch for internal topics, and the link that creates a topic.
func topicsToolbar(v *web.Request, hidden int) markup.Part {
	query, label := v.URL.Query(), "Show internal topics"
	query.Del("from")
	var keep markup.Part
	if listsInternal(v) {
		query.Del("internal")
		label, keep = "Hide internal topics", widget.Hidden("internal", "1")
	} else {
		query.Set("internal", "1")
	}
	if hidden > 0 {
		label += fmt.Sprintf(" (%d)", hidden)
	}
	return markup.El("div", markup.Class("toolbar"), web.NameFilter(v, keep),
		markup.El("div", markup.Class("actions"), widget.ButtonLink(label, "/topics?"+query.Encode()), createForm(v)))
}

func topicCells(t *listedTopic) []markup.Part {
	name := markup.Parts{widget.Link(t.Name, "topics", t.Name)}
	if t.Internal {
		name = append(name, markup.Text(" "), widget.Badge("quiet", "internal"))
	}
	return []markup.Part{
		name, stateOf(&t.Topic), widget.Grouped(len(t.Partitions)), widget.Grouped(replicationFactor(&t.Topic)),
		t.showRecords(), t.showSize(), markup.Text(t.policy()), t.showRetention(),
	}
}

// replicationFactor returns the largest number of replicas among the partitions of a topic.
func replicationFactor(t *topics.Topic) (n int) {
	for i := range t.Partitions {
		n = max(n, len(t.Partitions[i].Replicas))
	}
	return n
}

// unhealthyPartitions counts the partitions of a topic that are offline and that are under-replicated.
func unhealthyPartitions(t *topics.Topic) (leaderless, behind int) {
	for _, p := range t.Partitions {
		if len(p.ISR) < len(p.Replicas) {
			behind++
		}
		if p.Leader < 0 {
			leaderless++
		}
	}
	return leaderless, behind
}

// stateOf renders a badge for the health of a topic's partitions.
func stateOf(t *topics.Topic) markup.Part {
	switch leaderless, behind := unhealthyPartitions(t); {
	case leaderless > 0:
		return widget.Badge("bad", fmt.Sprintf("%d offline", leaderless))
	case behind > 0:
		return widget.Badge("warn", fmt.Sprintf("%d under-replicated", behind))
	}
	return widget.Badge("good", "in sync")
}

// loadTopic loads the partitions of a topic, but not its configs.
func loadTopic(v *web.Request) (topics.Topic, error) {
	return topics.Metadata(v.Ctx, v.Cluster, v.PathValue("topic"))
}

// changesAt returns the URL of the history of a metadata path.
func changesAt(node string) string { return "/quorum/changes?" + url.Values{"node": {node}}.Encode() }
